// No text from inside a handler reaches a caller, and no token or argument reaches a log or a span.

import { format } from "node:util";

import * as api from "@opentelemetry/api";
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import { codec, createClient, logCalls, Method } from "rpcnet";
import { traceCalls } from "rpcnet/opentelemetry";
import { createTestClient } from "rpcnet/testing";

import { Callback, CallbackClient, Patterns, serveCallback } from "./generated/languages.js";
import { statusError } from "./node_modules/rpcnet/dist/session/statuses.js";
import { closeLater, ensure, fails, open } from "./support.js";

const INSIDE = "marker-of-server";
const SECRET = "marker-of-caller";
const MALFORMED = 0x14;

/** Returns a method whose only argument is any string. */
const mistyped = ({ definition }, name) =>
  new Method({ ...definition, schema: undefined, args: codec.struct([{ name, codec: codec.string }]) });

export async function markers_stay_on_their_side({ languages }) {
  const lines = [];
  const log = (...parts) => lines.push(format(...parts));
  const exporter = new InMemorySpanExporter();
  const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
  const trace = { getTracer: (name) => provider.getTracer(name), setSpan: api.trace.setSpan };
  const interceptors = [logCalls(log), traceCalls({ ...api, trace })];
  const options = { interceptors, metadata: { authorization: `Bearer ${SECRET}` } };
  const backend = await open(languages.ws, options);
  const absent = closeLater(createClient(`${languages.ws}/${INSIDE}`.replace("ws:", "wss:"), options));
  const refused = () => backend.call(mistyped(Patterns.texts, "value"), { value: SECRET });
  const refusal = await fails(refused(), "serialization", "no");
  ensure(refusal.message.includes(SECRET), "the caller's exception lacks the value");

  const throwing = (error) => () => Promise.reject(error);
  const ways = [
    [throwing(new Error("failed", { cause: INSIDE })), INSIDE],
    [throwing(INSIDE), INSIDE],
    [() => absent.call(Callback.shout, { text: SECRET }), "Callback.shout: "],
    [() => ({ [INSIDE]: 1 }), "expected a string"],
    [refused, "`value`: invalid type"],
    [throwing(new Error("failed", { cause: refusal })), "`value`: invalid type"],
    [throwing(new AggregateError([refusal])), "`value`: invalid type"],
    [throwing(`failed: ${refusal}`), "`value`: invalid type"],
    [throwing(statusError(MALFORMED, `invalid argument \`a.${SECRET}\`: ${SECRET}`)), "`a`"],
    [throwing(new AggregateError([refusal, new TypeError(INSIDE)])), INSIDE],
    [throwing(new Error(`ffmpeg: invalid argument \`preset\`: ${INSIDE}`)), INSIDE],
    [throwing(statusError(MALFORMED, `invalid argument \`a\`: unknown variant \`${SECRET}\``)), "unknown variant"],
    [throwing(statusError(MALFORMED, SECRET)), "refused the request"],
  ];
  const original = console.error;
  console.error = log;
  try {
    for (const [shout, logged] of ways) {
      const start = lines.length;
      const client = closeLater(createTestClient([serveCallback({ shout })], options));
      const error = await fails(new CallbackClient(client).shout({ text: SECRET }), "internal");
      ensure(error.message === "Callback.shout: the handler failed: see the log of the server", error.message);
      ensure(!format(error).includes(INSIDE), format(error));
      ensure(lines.slice(start).join().includes(logged), `the log lacks ${logged}: ${lines.slice(start)}`);
      await fails(client.call(mistyped(Callback.shout, SECRET), { [SECRET]: SECRET }), "serialization");
    }
  } finally {
    console.error = original;
  }
  await provider.forceFlush();
  const spans = exporter.getFinishedSpans().map(({ attributes, events, status }) => [attributes, events, status]);
  ensure(spans.length > ways.length, "the calls have no spans");
  const output = lines.join("\n") + JSON.stringify(spans);
  ensure(!output.includes(SECRET), output);
}
