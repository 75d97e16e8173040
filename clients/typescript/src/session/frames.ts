// The frames of rpcnet/1, as docs/WIRE.md describes them.

import { ByteQueue, EMPTY, lossyUtf8, Reader, utf8 } from "../bytes.js";
import { RpcError, tooLarge, Violation } from "../errors.js";
import { join, type Message, partsOf } from "../message.js";
import type { Pacer } from "../pacer.js";
import { PartQueue } from "../parts.js";
import type { Stream } from "../qmux/stream.js";

export const enum StreamKind {
  control = 1,
  lane = 2,
  call = 3,
  response = 4,
  streaming = 5,
}

export const enum FrameKind {
  hello = 0x81,
  ping = 0x02,
  pong = 0x03,
  goAway = 0x84,
  login = 0x08,
  credit = 0x0b,
  allowance = 0x0c,
  unused = 0x0d,
  leave = 0x0e,
  cancel = 0x12,
  request = 0x90,
  response = 0x91,
  lane = 0x92,
  started = 0x93,
  fragment = 0xa0,
  message = 0xa1,
  end = 0xa2,
  size = 0xa3,
  probe = 0xa4,
  continue = 0xa5,
}
const CRITICAL = 0x80; // Unknown frames and fields from this number on cannot be ignored.

export const enum Status {
  ok = 0x00,
  application = 0x01,
}
export const enum Refused {
  unknown = 0x10,
  overloaded = 0x11,
  draining = 0x12,
  size = 0x13,
  malformed = 0x14,
  field = 0x16,
  denied = 0x19,
}
export const enum Failed {
  internal = 0x20,
  cancelled = 0x21,
  deadline = 0x22,
  size = 0x23,
  stopped = 0x24,
}
export const PART_BYTES_MAX = 64 * 1024; // The largest message on a lane, and the largest fragment.
const enum Max {
  headBytes = 16 * 1024,
  payloadBytes = PART_BYTES_MAX + Max.headBytes,
}
const MAGIC = utf8.encode("rpcn");
const enum HelloField {
  version = 1,
  nodeBytes = 8,
}
export const enum Feature {
  schemas = 1 << 1,
  rows = 1 << 3,
  duplex = 1 << 4,
  login = 1 << 6,
  credit = 1 << 9,
  limitedRequests = 1 << 10,
  marksForwarded = 1 << 12,
}
export const enum FieldTag {
  metadata = 0x01,
  errorClass = 0x07,
  forwarded = 0x0a,
  size = 0x0b,
  waitingSize = 0x0c,
  credit = 0x0d,
}
/** The flags that a director adds to a failure. */
export const enum Forwarded {
  ofWorker = 1 << 0,
  uncertain = 1 << 1,
  noWorker = 1 << 3,
}
export const ROWS_FLAG = 1 << 1;
export const NOBODY = "";
export const NO_FIELDS = Uint8Array.of(0);

/** The parts of a message have only a `body`, which is not joined. `payload` reads the body of other frames. */
export type Frame = { type: number; body: Message; payload: Reader };
/** The result of a connection's login. `user` is `NOBODY` if there is none. */
export type Login = { isRefused: boolean; user: string };
/** The hello of a peer, with the fingerprint of each service that it lists. */
export type PeerHello = {
  callsMax: number;
  maxMessageSize: number;
  features: number;
  schemas: Map<bigint, bigint>;
  login?: Login;
};
/** The size of the request on a call stream. The tag says whether the request waits for memory. */
export type SizeField = { tag: FieldTag.size | FieldTag.waitingSize; bytes: number };
export type Fields = {
  metadata?: Uint8Array;
  errorClass?: number;
  credit?: Uint8Array;
  forwarded: number;
  isUnsupported: boolean;
};
export type Response = { id: number; status: number; fields: Fields; message: Message };

function pollFrame(stream: Stream, isLane: boolean): Frame | undefined {
  const { incoming } = stream;
  if (incoming.length < 4) return undefined;
  const type = incoming.peek(0);
  const size = incoming.peek(1) | (incoming.peek(2) << 8) | (incoming.peek(3) << 16);
  const isPart = type === FrameKind.fragment || type === FrameKind.message;
  if (size > (isLane || isPart ? Max.payloadBytes : Max.headBytes)) throw new Violation("a frame is too long");
  if (incoming.length < 4 + size) return undefined;
  stream.take(4);
  const body = stream.take(size);
  return { type, body, payload: new Reader(isPart ? EMPTY : join(body)) };
}

/** Waits for more data. Throws if the stream has ended. */
function moreData(stream: Stream): Promise<void> {
  if (stream.error) throw stream.error;
  if (stream.hasEnded) throw new RpcError("truncated", "maybe", "the stream ended before it was complete");
  return stream.changed();
}

/** Passes frames to their handlers until the stream ends. With `replies`, it waits while the peer does not read. */
export async function eachFrame(
  stream: Stream,
  handlers: Record<number, (payload: Reader) => void>,
  { isLane = false, replies, pacer }: { isLane?: boolean; replies?: boolean; pacer?: Pacer } = {},
): Promise<void> {
  for (;;) {
    const frame = pollFrame(stream, isLane);
    if (frame && frame.type in handlers) handlers[frame.type](frame.payload);
    else if (frame && frame.type >= CRITICAL) throw new Violation(`unexpected frame ${frame.type}`);
    else if (!frame && stream.hasEnded && !stream.error && stream.incoming.length === 0) return;
    else if (!frame) await moreData(stream);
    if (replies && stream.isFull) await stream.writable();
    const pause = pacer?.pause();
    if (pause) await pause;
  }
}

