// The buffers through which Node sends and receives the frames of a WebSocket.

import { Receiver, Sender } from "ws";

import { ByteQueue } from "./node_modules/rpcnet/dist/bytes.js";
import { sendDirectly } from "./node_modules/rpcnet/dist/direct-send.js";
import { FrameReader } from "./node_modules/rpcnet/dist/frame-reader.js";
import { ensure, equal, pattern, range } from "./support.js";

const UPGRADE = Buffer.from("HTTP/1.1 101 Switching Protocols\r\nupgrade: websocket\r\n\r\n");
const SIZES = [0, 1, 125, 126, 4095, 4096, 16_382, 16_382, 9000, 16_382, 16_382, 7];
const frameOf = (size, mask) => Buffer.concat(Sender.frame(Buffer.from(pattern(size)), { fin: true, opcode: 2, mask }));

/** Returns the chunks that a reader passes on, if `first` arrives at once and `rest` in reads of up to `step` bytes. */
function chunksOf(first, rest, step) {
  const reader = new FrameReader();
  const chunks = [];
  for (let left = Buffer.concat([first, rest]), most = first.length; left.length > 0; most = step) {
    const size = left.copy(reader.room(), 0, 0, most);
    chunks.push(reader.read(size));
    left = left.subarray(size);
  }
  return chunks;
}

export function chunks_end_with_whole_frames_and_stay_valid() {
  const frames = [...SIZES, ...SIZES].map((size) => frameOf(size));
  const bytes = Buffer.concat(frames);
  const ends = [UPGRADE.length];
  for (const frame of frames) ends.push(ends.at(-1) + frame.length);
  for (const step of [1, 3, 1400, 16_384, 65_536]) {
    for (const early of [0, 1, 4, 200]) {
      const chunks = chunksOf(Buffer.concat([UPGRADE, bytes.subarray(0, early)]), bytes.subarray(early), step);
      ensure(Buffer.concat(chunks).equals(Buffer.concat([UPGRADE, bytes])), "the bytes differ");
      let end = 0;
      for (const chunk of chunks) ensure(ends.includes((end += chunk.length)), `a chunk ends at ${end}`);
    }
  }
}

export function other_responses_and_invalid_frames_are_not_held_back() {
  const incomplete = frameOf(9000).subarray(0, 100);
  for (const [first, rest] of [
    [Buffer.from("HTTP/1.1 404 Not Found\r\n\r\n"), incomplete],
    [UPGRADE.subarray(0, 20), Buffer.concat([UPGRADE.subarray(20), incomplete])],
    [UPGRADE, frameOf(16_383).subarray(0, 4)],
    [UPGRADE, frameOf(65_536).subarray(0, 10)],
    [UPGRADE, frameOf(100, true).subarray(0, 2)],
  ]) {
    equal(Buffer.concat(chunksOf(first, rest, 1)), Buffer.concat([first, rest]));
  }
}

export function a_frame_keeps_its_bytes_until_it_is_written() {
  const socket = {};
  const writes = [];
  const received = [];
  const receiver = new Receiver({ isServer: true }).on("message", (data) => received.push(new Uint8Array(data)));
  sendDirectly(socket, { write: (...write) => writes.push(write) });
  for (const round of range(3)) {
    const records = SIZES.map((size, index) => pattern(size).map((byte) => byte + index + round));
    for (const record of records) {
      const lent = record.slice();
      socket.send(lent);
      lent.fill(0);
    }
    for (const [bytes, onWritten] of writes.splice(0)) {
      receiver.write(Buffer.from(bytes));
      onWritten?.();
    }
    equal(received.splice(0), records);
  }
}

export function a_reused_queue_writes_exact_varints() {
  const values = [0, 63, 64, 2 ** 14, 2 ** 30, 2 ** 52];
  const queue = new ByteQueue().push(new Uint8Array(64).fill(0xff));
  queue.take();
  queue.reuse();
  equal(queue.varints(...values).take(), new ByteQueue().varints(...values).take());
}
