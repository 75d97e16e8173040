// The client's end of QMux, without IO: QUIC's streams and flow control in records. Frames to send are derived from
// the state instead of being queued, so a peer that does not read cannot make them accumulate.

import { ByteQueue, EMPTY, Reader } from "../bytes.js";
import { RpcError, Violation } from "../errors.js";
import { Stream, STREAM_WINDOW, Window } from "./stream.js";

export const RECORD_BYTES_MAX = 16382;
export const [BIDIRECTIONAL, UNIDIRECTIONAL] = [0, 1];
const HEADS_BYTES = 80; // The room for the frames of a stream's turn, apart from its data.
const CONNECTION_WINDOW = 2 ** 52; // The streams' windows bound the memory, so an unread stream blocks no other.

// The types of frames. The first three exceed the integers of a `number`.
const PARAMETERS = Uint8Array.of(0xff, 0x51, 0x53, 0x30, 0x0d, 0x0a, 0x0d, 0x0a);
const [PING, PONG] = [0xbd, 0xbe].map((last) => Uint8Array.of(0xf4, 0x8c, 0x67, 0x52, 0x9e, 0xf8, 0xc7, last));
const [RESET, STOP, STREAM, MAX_DATA, MAX_STREAM_DATA, MAX_STREAMS] = [0x04, 0x05, 0x08, 0x10, 0x11, 0x12];
const [BLOCKED_FIRST, STREAM_BLOCKED, BLOCKED_LAST, TRANSPORT_CLOSE, CLOSE] = [0x14, 0x15, 0x17, 0x1c, 0x1d];
const [IS_LAST, HAS_LENGTH, HAS_OFFSET] = [1, 2, 4]; // The flags in the type of a stream frame.

// The ids of transport parameters. The last two are followed by those for unidirectional streams.
export const [IDLE_TIMEOUT, DATA, OWN_STREAM_DATA, PEER_STREAM_DATA, STREAMS] = [1, 4, 5, 6, 8];

const kindOf = (id: number) => Math.floor(id / 2) % 2;

export interface MuxEvents {
  onWork(): void; // There are frames to send.
  onStream(stream: Stream): void;
  onClose(code: number, isApplication: boolean): void;
}

export class Mux {
  error?: RpcError; // Why the connection has ended.
  peer: number[] = []; // The peer's transport parameters by id. Its frames raise the limits among them.
  readonly #out = new ByteQueue();
  readonly #streams = new Map<number, Stream>();
  readonly #scheduled = new Set<Stream>();
  readonly #opened = [0, 0]; // This end's streams of each kind.
  readonly #accepted: Window[]; // The peer's streams of each kind.
  readonly #events: MuxEvents;
  #sent = 0;
  #pings = 0;
  #isPingDue = false;
  #pongDue?: Uint8Array;

