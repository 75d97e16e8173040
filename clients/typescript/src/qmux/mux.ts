// One end of QMux, without IO: QUIC's streams and flow control in records. Frames to send are derived from
// the state instead of being queued, so a peer that does not read cannot make them accumulate.

import { ByteQueue, EMPTY, lossyUtf8, Reader } from "../bytes.js";
import { RpcError } from "../errors.js";
import { InFlight } from "./in-flight.js";
import { End, Stream, STREAM_WINDOW, Window } from "./stream.js";
import {
  ErrorCode,
  FrameType,
  Parameter,
  PARAMETERS,
  parametersOf,
  PING,
  PONG,
  putParameters,
  readParameters,
} from "./wire.js";
import { RECORD_BYTES_MAX, StreamFlag, StreamType, type TransportParameters, TransportViolation } from "./wire.js";

const enum Size {
  heads = 96, // The room for a ping and for the frames of a stream's turn, apart from its data.
  connectionWindow = 2 ** 52, // The streams' windows bound the memory, so an unread stream blocks no other.
}

const enum Direction {
  sending,
  receiving,
}

// The parts of a stream's id (RFC 9000, section 2.1).
export const enum Side {
  client = 0,
  server = 1,
}
const kindOf = (id: number) => Math.floor(id / 2) % 2;
const numberOf = (id: number) => Math.floor(id / 4);
const idOf = (number: number, kind: number, side: number) => 4 * number + 2 * kind + side;

export interface MuxEvents {
  onWork(): void; // There are frames to send.
  onStream(stream: Stream): void;
  onStreamData(now: number): void; // Stream data was sent or received.
  onRoundTrip(duration: number): void;
  onClose(code: number, isApplication: boolean, reason: string): void;
}

export type MuxSettings = { idleTimeout: number; bidirectionalStreams: number; unidirectionalStreams: number };

export class Mux {
  error?: RpcError; // Why the connection has ended.
  peer?: TransportParameters; // The peer's frames raise the limits among them.
  readonly #events: MuxEvents;
  readonly #side: number;
  readonly #out = new ByteQueue();
  readonly #streams = new Map<number, Stream>();
  readonly #scheduled = new Set<Stream>(); // The streams that may have frames to send.
  readonly #blocked = new Set<Stream>(); // The streams whose data waits for the link.
  readonly #opened = [0, 0]; // This end's streams of each kind.
  readonly #accepted: Window[]; // The peer's streams of each kind.
  readonly #inFlight = new InFlight();
  #sent = 0;
  #pings = 0;
  #isPingDue = true; // The first ping measures the round trip.
  #peersPing = -1n; // The number of the peer's latest ping.
  #pongDue?: Uint8Array;

