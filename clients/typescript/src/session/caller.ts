// The calling half of a connection.

import { EMPTY, type Reader } from "../bytes.js";
import { Lists } from "../codec/msgpack.js";
import { RpcError, tooLarge, Violation, withExecuted } from "../errors.js";
import type { Message } from "../message.js";
import type { Stream } from "../qmux/stream.js";
import { StreamType } from "../qmux/wire.js";
import type { Attempt, Head } from "./call.js";
import type { Connection } from "./connection.js";
import type { Credits } from "./credit.js";
import { closeAfter, type Exchange, readLast, WITHHELD } from "./exchange.js";
import {
  eachFrame,
  Failed,
  Feature,
  FieldTag,
  Forwarded,
  FrameKind,
  nextFrame,
  NOBODY,
  type PeerHello,
  putFrame,
  putMessage,
  readKind,
  readMessage,
  readResponse,
  Refused,
  type Response,
  ROWS_FLAG,
  type SizeField,
  StreamKind,
} from "./frames.js";
import { Permits } from "./permits.js";
import { Comparison } from "./schemas.js";

/** A call on the lane that has no response yet. `end` is the offset at which its request ends. */
type Pending = { resolve(response: Response): void; reject(error: unknown): void; end: number };

const DRAINING = new RpcError("draining", "no", "the server shut down before it handled the request");
const enum ReservedStreams {
  controlAndLanes = 17,
  calls = 32,
}

export class Caller {
  isDraining = false; // Whether new calls must use another connection.
  active = 0; // The calls that wait for a response.
  readonly limitsRequests: boolean; // Whether requests need credit, and unary calls can wait for memory.
  readonly #unaryPermits: Permits;
  readonly #streamPermits: Permits;
  readonly #waitingPermits = new Permits(ReservedStreams.calls); // Calls that wait for memory leave room for others.
  readonly #lane: Stream;
  readonly #pending: (Pending | undefined)[] = [];
  readonly #freeIds: number[] = [];
  readonly #comparisons = new Map<bigint, Comparison>();

  constructor(
    readonly connection: Connection,
    readonly peer: PeerHello,
    streamsMax: number,
    readonly credits: Credits,
  ) {
    this.limitsRequests = Boolean(peer.features & Feature.limitedRequests);
    // Streaming calls may last forever, so they leave streams for large calls, and those that the peer withholds.
    const reserved = ReservedStreams.controlAndLanes + Math.max(ReservedStreams.calls, Math.floor(streamsMax / 10));
    this.#streamPermits = new Permits(Math.max(1, streamsMax - reserved));
    this.#unaryPermits = new Permits(peer.callsMax);
    this.#lane = connection.mux.open(StreamType.bidirectional);
    this.#lane.write().uint(StreamKind.lane, 1);
    void this.#readLane();
  }

  /** Accepts no more calls. Those that wait for a permit move to another connection. */
  readonly drain = (): void => {
    if (this.isDraining) return;
    this.isDraining = true;
    this.#unaryPermits.close(DRAINING);
    this.#streamPermits.close(DRAINING);
    this.#waitingPermits.close(DRAINING);
    this.connection.update();
  };

  /** Makes one attempt of a small unary call. */
  async unary(attempt: Attempt, message: Message): Promise<Response> {
    const checking = this.#checkVersion(attempt);
    if (checking) await checking;
    const waiting = this.#unaryPermits.acquire(attempt);
    if (waiting) await waiting;
    const loading = attempt.loadMetadata();
    if (loading) await loading;
    const head = this.#admit(attempt, message, this.#unaryPermits);
    const lane = this.#lane;
    const id = this.#freeIds.pop() ?? this.#pending.length;
    putRequest(lane, attempt, id, head, message);
    try {
      return await new Promise((resolve, reject) => {
        const pending = { resolve, reject, end: lane.written };
        this.#pending[id] = pending;
        attempt.interrupt = (error) => {
          // The id and the permit stay in use until the response arrives.
          if (this.#pending[id] === pending) putFrame(lane, FrameKind.cancel, 4).uint(id, 4);
          reject(withExecuted(error, "maybe"));
        };
      });
    } finally {
      this.#leave();
    }
  }

  /** Makes one attempt of a unary call whose request is large, or waits for memory. */
  async unaryOnStream(attempt: Attempt, message: Message): Promise<Response> {
    const waits = this.limitsRequests && attempt.call.waitsForMemory;
    const size: SizeField = { tag: waits ? FieldTag.waitingSize : FieldTag.size, bytes: message.length };
    let exchange: Exchange | undefined;
    if (waits) await this.#waitingPermits.acquire(attempt);
    try {
      try {
        exchange = await this.open(attempt, message, size);
        const frame = waits && (await nextFrame(exchange.stream, FrameKind.continue, FrameKind.response));
        if (frame && frame.type === FrameKind.response) return await readLast(exchange, frame);
      } finally {
        if (waits) this.#waitingPermits.release();
      }
      if (waits) this.#putArguments(exchange, message);
      return await readLast(exchange, await nextFrame(exchange.stream, FrameKind.response));
    } catch (error) {
      throw exchange ? closeAfter(error, exchange) : error;
    }
  }

  /** Starts one attempt of a streaming call, or with `size` of a unary call. */
  async open(attempt: Attempt, message: Message, size?: SizeField): Promise<Exchange> {
    const permits = size ? this.#unaryPermits : this.#streamPermits;
    const checking = this.#checkVersion(attempt);
    if (checking) await checking;
    const waiting = permits.acquire(attempt);
    if (waiting) await waiting;
    const loading = attempt.loadMetadata();
    if (loading) await loading;
    const head = this.#admit(attempt, message, permits, this.limitsRequests ? size : undefined);
    const stream = this.connection.mux.open(StreamType.bidirectional);
    if (!size && this.limitsRequests) this.credits.limit(stream);
    stream.write().uint(size ? StreamKind.call : StreamKind.streaming, 1);
    putRequest(stream, attempt, 0, head, EMPTY);
    const close = (error?: RpcError) => {
      if (stream.isClosed) return;
      stream.close(error);
      this.#leave(permits);
    };
    attempt.interrupt = (error) => close(withExecuted(error, "maybe"));
    const exchange = { caller: this, stream, end: WITHHELD, lists: new Lists(), close };
    if (size?.tag !== FieldTag.waitingSize) this.#putArguments(exchange, message);
    return exchange;
  }

  #putArguments(exchange: Exchange, message: Message): void {
    const { stream } = exchange;
    if (stream.end) return;
    this.credits.announce(stream, message.length);
    putMessage(stream, message);
    exchange.end = stream.written;
  }

