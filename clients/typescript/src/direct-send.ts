// Sends large records from reused buffers. The garbage collector runs a full collection after every few megabytes of
// new buffers, which costs more than all other work on a large message.

import { Buffer } from "node:buffer";
import * as ws from "ws";

import { BINARY } from "./masking.js";
import { RECORD_BYTES_MAX } from "./qmux/wire.js";
import type { RecordSocket } from "./session/socket.js";

const IN_PLACE = { ...BINARY, readOnly: false };
const enum Size {
  head = 8, // With a length of 16 bits and the key.
  largeRecord = 4 * 1024,
}
const enum Max {
  idleBuffers = 32,
}

const idleBuffers: Uint8Array[] = []; // All connections share them.

/** Makes `send` mask a large record in a reused buffer, and write it to the connection under the WebSocket. */
export function sendDirectly(socket: RecordSocket, connection: ws.Connection): void {
  const { Sender } = ws;
  if (!Sender?.frame) return; // Bun has its own `ws`.
  const frame = Sender.frame.bind(Sender);
  socket.copiesRecords = true;
  socket.send = (data) => {
    const record = data as Uint8Array;
    const buffer = idleBuffers.pop() ?? new Uint8Array(Size.head + RECORD_BYTES_MAX);
    buffer.set(record, Size.head);
    const end = Size.head + record.length;
    const copy = buffer.subarray(Size.head, end);
    const [head, payload] = frame(copy, IN_PLACE);
    if (payload && payload !== copy) copy.set(payload as Uint8Array); // `repairMasking` masks another copy.
    const start = Size.head - head.length;
    buffer.set(head, start);
    const bytes = buffer.subarray(start, end);
    if (record.length >= Size.largeRecord) return connection.write(bytes, () => release(buffer));
    // A small frame that waits for the peer must not occupy a whole buffer.
    connection.write(Buffer.from(bytes));
    release(buffer);
  };
}

function release(buffer: Uint8Array): void {
  if (idleBuffers.length < Max.idleBuffers) idleBuffers.push(buffer);
}