  constructor(
    events: MuxEvents,
    { idleTimeout, bidirectionalStreams, unidirectionalStreams }: MuxSettings,
    side = Side.client,
  ) {
    this.#side = side;
    this.#events = events;
    this.#accepted = [
      new Window(bidirectionalStreams, ErrorCode.streamLimit),
      new Window(unidirectionalStreams, ErrorCode.streamLimit),
    ];
    putParameters(
      this.#out,
      parametersOf(idleTimeout, bidirectionalStreams, unidirectionalStreams, Size.connectionWindow, STREAM_WINDOW),
    );
  }

  /** Opens a stream. Its data waits until the peer permits the stream. */
  open(kind: number): Stream {
    const stream = new Stream(idOf(this.#opened[kind], kind, this.#side), this.#schedule, true);
    this.#opened[kind]++;
    if (this.error) stream.close(this.error);
    else this.#streams.set(stream.id, stream);
    return stream;
  }

  /** Returns a stream, unless it is unknown or both of its directions are over. */
  stream(id: number): Stream | undefined {
    return this.#streams.get(id);
  }

  get streams(): Iterable<Stream> {
    return this.#streams.values();
  }

  #isOwn(id: number): boolean {
    return id % 2 === this.#side;
  }

  ping(): void {
    this.#isPingDue = true;
    this.#events.onWork();
  }

  readonly #schedule = (stream: Stream): void => {
    if (!this.#streams.has(stream.id)) return;
    this.#scheduled.add(stream);
    this.#events.onWork();
  };

  /** Fails all streams, whose data can still be read. Returns the record that tells the peer the close code. */
  close(error: RpcError, code: number): Uint8Array {
    this.error = error;
    for (const stream of this.#streams.values()) {
      if (!stream.hasEnded) stream.error ??= error;
      stream.reset();
      stream.onEnd?.();
    }
    if (error instanceof TransportViolation) this.#out.varints(FrameType.transportClose, error.code, 0, 0);
    else this.#out.varints(FrameType.close, code, 0);
    return this.#out.take();
  }

  /**
   * Returns the next record to send, which is empty if there is nothing. The streams take turns. With `mayOverwrite`,
   * the record can use the memory of earlier ones.
   */
  nextRecord(now: number, mayOverwrite?: boolean): Uint8Array {
    const out = this.#out;
    if (mayOverwrite) out.reuse();
    if (this.#pongDue) out.push(PONG).push(this.#pongDue);
    this.#pongDue = undefined;
    const dataBytes = this.peer ? this.#takeTurns(this.peer) : 0;
    if (dataBytes > 0) {
      this.#inFlight.sent(dataBytes, now);
      this.#events.onStreamData(now);
    }
    this.#accepted.forEach((window, kind) => {
      if (window.isDue) out.varints(FrameType.maxStreams + kind, window.advance());
    });
    // The ping comes last, so that its answer confirms the whole record.
    if (this.#isPingDue || this.#inFlight.isPingDue) {
      out.push(PING).varints(this.#pings);
      this.#inFlight.pinged(this.#pings, now);
      this.#pings++;
      this.#isPingDue = false;
    }
    return out.take();
  }

  /** Fills the record with the frames of streams. Returns the size of their data. */
  #takeTurns(peer: TransportParameters): number {
    const budget = this.#inFlight.budget;
    let dataBytes = 0;
    while (this.#out.length + 2 * Size.heads <= RECORD_BYTES_MAX) {
      const queue = dataBytes < budget && this.#blocked.size > 0 ? this.#blocked : this.#scheduled;
      const stream = queue.values().next().value;
      if (!stream) break;
      queue.delete(stream);
      dataBytes += this.#takeTurn(stream, peer, budget - dataBytes);
    }
    return dataBytes;
  }

  /** Writes the due frames of a stream, with up to `budget` bytes of data. Returns their number. */
  #takeTurn(stream: Stream, peer: TransportParameters, budget: number): number {
    const { id } = stream;
    const streamsMax =
      kindOf(id) === StreamType.bidirectional
        ? peer[Parameter.bidirectionalStreams]
        : peer[Parameter.unidirectionalStreams];
    if (this.#isOwn(id) && numberOf(id) >= streamsMax) return 0;
    this.#putReceivingFrames(stream);
    const limit = Math.min(stream.credit, Math.max(stream.limit, firstWindowOf(id, this.#isOwn(id), peer)));
    const credit = Math.min(limit - stream.sent, peer[Parameter.data] - this.#sent);
    const room = RECORD_BYTES_MAX - Size.heads - this.#out.length;
    const size = Math.min(stream.unsent, credit, room, budget);
    this.#putSendingFrames(stream, size);
    if (stream.unsent > 0 && size < credit) {
      // A stream that has had its turn queues behind the others.
      if (size > 0) this.#scheduled.add(stream);
      else this.#blocked.add(stream);
    }
    if (stream.isClosed && stream.hasEnded && stream.isEndSent) this.#forget(stream);
    return size;
  }

  #putReceivingFrames(stream: Stream): void {
    if (stream.hasEnded || stream.isStopSent) return;
    if (stream.isClosed) {
      this.#out.varints(FrameType.stop, stream.id, 0);
      stream.isStopSent = true;
    } else if (stream.window.isDue) {
      this.#out.varints(FrameType.maxStreamData, stream.id, stream.window.advance(this.#inFlight.streamWindow));
    }
  }

  #putSendingFrames(stream: Stream, size: number): void {
    const isLast = stream.end !== undefined && !stream.isEndSent && size === stream.unsent;
    if (!isLast && size === 0) return;
    if (stream.end === End.reset) {
      this.#out.varints(FrameType.reset, stream.id, 0, stream.sent);
    } else {
      const type = FrameType.stream | StreamFlag.hasOffset | StreamFlag.hasLength | (isLast ? StreamFlag.isLast : 0);
      this.#out.varints(type, stream.id, stream.sent, size);
      stream.moveTo(this.#out, size);
    }
    stream.sent += size;
    this.#sent += size;
    stream.isEndSent = isLast;
    if (size > 0) stream.notify();
  }

  #forget({ id }: Stream): void {
    const wasKnown = this.#streams.delete(id);
    if (wasKnown && !this.#isOwn(id)) this.#accepted[kindOf(id)].released++;
  }

  /** Applies the frames of a record. Throws if they violate the protocol. */
  receive(record: Uint8Array, now: number): void {
    if (record.length > RECORD_BYTES_MAX) throw new TransportViolation(ErrorCode.encoding, "a record is too long");
    this.#inFlight.received(record.length);
    const reader = new Reader(record, () => new TransportViolation(ErrorCode.encoding, "a frame is too short"));
    while (reader.left > 0 && !this.error) {
      if (!this.peer) this.#start(reader);
      else if (reader.skip(PING)) this.#onPing(reader);
      else if (reader.skip(PONG)) this.#onPong(reader.varint(), now);
      else if (reader.skip(PARAMETERS)) throw new TransportViolation(ErrorCode.protocol, "it repeated its parameters");
      else this.#apply(reader, this.peer, now);
    }
  }

  #start(reader: Reader): void {
    this.peer = readParameters(reader);
    this.#streams.forEach(this.#schedule);
  }

  #onPing(reader: Reader): void {
    const start = reader.position;
    const number = reader.bigVarint();
    if (number <= this.#peersPing) throw new TransportViolation(ErrorCode.protocol, "its ping numbers do not increase");
    this.#peersPing = number;
    this.#pongDue = reader.bytes.subarray(start, reader.position);
    this.#events.onWork();
  }

  #onPong(number: number, now: number): void {
    if (number >= this.#pings) throw new TransportViolation(ErrorCode.protocol, "it answered a ping that was not sent");
    const roundTrip = this.#inFlight.answered(number, now);
    if (roundTrip !== undefined) this.#events.onRoundTrip(roundTrip);
    if (this.#blocked.size > 0) this.#events.onWork();
  }

  #apply(reader: Reader, peer: TransportParameters, now: number): void {
    const type = reader.varint();
    if (type >= FrameType.stream && type <= FrameType.stream + StreamFlag.all) {
      this.#events.onStreamData(now);
      return this.#onData(type, reader);
    }
    switch (type) {
      case FrameType.padding:
        return;
      case FrameType.reset:
        return this.#onReset(reader);
      case FrameType.stop:
        return this.#onStop(reader);
      case FrameType.maxStreamData:
        return this.#onMaxStreamData(reader);
      case FrameType.maxData:
        return this.#raise(peer, Parameter.data, reader.varint());
      case FrameType.maxStreams + StreamType.bidirectional:
        return this.#raise(peer, Parameter.bidirectionalStreams, reader.varint());
      case FrameType.maxStreams + StreamType.unidirectional:
        return this.#raise(peer, Parameter.unidirectionalStreams, reader.varint());
      case FrameType.streamDataBlocked:
        reader.varint();
        reader.varint();
        return;
      case FrameType.dataBlocked:
      case FrameType.streamsBlocked + StreamType.bidirectional:
      case FrameType.streamsBlocked + StreamType.unidirectional:
        reader.varint();
        return;
      case FrameType.transportClose:
      case FrameType.close:
        return this.#onClose(reader, type === FrameType.close);
      default:
        throw new TransportViolation(ErrorCode.encoding, `unknown QMux frame ${type}`);
    }
  }

  #onData(type: number, reader: Reader): void {
    const id = reader.varint();
    const offset = type & StreamFlag.hasOffset ? reader.varint() : 0;
    const size = type & StreamFlag.hasLength ? reader.varint() : reader.left;
    this.#extend(id, offset, reader.take(size), type & StreamFlag.isLast ? End.finish : undefined);
  }

  #onClose(reader: Reader, isApplication: boolean): void {
    const code = reader.varint();
    if (!isApplication) reader.varint(); // The type of the offending frame.
    const reason = reader.take(reader.varint());
    this.#events.onClose(code, isApplication, lossyUtf8.decode(reason));
  }

  #onReset(reader: Reader): void {
    const id = reader.varint();
    reader.varint(); // The code.
    this.#extend(id, reader.varint(), EMPTY, End.reset);
  }

  #onStop(reader: Reader): void {
    const stream = this.#find(reader.varint(), Direction.sending);
    reader.varint(); // The code.
    stream?.reset();
    stream?.onEnd?.();
  }

  #onMaxStreamData(reader: Reader): void {
    const stream = this.#find(reader.varint(), Direction.sending);
    const limit = reader.varint();
    if (!stream) return;
    stream.limit = Math.max(stream.limit, limit);
    this.#schedule(stream);
  }

  #raise(peer: TransportParameters, id: Parameter, limit: number): void {
    peer[id] = Math.max(peer[id], limit);
    this.#streams.forEach(this.#schedule);
  }

  /** Returns the stream of a frame about one of this end's directions, unless the stream is over. */
  #find(id: number, direction: Direction): Stream | undefined {
    const kind = kindOf(id);
    const lacksDirection = kind === StreamType.unidirectional && (direction === Direction.sending) !== this.#isOwn(id);
    const isUnopened = this.#isOwn(id) && numberOf(id) >= this.#opened[kind];
    if (lacksDirection || isUnopened) {
      throw new TransportViolation(ErrorCode.streamState, "a frame belongs to a stream that does not exist");
    }
    // A new stream is created together with the peer's streams before it (RFC 9000, section 3.2).
    const accepted = this.#accepted[kind];
    while (!this.#isOwn(id) && accepted.used <= numberOf(id)) {
      const stream = new Stream(idOf(accepted.used, kind, 1 - this.#side), this.#schedule, false);
      accepted.take(1);
      this.#streams.set(stream.id, stream);
      this.#events.onStream(stream);
    }
    return this.#streams.get(id);
  }

  /** Adds `data` at `offset` to a stream. For a reset, `offset` is the final size, which may include unsent data. */
  #extend(id: number, offset: number, data: Uint8Array, end: Stream["end"]): void {
    const stream = this.#find(id, Direction.receiving);
    if (!stream || stream.hasEnded) {
      if (data.length > 0) throw new TransportViolation(ErrorCode.finalSize, "it sent data after the end of a stream");
      return;
    }
    if (offset !== stream.window.used && end !== End.reset) {
      throw new TransportViolation(ErrorCode.protocol, "it sent stream data out of order");
    }
    stream.window.take(data.length);
    if (!stream.isClosed) stream.incoming.push(data);
    stream.notify();
    if (!end) return;
    stream.hasEnded = true;
    if (end === End.reset) stream.error ??= new RpcError("truncated", "maybe", "the peer aborted the stream");
    this.#schedule(stream);
    stream.onEnd?.();
  }
}

/** Returns the window that the peer's parameters grant to a stream. */
function firstWindowOf(id: number, isOwn: boolean, peer: TransportParameters): number {
  if (!isOwn) return peer[Parameter.ownStreamData];
  return kindOf(id) === StreamType.bidirectional
    ? peer[Parameter.peerStreamData]
    : peer[Parameter.unidirectionalStreamData];
}