/** Returns the next frame that cannot be ignored. It must have one of these types. */
export async function nextFrame(stream: Stream, ...types: number[]): Promise<Frame> {
  for (;;) {
    const frame = pollFrame(stream, false);
    if (!frame) await moreData(stream);
    else if (types.includes(frame.type)) return frame;
    else if (frame.type >= CRITICAL) throw new Violation(`unexpected frame ${frame.type}`);
  }
}

export async function readKind(stream: Stream): Promise<number> {
  while (stream.incoming.length === 0) await moreData(stream);
  return stream.read(1)[0];
}

/** Reads a message of up to `limit` bytes, whose first frame may have been read. */
export async function readMessage(stream: Stream, limit: number, frame?: Frame): Promise<Message> {
  for (let parts: PartQueue | undefined; ; frame = undefined) {
    const { type, body } = frame ?? (await nextFrame(stream, FrameKind.fragment, FrameKind.message));
    if ((parts?.length ?? 0) + body.length > limit) throw tooLarge(limit, "yes");
    if (type === FrameKind.message && !parts) return body;
    (parts ??= new PartQueue()).push(body);
    if (type === FrameKind.message) return parts.take();
  }
}

/** Writes the head of a frame, and returns the queue for its payload. */
export const putFrame = (stream: Stream, type: number, size: number) => stream.write().uint(type + size * 256, 4);

export function putMessage(stream: Stream, message: Message): void {
  let left = message.length;
  const startFrame = () => {
    const size = Math.min(left, PART_BYTES_MAX);
    left -= size;
    putFrame(stream, left > 0 ? FrameKind.fragment : FrameKind.message, size);
    return size;
  };
  let room = startFrame();
  for (let part of partsOf(message)) {
    while (part.length > room) {
      stream.append(part.subarray(0, room));
      part = part.subarray(room);
      room = startFrame();
    }
    stream.append(part);
    room -= part.length;
  }
}

export function putHello(stream: Stream, callsMax: number, maxMessageSize: number, features: number): void {
  putFrame(stream, FrameKind.hello, 24)
    .push(MAGIC)
    .uint(HelloField.version, 2)
    .uint(HelloField.version, 2)
    .uint(callsMax, 4)
    .uint(maxMessageSize, 8)
    .uint(features, 4);
}

/** Reads the peer's hello, and the login that it announces. Returns `undefined` without a common version or credit. */
export async function readHello(stream: Stream): Promise<PeerHello | undefined> {
  const { payload } = await nextFrame(stream, FrameKind.hello);
  if (!payload.skip(MAGIC)) throw new Violation("its hello is not rpcnet's");
  if (payload.uint(2) > HelloField.version || payload.uint(2) < HelloField.version) return undefined;
  const callsMax = payload.uint(4);
  const maxMessageSize = payload.uint(8);
  const features = payload.left >= 4 ? payload.uint(4) : 0;
  if (!(features & Feature.credit)) return undefined;
  const login = features & Feature.login ? readLogin((await nextFrame(stream, FrameKind.login)).payload) : undefined;
  return { callsMax, maxMessageSize, features, login, schemas: readFingerprints(payload) };
}

function readLogin(reader: Reader): Login {
  return { isRefused: reader.uint(1) !== 0, user: lossyUtf8.decode(reader.take(reader.uint(2))) };
}

function readFingerprints(hello: Reader): Map<bigint, bigint> {
  const fingerprints = new Map<bigint, bigint>();
  if (hello.left < HelloField.nodeBytes + 2) return fingerprints;
  hello.take(HelloField.nodeBytes);
  for (let count = hello.uint(2); count > 0; count--) fingerprints.set(readId(hello), readId(hello));
  return fingerprints;
}

/** Reads a hash of 64 bits. */
export function readId(reader: Reader): bigint {
  const low = BigInt(reader.uint(4));
  return (BigInt(reader.uint(4)) << 32n) | low;
}

/** Encodes the flags and the fields of a head. */
export function encodeFields(metadata = EMPTY, errorClass = 0, size?: SizeField): Uint8Array {
  const fields = new ByteQueue();
  if (metadata.length > 0) fields.uint(FieldTag.metadata, 1).uint(metadata.length, 2).push(metadata);
  if (errorClass > 0) fields.uint(FieldTag.errorClass, 1).uint(1, 2).uint(errorClass, 1);
  if (size) fields.uint(size.tag, 1).uint(4, 2).uint(size.bytes, 4);
  return fields.length > 0 ? new ByteQueue().uint(1, 1).uint(fields.length, 2).push(fields.take()).take() : NO_FIELDS;
}

/** Reads the flags and the fields of a head. Rows and all critical fields are unsupported. */
export function readFields(reader: Reader): Fields {
  const flags = reader.uint(1);
  if (flags > 3) throw new Violation("a head has unknown flags");
  const fields: Fields = { forwarded: 0, isUnsupported: flags > 1 };
  for (const list = flags & 1 && new Reader(reader.take(reader.uint(2))); list && list.left > 0;) {
    const tag = list.uint(1);
    const value = list.take(list.uint(2));
    if (tag === FieldTag.metadata) fields.metadata = value;
    if (tag === FieldTag.errorClass) fields.errorClass = value[0];
    if (tag === FieldTag.forwarded) fields.forwarded = value[0];
    if (tag === FieldTag.credit) fields.credit = value;
    fields.isUnsupported ||= tag >= CRITICAL;
  }
  return fields;
}

export function readResponse(reader: Reader): Response {
  return { id: reader.uint(4), status: reader.uint(1), fields: readFields(reader), message: reader.take() };
}
