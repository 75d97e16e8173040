// The basic cases of testing/conformance, as a client.

import { codec, Method } from "rpcnet";

import { Conformance, ConformanceClient } from "./generated/conformance.js";
import { samples } from "./samples.js";
import { collect, ensure, equal, event, fails, forever, open, pattern, range, reaches, utf8 } from "./support.js";

const connect = async ({ conformance }) => new ConformanceClient(await open(`wss://${conformance}`));
const REQUESTED = { tag: "Requested", value: { code: 42, reason: "on request" } };
const SIZES = [65_000, 66_000, 3 << 20];
const [LONG, SHORT] = [600_000, 3000];

async function failsWith(promise, method, value) {
  const error = await fails(promise, "application", "yes");
  ensure(method.isError(error), "the method does not recognize its error");
  equal(error.value, value);
}

export async function unary(settings) {
  const client = await connect(settings);
  equal(await client.add({ a: 2n, b: -300n }), -298n);
  equal(await client.greet({ person: { name: "Ada", title: "Dr." } }), "Hello, Dr. Ada!");
}

export async function server_streaming(settings) {
  const client = await connect(settings);
  for (const to of [0, 1000]) equal(await collect(client.count({ to })), range(to, 1));
}

export async function client_streaming(settings) {
  const client = await connect(settings);
  equal(await client.sum({ start: 7n }, []), 7n);
  equal(await client.sum({ start: 7n }, range(1000, 1).map(BigInt)), 500_507n);
}

export async function bidirectional(settings) {
  const [texts, turns] = [["one", "", "three"], range(3).map(event)];
  async function* chunks() {
    for (const [index, text] of texts.entries()) {
      yield utf8(text);
      await turns[index];
    }
  }
  const responses = (await connect(settings)).echo({}, chunks());
  for (const [index, text] of texts.entries()) {
    equal((await responses.next()).value, utf8(text));
    turns[index].resolve();
  }
  equal((await responses.next()).done, true);
}

export async function concurrent_calls(settings) {
  const client = await connect(settings);
  const [gate, sent] = [await client.newGate(), range(500).map((number) => utf8(String(number)))];
  const calls = Promise.all(sent.map((data) => client.pass({ gate, data })));
  await client.arrived({ gate, calls: 500 });
  await client.open({ gate });
  equal(await calls, sent);
}

export async function application_error(settings) {
  await failsWith((await connect(settings)).fail({ failure: REQUESTED }), Conformance.fail, REQUESTED);
}

export async function error_before_stream(settings) {
  const numbers = (await connect(settings)).count({ to: 0, then: REQUESTED });
  await failsWith(numbers.started, Conformance.count, REQUESTED);
  await failsWith(numbers.next(), Conformance.count, REQUESTED);
}

export async function error_in_response_stream(settings) {
  const numbers = (await connect(settings)).count({ to: 2, then: REQUESTED });
  equal([(await numbers.next()).value, (await numbers.next()).value], [1, 2]);
  await failsWith(numbers.next(), Conformance.count, REQUESTED);
  await failsWith(numbers.next(), Conformance.count, REQUESTED); // No item follows, and no regular end.
}

export async function error_in_request_stream(settings) {
  async function* numbers() {
    yield* [1n, -2n];
    await forever;
  }
  const sum = (await connect(settings)).sum({ start: 0n }, numbers());
  await failsWith(sum, Conformance.sum, { tag: "Negative", value: -2n });
}

async function isRefused({ conformance }, changes, args, kind) {
  const client = await open(`wss://${conformance}`);
  const method = new Method({ ...Conformance.add.definition, args: codec.opaque, ...changes });
  await fails(client.call(method, args), kind, "no");
  equal(await new ConformanceClient(client).add({ a: 2n, b: 3n }), 5n);
}

export const unknown_method = (settings) => isRefused(settings, { id: 7n }, {}, "unknownMethod");
export const undecodable_arguments = (settings) => isRefused(settings, {}, { a: "x", b: 3 }, "serialization");