  constructor(events: MuxEvents, streamsMax: number[]) {
    [this.#events, this.#accepted] = [events, streamsMax.map((max) => new Window(max))];
    const list = new ByteQueue();
    [CONNECTION_WINDOW, STREAM_WINDOW, STREAM_WINDOW, STREAM_WINDOW, ...streamsMax].forEach((value, index) => {
      list.varints(DATA + index, new ByteQueue().varints(value).length, value);
    });
    this.#out.push(PARAMETERS).varints(list.length).push(list.take());
  }

  /** Opens a stream. Its data waits until the peer permits the stream. */
  open(kind: number): Stream {
    const stream = new Stream(4 * this.#opened[kind]++ + 2 * kind, this.#schedule);
    if (this.error) stream.close(this.error);
    else this.#streams.set(stream.id, stream);
    return stream;
  }

  ping(): void {
    this.#isPingDue = true;
    this.#events.onWork();
  }

  readonly #schedule = (stream: Stream): void => {
    if (this.#streams.has(stream.id) && this.#scheduled.add(stream)) this.#events.onWork();
  };

  /** Fails all streams, whose data can still be read. Returns the record that tells the peer the close code. */
  close(error: RpcError, code: number): Uint8Array {
    this.error = error;
    for (const stream of this.#streams.values()) {
      if (!stream.hasEnded) stream.error ??= error;
      stream.reset();
      stream.onEnd?.();
    }
    return this.#out.varints(CLOSE, code, 0).take();
  }

  /** Returns the next record to send, which is empty if there is nothing. The streams take turns. */
  nextRecord(): Uint8Array {
    const out = this.#out;
    if (this.#pongDue) out.push(PONG).push(this.#pongDue);
    if (this.#isPingDue) out.push(PING).varints(this.#pings++);
    [this.#pongDue, this.#isPingDue] = [undefined, false];
    for (const stream of this.#scheduled) {
      if (out.length + 2 * HEADS_BYTES > RECORD_BYTES_MAX) break;
      if (this.#scheduled.delete(stream) && this.peer.length > 0) this.#takeTurn(stream);
    }
    this.#accepted.forEach((window, kind) => window.isDue && out.varints(MAX_STREAMS + kind, window.advance()));
    return out.take();
  }

  #takeTurn(stream: Stream): void {
    const [{ id, outgoing, window }, out, peer] = [stream, this.#out, this.peer];
    const [kind, isOwn] = [kindOf(id), id % 2 === 0];
    if (isOwn && Math.floor(id / 4) >= peer[STREAMS + kind]) return;
    if (!stream.hasEnded && stream.isClosed && !stream.isStopSent) out.varints(STOP, id, 0);
    if (!stream.hasEnded && !stream.isClosed && window.isDue) out.varints(MAX_STREAM_DATA, id, window.advance());
    stream.isStopSent = stream.isClosed;
    const limit = Math.max(stream.limit, peer[isOwn ? PEER_STREAM_DATA + kind : OWN_STREAM_DATA]);
    const credit = Math.min(limit - stream.sent, peer[DATA] - this.#sent);
    const size = Math.min(outgoing.length, credit, RECORD_BYTES_MAX - HEADS_BYTES - out.length);
    const isLast = stream.end !== undefined && !stream.isEndSent && size === outgoing.length;
    if (isLast && stream.end === "reset") out.varints(RESET, id, 0, stream.sent);
    else if (isLast || size > 0)
      out
        .varints(STREAM | HAS_OFFSET | HAS_LENGTH | (isLast ? IS_LAST : 0), id, stream.sent, size)
        .push(outgoing.take(size));
    stream.sent += size;
    this.#sent += size;
    stream.isEndSent ||= isLast;
    if (size > 0 && !stream.isFull) stream.notify();
    if (outgoing.length > 0 && size < credit) this.#scheduled.add(stream);
    const isOver = stream.isClosed && stream.hasEnded && stream.isEndSent;
    if (isOver && this.#streams.delete(id) && !isOwn) this.#accepted[kind].released++;
  }

  /** Applies the frames of a record. Throws if they violate the protocol. */
  receive(record: Uint8Array): void {
    if (record.length > RECORD_BYTES_MAX) throw new Violation("a record is too long");
    for (const reader = new Reader(record); reader.left > 0 && !this.error;) {
      if (this.peer.length === 0) this.#start(reader);
      else if (reader.skip(PONG)) reader.varint();
      else if (reader.skip(PING)) {
        this.#pongDue = reader.take(1 << (record[reader.position] >> 6)); // The sequence number, still encoded.
        this.#events.onWork();
      } else this.#apply(reader.varint(), reader);
    }
  }

  #start(reader: Reader): void {
    if (!reader.skip(PARAMETERS)) throw new Violation("its first frame has no transport parameters");
    this.peer = Array<number>(STREAMS + 2).fill(0);
    for (const list = new Reader(reader.take(reader.varint())); list.left > 0;) {
      const [id, value] = [list.varint(), new Reader(list.take(list.varint()))];
      if (id === IDLE_TIMEOUT || (id >= DATA && id < this.peer.length)) this.peer[id] = value.varint();
    }
    this.#streams.forEach(this.#schedule);
  }

  #apply(type: number, reader: Reader): void {
    if (type === 0) return;
    const first = reader.varint();
    const second = [RESET, STOP, MAX_STREAM_DATA, STREAM_BLOCKED].includes(type) ? reader.varint() : 0;
    if (type >= STREAM && type < MAX_DATA) {
      const offset = type & HAS_OFFSET ? reader.varint() : 0;
      const data = reader.take(type & HAS_LENGTH ? reader.varint() : undefined);
      this.#extend(first, offset, data, type & IS_LAST ? "finish" : undefined);
    } else if (type === RESET) this.#extend(first, reader.varint(), EMPTY, "reset");
    else if (type === STOP) {
      const stream = this.#find(first, true);
      stream?.reset();
      stream?.onEnd?.();
    } else if (type === MAX_STREAM_DATA) {
      const stream = this.#find(first, true);
      if (!stream) return;
      stream.limit = Math.max(stream.limit, second);
      this.#schedule(stream);
    } else if (type === MAX_DATA || type === MAX_STREAMS || type === MAX_STREAMS + 1) {
      const id = type === MAX_DATA ? DATA : STREAMS + type - MAX_STREAMS;
      this.peer[id] = Math.max(this.peer[id], first);
      this.#streams.forEach(this.#schedule);
    } else if (type === TRANSPORT_CLOSE || type === CLOSE) this.#events.onClose(first, type === CLOSE);
    else if (type < BLOCKED_FIRST || type > BLOCKED_LAST) throw new Violation(`unknown QMux frame ${type}`);
  }

  /** Returns the stream of a frame about the direction in which this end `sends`, or about the other one. */
  #find(id: number, sends: boolean): Stream | undefined {
    const [number, kind, isOwn] = [Math.floor(id / 4), kindOf(id), id % 2 === 0];
    const isInvalid = (kind === UNIDIRECTIONAL && sends !== isOwn) || (isOwn && number >= this.#opened[kind]);
    if (isInvalid) throw new Violation("a frame belongs to a stream that does not exist");
    // A new stream is created together with the peer's streams before it (RFC 9000, section 3.2).
    for (const accepted = this.#accepted[kind]; !isOwn && accepted.used <= number;) {
      const stream = new Stream(4 * accepted.used + 2 * kind + 1, this.#schedule);
      accepted.take(1);
      this.#streams.set(stream.id, stream);
      this.#events.onStream(stream);
    }
    return this.#streams.get(id);
  }

  /** Adds `data` at `offset` to a stream. For a reset, `offset` is the final size, which may include unsent data. */
  #extend(id: number, offset: number, data: Uint8Array, end: Stream["end"]): void {
    const stream = this.#find(id, false);
    if ((!stream || stream.hasEnded) && data.length > 0) throw new Violation("it sent data after the end of a stream");
    if (!stream || stream.hasEnded) return;
    if (offset !== stream.window.used && end !== "reset") throw new Violation("it sent stream data out of order");
    stream.window.take(data.length);
    if (!stream.isClosed) stream.incoming.push(data);
    stream.notify();
    if (!end) return;
    stream.hasEnded = true;
    if (end === "reset") stream.error ??= new RpcError("truncated", "maybe", "the peer aborted the stream");
    this.#schedule(stream);
    stream.onEnd?.();
  }
}
