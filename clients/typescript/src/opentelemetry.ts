// Creates OpenTelemetry spans for calls. The application passes its own `@opentelemetry/api`.

import type { Interceptor } from "./interceptors.js";
import type { Flagged } from "./metadata.js";

/** The parts of a span that are used. */
export interface Span {
  setAttributes(attributes: Record<string, string>): unknown;
  setStatus(status: { code: number }): unknown;
  end(): void;
}

/** The parts of the module `@opentelemetry/api` that are used. */
export interface OpenTelemetry<C, S extends Span> {
  context: { active(): C };
  propagation: { inject(context: NoInfer<C>, carrier: Record<string, string>): void };
  trace: {
    getTracer(name: string): {
      startSpan(name: string, options: { kind: number; attributes: Record<string, string> }, context: NoInfer<C>): S;
    };
    setSpan(context: NoInfer<C>, span: NoInfer<S>): NoInfer<C>;
  };
  SpanKind: { CLIENT: number };
  SpanStatusCode: { ERROR: number };
}

/** Longer entries other than baggage are left out, because a call fails if its metadata exceeds 8 KiB. */
const ENTRY_LENGTH_MAX = 2048;

/** The flag that makes handlers and directors pass an entry on. */
const PROPAGATED = 0x80;

function propagated(text: string): Flagged {
  return Object.assign(new TextEncoder().encode(text), { flags: PROPAGATED });
}

/** The encoded size of the entry `baggage` without its value. */
const BAGGAGE_OVERHEAD_BYTES = 10;

/** Servers up to 0.2.3 do not shorten baggage for the entries that their interceptors add. */
const RESERVED_BYTES = 2048;

/** Returns baggage that loses whole members if the other entries leave too little room. */
function baggage(list: string): Flagged {
  const whole = propagated(list);
  whole.fit = (free) => {
    const most = free - BAGGAGE_OVERHEAD_BYTES;
    let room = Math.max(most - RESERVED_BYTES, Math.min(most, ENTRY_LENGTH_MAX));
    if (whole.length <= room) return whole;
    const kept = [];
    for (const member of list.split(",").map((member) => member.trim())) {
      const { length } = propagated(member);
      if (length === 0 || length > room) continue;
      kept.push(member);
      room -= length + ",".length;
    }
    return kept.length > 0 ? propagated(kept.join(",")) : undefined;
  };
  return whole;
}

/**
 * Returns an interceptor that creates a span for each call, and sends the trace and its baggage with the global
 * propagator. Large baggage loses the members that do not fit into the metadata. Other entries of more than 2 KiB are
 * left out.
 */
export function traceCalls<C, S extends Span>(api: OpenTelemetry<C, S>): Interceptor {
  return (call, next) => {
    if (call.method.startsWith("rpcnet.Health.")) return next();
    const parent = api.context.active();
    const attributes = { "rpc.system.name": "rpcnet", "rpc.method": call.method };
    const span = api.trace
      .getTracer("rpcnet")
      .startSpan(call.method, { kind: api.SpanKind.CLIENT, attributes }, parent);
    const entries: Record<string, string> = {};
    api.propagation.inject(api.trace.setSpan(parent, span), entries);
    for (const [name, value] of Object.entries(entries)) {
      if (name.toLowerCase() === "baggage") call.metadata.set("baggage", baggage(value));
      else if (value.length <= ENTRY_LENGTH_MAX) call.metadata.set(name.toLowerCase(), propagated(value));
    }
    void call.ended.then((outcome) => {
      const status = outcome.replace(/[A-Z]/g, "_$&").toUpperCase();
      span.setAttributes({ "rpc.status_code": status });
      if (outcome !== "ok") {
        span.setAttributes({ "error.type": status });
        span.setStatus({ code: api.SpanStatusCode.ERROR });
      }
      span.end();
    });
    return next();
  };
}