const METADATA = { text: "hello", binary: Uint8Array.of(0, 255), empty: "" };
const entries = (prefix) =>
  new Map(Object.entries(METADATA).map(([name, value]) => [prefix + name, value.buffer ? value : utf8(value)]));

export async function unary_metadata(settings) {
  let returned;
  const options = { metadata: METADATA, onMetadata: (metadata) => (returned = metadata) };
  equal(await (await connect(settings)).metadata({}, options), entries(""));
  equal([returned, returned.text("re-text")], [entries("re-"), "hello"]);
}

export async function streaming_metadata(settings) {
  let returned;
  const options = { metadata: METADATA, onMetadata: (metadata) => (returned = metadata) };
  await (await connect(settings)).count({ to: 1 }, options).started;
  equal(returned, entries("re-"));
}

export async function request_values(settings) {
  equal(await (await connect(settings)).checkSamples({ samples }), undefined);
}

export async function response_values(settings) {
  equal(await (await connect(settings)).samples(), samples);
}

export async function large_request(settings) {
  const client = await connect(settings);
  for (const size of SIZES) equal(await client.upload({ data: pattern(size) }), BigInt(size));
}

export async function large_response(settings) {
  const client = await connect(settings);
  for (const size of SIZES) equal(await client.download({ size }), pattern(size));
}

export async function large_stream_items(settings) {
  equal(await collect((await connect(settings)).echo({}, SIZES.map(pattern))), SIZES.map(pattern));
}

export async function request_too_large(settings) {
  const client = await connect(settings);
  await fails(client.upload({ data: pattern(5 << 20) }), "messageTooLarge", "no");
  equal(await client.add({ a: 2n, b: 3n }), 5n);
}

export async function response_too_large(settings) {
  const client = await connect(settings);
  await fails(client.download({ size: 5 << 20 }), "messageTooLarge", "yes");
  equal(await client.add({ a: 2n, b: 3n }), 5n);
}

export async function deadline_sent(settings) {
  const left = await (await connect(settings)).millisecondsLeft({}, { timeout: LONG });
  ensure(left >= 560_000 && left <= LONG, `expected nearly ${LONG} ms, got ${left}`);
}

export async function deadline_enforced(settings) {
  const client = await connect(settings);
  const [gate, start, options] = [await client.newGate(), performance.now(), { timeout: SHORT }];
  async function timesOut(promise) {
    await fails(promise, "deadlineExceeded");
    ensure(performance.now() - start > 0.9 * SHORT, "timed out early");
  }
  const items = client.passStreaming({ gate }, options);
  equal((await items.next()).value, 1);
  await Promise.all([client.pass({ gate, data: pattern(0) }, options), items.next()].map(timesOut));
  await client.stopped({ gate, calls: 2 });
}

async function cancel(settings, data) {
  const [client, controller] = [await connect(settings), new AbortController()];
  const gate = await client.newGate();
  const call = client.pass({ gate, data }, { timeout: LONG, signal: controller.signal });
  await client.arrived({ gate, calls: 1 });
  controller.abort("enough");
  equal((await fails(call, "cancelled", "maybe")).cause, "enough");
  await client.stopped({ gate, calls: 1 });
}

export const cancel_unary = (settings) => cancel(settings, pattern(0));
export const cancel_large_request = (settings) => cancel(settings, pattern(100_000));

export async function cancel_stream(settings) {
  const client = await connect(settings);
  const gate = await client.newGate();
  for await (const item of client.passStreaming({ gate }, { timeout: LONG })) {
    equal(item, 1);
    break;
  }
  await client.stopped({ gate, calls: 1 });
}

export async function go_away(settings) {
  const control = await connect(settings);
  const [port, gate] = [await control.startServer(), await control.newGate()];
  const connection = await open(`wss://127.0.0.1:${port}`);
  const client = new ConformanceClient(connection);
  const [items, call] = [client.passStreaming({ gate }), client.pass({ gate, data: utf8("in flight") })];
  await control.arrived({ gate, calls: 2 });
  const shutdown = control.shutDown({ port });
  await reaches(connection, "connecting");
  await control.open({ gate });
  equal([await call, await collect(items)], [utf8("in flight"), [1, 2]]);
  await shutdown;
}
