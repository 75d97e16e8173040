// The calling half of a connection.

import { EMPTY, type Reader } from "../bytes.js";
import { Lists } from "../codec/msgpack.js";
import { RpcError, tooLarge, Violation, withExecuted } from "../errors.js";
import type { Stream } from "../qmux/stream.js";
import { StreamType } from "../qmux/wire.js";
import type { Attempt, Head } from "./call.js";
import type { Connection } from "./connection.js";
import {
  eachFrame,
  Failed,
  Feature,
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
  StreamKind,
} from "./frames.js";
import { Permits } from "./permits.js";
import { Comparison } from "./schemas.js";

/** A call on the lane that has no response yet. `end` is the offset at which its request ends. */
type Pending = { resolve(response: Response): void; reject(error: unknown): void; end: number };

/** An attempt on a stream of its own. The handler cannot start before the offset `end` was sent. */
export type Exchange = { caller: Caller; stream: Stream; end: number; lists: Lists; close(error?: RpcError): void };

const DRAINING = new RpcError("draining", "no", "the server shut down before it handled the request");
const enum ReservedStreams {
  controlAndLanes = 17,
  calls = 32,
}

export class Caller {
  isDraining = false; // Whether new calls must use another connection.
  active = 0; // The calls that wait for a response.
  readonly #unaryPermits: Permits;
  readonly #streamPermits: Permits;
  readonly #lane: Stream;
  readonly #pending: (Pending | undefined)[] = [];
  readonly #freeIds: number[] = [];
  readonly #comparisons = new Map<bigint, Comparison>();

  constructor(
    readonly connection: Connection,
    readonly peer: PeerHello,
    streamsMax: number,
  ) {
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
    this.connection.update();
  };

  /** Makes one attempt of a small unary call. */
  async unary(attempt: Attempt, message: Uint8Array): Promise<Response> {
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
        const pending = { resolve, reject, end: lane.sent + lane.outgoing.length };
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

  /** Starts one attempt of a streaming call, or of a large unary call. */
  async open(attempt: Attempt, message: Uint8Array, isUnary: boolean): Promise<Exchange> {
    const permits = isUnary ? this.#unaryPermits : this.#streamPermits;
    const checking = this.#checkVersion(attempt);
    if (checking) await checking;
    const waiting = permits.acquire(attempt);
    if (waiting) await waiting;
    const loading = attempt.loadMetadata();
    if (loading) await loading;
    const head = this.#admit(attempt, message, permits);
    const stream = this.connection.mux.open(StreamType.bidirectional);
    stream.write().uint(isUnary ? StreamKind.call : StreamKind.streaming, 1);
    putRequest(stream, attempt, 0, head, EMPTY);
    putMessage(stream, message);
    const close = (error?: RpcError) => {
      if (stream.isClosed) return;
      stream.close(error);
      this.#leave(permits);
    };
    attempt.interrupt = (error) => close(withExecuted(error, "maybe"));
    return { caller: this, stream, end: stream.outgoing.length, lists: new Lists(), close };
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
  #admit(attempt: Attempt, message: Uint8Array, permits: Permits): Head {
    this.active++;
    try {
      if (attempt.error) throw attempt.error;
      if (message.length > this.peer.maxMessageSize) throw tooLarge(this.peer.maxMessageSize, "no");
      if (this.isDraining) throw DRAINING;
      attempt.call.owner ??= NOBODY; // A connection with a user has assigned the call already.
      return attempt.call.head(attempt.metadata);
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
    if ((await readKind(stream)) !== StreamKind.response) throw new Violation("it opened a stream of an unknown kind");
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
  message: Uint8Array,
): void {
  const out = putFrame(stream, FrameKind.request, 16 + fields.length + message.length);
  out.uint(id, 4).uint(timeLeft, 4).push(call.method.idBytes);
  // Only the response has rows, because the request is encoded before its connection is chosen.
  // A method without a schema may have a raw handler, which refuses the flag.
  const wantsRows = caller.peer.features & Feature.rows && call.method.definition.schema;
  out.uint(fields[0] | (wantsRows ? ROWS_FLAG : 0), 1);
  if (fields.length > 1) out.push(fields.subarray(1));
  out.push(message);
}
