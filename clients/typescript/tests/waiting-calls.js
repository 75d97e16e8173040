// The memory and the arguments of calls that a client cannot send yet.

import { codec, Method } from "rpcnet";

import { Feature, Frame, Kind, MemoryPeer, uint } from "./memory-peer.js";
import { pack } from "./node_modules/rpcnet/dist/codec/msgpack.js";
import { ensure, equal, fails, pattern, range } from "./support.js";

const LIMITING = Feature.credit | Feature.limitedRequests;
const MIB = 1 << 20;
const PART_BYTES = 64 << 10;
const LANE_HEAD_BYTES = 17;

const { opaque } = codec;
const method = (id, shape) => new Method({ name: "Test.it", id, args: opaque, response: opaque, error: opaque, ...shape });
const UNARY = method(1n);
const DOWNLOAD = method(3n, { streamsResponses: true });

const start = (peer, args) => void peer.client.call(UNARY, args).catch(() => {});

async function nextMessage(peer, size) {
  if (size <= PART_BYTES) return (await peer.lane.read(Frame.request)).bytes.slice(LANE_HEAD_BYTES);
  const stream = await peer.accept(Kind.call);
  await stream.read(Frame.request);
  const message = new Uint8Array(size);
  for (let at = 0; at < size; at += PART_BYTES) {
    message.set((await stream.read(at + PART_BYTES < size ? Frame.fragment : Frame.message)).bytes, at);
  }
  return message;
}

export async function calls_that_wait_share_their_bytes() {
  const CALLS = 200;
  // Only Node reports its memory.
  const used = () => globalThis.process?.memoryUsage().arrayBuffers ?? 0;
  const data = pattern(MIB);
  const peer = await MemoryPeer.start(LIMITING);
  const before = used();
  for (const number of range(CALLS / 2)) {
    start(peer, { number, data, last: number });
    peer.client.stream(DOWNLOAD, [number, data.buffer]).started.catch(() => {});
  }
  // The calls write their messages without a turn of the event loop, so the peer has none of them.
  for (let left = CALLS; left > 0; left--) await null;
  const grown = used() - before;
  ensure(grown < (CALLS * MIB) / 16, `the calls take ${grown} bytes`);
}

export async function a_call_sends_its_arguments_as_they_were_at_its_start() {
  for (const size of [8191, 8193, PART_BYTES - 5, 100_001]) {
    const peer = await MemoryPeer.start(LIMITING);
    const data = pattern(size + 1).subarray(1);
    const expected = [0, size >> 1, size - 1, size - 1].map((index) => {
      const args = index === 0 ? [data] : [data, "between", data, index];
      const message = pack(args, opaque);
      start(peer, args);
      data[index]++;
      return message;
    });
    for (const message of expected) equal(await nextMessage(peer, message.length), message);
  }
}

export async function a_call_waits_for_a_slow_comparison_until_its_deadline() {
  const schema = { service: 1n, fingerprint: 2n, description: { name: "Test" } };
  const [node, count, otherFingerprint] = [uint(0, 8), uint(1, 2), uint(3, 8)];
  const peer = await MemoryPeer.start(0, {}, [...node, ...count, ...uint(schema.service, 8), ...otherFingerprint]);
  await fails(peer.client.call(method(1n, { schema }), {}, { timeout: 100 }), "deadlineExceeded", "no");
  await peer.lane.read(Frame.request);
  await peer.settled();
  ensure(!peer.lane.hasUnread, "only the comparison is sent");
}
