// Spans and propagation with OpenTelemetry's SDK for Node.

import * as api from "@opentelemetry/api";
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import { traceCalls } from "rpcnet/opentelemetry";
import { createTestClient } from "rpcnet/testing";

import { BehaviourClient, serveBehaviour } from "./generated/languages.js";
import { encodeMetadata } from "./node_modules/rpcnet/dist/metadata.js";
import { closeLater, equal, fails } from "./support.js";

export async function calls_have_spans_and_carry_the_trace_and_its_baggage() {
  const exporter = new InMemorySpanExporter();
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
  let received;
  let sent;
  const echo = ({ data }, { metadata }) => ((received = metadata), data);
  const record = (call, next) => ((sent ??= call), next());
  const interceptors = [traceCalls(api), record];
  const calls = new BehaviourClient(closeLater(createTestClient([serveBehaviour({ echo })], { interceptors })));
  const baggage = api.propagation.createBaggage({ tenant: { value: "blue" } });
  const data = new Uint8Array(1);
  await api.context.with(api.propagation.setBaggage(api.context.active(), baggage), () => calls.echo({ data }));
  await fails(calls.echo({ data }, { signal: AbortSignal.abort() }), "cancelled");
  await new Promise((resolve) => setTimeout(resolve));

  const [succeeded, failed] = exporter.getFinishedSpans();
  const { traceId, spanId } = succeeded.spanContext();
  equal([received.text("traceparent"), received.text("baggage")], [`00-${traceId}-${spanId}-01`, "tenant=blue"]);
  equal(encodeMetadata(sent.metadata)[0], 0x80 | "baggage".length);
  equal([succeeded.name, succeeded.kind, succeeded.status.code], ["Behaviour.echo", api.SpanKind.CLIENT, 0]);
  equal([failed.attributes["error.type"], failed.status.code], ["CANCELLED", api.SpanStatusCode.ERROR]);
}

export async function baggage_gets_the_room_that_other_entries_leave() {
  const traceparent = "7".repeat(55);
  const members = `a=1,b=${"x".repeat(8103 - 2048)},c=3`;
  const inject = (_, entries) => Object.assign(entries, { traceparent, baggage: `${members},d=4` });
  const interceptors = [traceCalls({ ...api, propagation: { inject } })];
  let received;
  const echo = ({ data }, { metadata }) => ((received = metadata), data);
  const calls = new BehaviourClient(closeLater(createTestClient([serveBehaviour({ echo })], { interceptors })));
  const manyEntries = Array.from({ length: 63 }, (_, number) => [`${number}`, ""]);
  for (const [metadata, baggage] of [
    [{}, members],
    [{ token: "secret" }, "a=1,c=3,d=4"],
    [{ token: "t".repeat(7000) }, "a=1,c=3,d=4"],
    [manyEntries, undefined],
  ]) {
    await calls.echo({ data: new Uint8Array(1) }, { metadata });
    equal([received.text("traceparent"), received.text("baggage")], [traceparent, baggage]);
  }
}
