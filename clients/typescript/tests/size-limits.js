// The encoding of a message stops at the receiver's limit, and large messages arrive unchanged.

import { codec, Method, route } from "rpcnet";
import { createTestClient } from "rpcnet/testing";

import { pack, packShared } from "./node_modules/rpcnet/dist/codec/msgpack.js";
import { join } from "./node_modules/rpcnet/dist/message.js";
import { PartQueue } from "./node_modules/rpcnet/dist/parts.js";
import { closeLater, collect, ensure, equal, fails, pattern, range } from "./support.js";

const { bytes, json, list, map, string, struct, u8, u32, withTag } = codec;
const LIMIT = 20_000;
const method = (id, args, response, shape) =>
  new Method({ name: `Test.m${id}`, id: BigInt(id), args, response, error: response, ...shape });

/** Returns a connected client that has a method for each way in which a value of this type is sent. */
async function serve(type, value) {
  const methods = {
    request: method(1, type, u8),
    streamRequest: method(2, type, u8, { streamsResponses: true, resume: (args) => args }),
    requestItem: method(3, u8, u8, { requests: type }),
    response: method(4, u8, type),
    error: method(5, u8, type),
    responseItem: method(6, u8, type, { streamsResponses: true }),
    ping: method(7, u8, u8),
  };
  const routes = [
    route(methods.request, () => 0),
    route(methods.streamRequest, () => []),
    route(methods.requestItem, async (_, __, items) => (await collect(items)).length),
    route(methods.response, () => value),
    route(methods.error, () => Promise.reject(methods.error.error(value))),
    route(methods.responseItem, () => [value]),
    route(methods.ping, () => 0),
  ];
  const client = closeLater(createTestClient([routes], { maxMessageSize: LIMIT, onHandlerError() {} }));
  await client.call(methods.ping, 0);
  return {
    request: () => client.call(methods.request, value),
    streamRequest: () => collect(client.stream(methods.streamRequest, value)),
    requestItem: () => client.call(methods.requestItem, 0, {}, [value]),
    response: () => client.call(methods.response, 0),
    error: () => client.call(methods.error, 0),
    responseItem: () => collect(client.stream(methods.responseItem, 0)),
  };
}

export async function an_oversized_value_is_read_only_up_to_the_limit() {
  const TEXT = "x".repeat(200);
  let reads = 0;
  const record = Object.defineProperty({}, "text", { enumerable: true, get: () => (reads++, TEXT) });
  const records = Array((100 * LIMIT) / TEXT.length).fill(record);
  const recordType = struct([{ name: "text", codec: string }]);
  const batch = codec.lazy(() => struct([{ name: "records", codec: list(recordType) }]));
  for (const [type, value] of [
    [list(recordType), records],
    [json, { records }],
    [map(u32, recordType), new Map(records.entries())],
    [withTag(["type"], [{ name: "Batch", codec: batch }]), { type: "Batch", records }],
    [withTag(["t", "c"], [{ name: "Batch", codec: batch }]), { t: "Batch", c: { records } }],
    [codec.receiving(codec.set(recordType), list(recordType)), records],
  ]) {
    for (const [way, send] of Object.entries(await serve(type, value))) {
      reads = 0;
      await fails(send(), "messageTooLarge", /request$/i.test(way) ? "no" : undefined);
      ensure(reads <= LIMIT / TEXT.length, `${way}: ${reads} records were read`);
    }
  }
}

export function oversized_bytes_texts_and_lists_are_not_copied() {
  const size = 100 * LIMIT;
  for (const [type, value] of [
    [bytes, new Uint8Array(size)],
    [list(bytes), Array(200).fill(new Uint8Array(LIMIT / 2))],
    [string, "é".repeat(size)],
    [json, "é".repeat(size)],
    [list(u8), new Uint8Array(size)],
  ]) {
    equal(packShared(value, type, LIMIT).parts, []);
  }
}

export async function a_message_may_have_exactly_the_limit() {
  for (const [type, build] of [
    [bytes, pattern],
    [string, (size) => "é".repeat(1000) + "a".repeat(size - 2000)],
    [list(u8), (size) => Array(size).fill(1)],
    [list(bytes), (size) => [pattern(9000), pattern(size - 9000)]],
  ]) {
    const size = range(10, LIMIT - 10).find((size) => pack(build(size), type).length === LIMIT);
    const { error, ...ways } = await serve(type, build(size));
    for (const send of Object.values(ways)) await send();
    await fails(error(), "application");
    for (const send of Object.values(await serve(type, build(size + 1)))) await fails(send(), "messageTooLarge");
  }
}

export async function later_messages_leave_received_bytes_unchanged() {
  const custom = { encode: (value) => value, decode: (wire) => wire };
  for (const type of [bytes, json, custom]) {
    const echo = method(1, type, type);
    const client = closeLater(createTestClient([[route(echo, (value) => value)]]));
    const values = [300_000, 200_000, 65_534, 9000].map((size, index) => pattern(size + index).slice(index));
    const received = [];
    for (const value of values) received.push(await client.call(echo, value));
    equal(received, values);
    for (const { length, buffer } of received) equal(buffer.byteLength, length);
  }
}

export function a_queue_of_parts_keeps_the_order_of_its_bytes() {
  const sizes = [3, 8192, 8192, 0, 8191, 2, 20_000, 1];
  const all = pattern(sizes.reduce((sum, size) => sum + size));
  for (const step of [1, 4, 8191, 8195, 30_000]) {
    const queue = new PartQueue();
    let [written, read] = [0, 0];
    for (const size of sizes) {
      queue.push(all.subarray(written, (written += size)));
      while (queue.length > step) {
        equal(queue.peek(step), all[read + step]);
        equal(join(queue.take(step)), all.subarray(read, (read += step)));
      }
    }
    equal([join(queue.take()), queue.length], [all.subarray(read), 0]);
  }
}