  /** If the server has another version of the service, returns a promise that rejects if the call would lose data. */
  #checkVersion(attempt: Attempt): Promise<void> | undefined {
    const { schema } = attempt.call.method.definition;
    if (!schema || (this.peer.schemas.get(schema.service) ?? schema.fingerprint) === schema.fingerprint) return;
    const comparison = this.#comparisons.get(schema.fingerprint) ?? new Comparison(this, schema);
    this.#comparisons.set(schema.fingerprint, comparison);
    // A connection that drains stays open for the call.
    this.active++;
    return comparison.check(attempt).finally(() => this.#leave());
  }

  /** Counts an attempt, and returns its head. Releases its permit if it cannot be sent. */
  #admit(attempt: Attempt, message: Message, permits: Permits, size?: SizeField): Head {
    this.active++;
    try {
      if (attempt.error) throw attempt.error;
      if (message.length > this.peer.maxMessageSize) throw tooLarge(this.peer.maxMessageSize, "no");
      if (this.isDraining) throw DRAINING;
      attempt.call.owner ??= NOBODY; // A connection with a user has assigned the call already.
      return attempt.call.head(attempt.metadata, size);
    } catch (error) {
      this.#leave(permits);
      throw error;
    }
  }

  #leave(permits?: Permits): void {
    permits?.release();
    this.active--;
    if (this.active === 0 && this.isDraining) this.connection.update();
  }

  /** Records what a response says about the connection. */
  observe(response: Response): Response {
    if (response.fields.forwarded & Forwarded.ofWorker) return response;
    if (response.status === Refused.draining || response.status === Failed.stopped) this.drain();
    return response;
  }

  async #readLane(): Promise<void> {
    const lane = this.#lane;
    lane.onEnd = this.drain;
    const onResponse = (payload: Reader) => this.#complete(readResponse(payload));
    const reading = eachFrame(lane, { [FrameKind.response]: onResponse }, { isLane: true });
    const error = await reading.then(() => DRAINING, this.connection.check);
    lane.close();
    // The response streams that have arrived are read first.
    await new Promise<void>((resolve) => this.connection.settings.platform.defer(resolve));
    for (const call of this.#pending.splice(0)) call?.reject(lane.sent < call.end ? withExecuted(error, "no") : error);
  }

  #complete(response: Response): void {
    const pending = this.#pending[response.id];
    if (!pending) throw new Violation("it responded to an unknown call");
    this.#pending[response.id] = undefined;
    this.#freeIds.push(response.id);
    pending.resolve(this.observe(response));
    this.#unaryPermits.release();
  }

  /** Reads a large response to a call on the lane. If the stream is reset, the response follows on the lane. */
  async accept(stream: Stream): Promise<void> {
    if ((await readKind(stream)) !== StreamKind.response) throw new Violation("it opened an unexpected stream");
    if ((await nextFrame(stream, FrameKind.lane)).payload.uint(8) !== this.#lane.id)
      throw new Violation("unknown lane");
    const response = readResponse((await nextFrame(stream, FrameKind.response)).payload);
    const pending = this.#pending[response.id];
    if (!pending) return;
    response.message = await readMessage(stream, this.connection.settings.maxMessageSize).catch((error) => {
      throw error === stream.error ? error : new Violation("a response stream is malformed, or exceeds the limit");
    });
    if (this.#pending[response.id] === pending) this.#complete(response);
  }
}

function putRequest(
  stream: Stream,
  { call, caller }: Attempt,
  id: number,
  { timeLeft, fields }: Head,
  message: Message,
): void {
  const out = putFrame(stream, FrameKind.request, 16 + fields.length + message.length);
  out.uint(id, 4).uint(timeLeft, 4).push(call.method.idBytes);
  // Only the response has rows, because the request is encoded before its connection is chosen.
  // A method without a schema may have a raw handler, which refuses the flag.
  const wantsRows = caller.peer.features & Feature.rows && call.method.definition.schema;
  out.uint(fields[0] | (wantsRows ? ROWS_FLAG : 0), 1);
  if (fields.length > 1) out.push(fields.subarray(1));
  stream.append(message);
}
