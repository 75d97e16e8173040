// The calling half of a connection.

import { EMPTY, type Reader } from "../bytes.js";
import { RpcError, tooLarge, Violation, withExecuted } from "../errors.js";
import { BIDIRECTIONAL, STREAMS } from "../qmux/mux.js";
import type { Stream } from "../qmux/stream.js";
import type { Call } from "./call.js";
import type { Connection } from "./connection.js";
import { CANCEL, eachFrame, Failed, type Hello, LANE, nextFrame, putFrame, putMessage, readKind } from "./frames.js";
import { readMessage, readResponse, Refused, REQUEST, RESPONSE, type Response, StreamKind } from "./frames.js";
import { Permits } from "./permits.js";

/** A call on the lane that has no response yet. `end` is the offset at which its request ends. */
type Pending = { resolve(response: Response): void; reject(error: unknown): void; end: number };

/** An attempt on a stream of its own. The handler cannot start before the offset `end` was sent. */
export type Attempt = { caller: Caller; stream: Stream; end: number; close(error?: RpcError): void };

const DRAINING = new RpcError("draining", "no", "the server shut down before it handled the request");
export const SILENT = new RpcError("connection", "maybe", "connection lost: no answer to pings");

export class Caller {
  isDraining = false; // Whether new calls must use another connection.
  hasServed = false; // Whether the server has handled a call, which shows that the connection was of use.
  active = 0; // The calls that wait for a response.
  readonly #unaryPermits: Permits;
  readonly #streamPermits: Permits;
  readonly #lane: Stream;
  readonly #pending: (Pending | undefined)[] = [];
  readonly #freeIds: number[] = [];

  constructor(
    readonly connection: Connection,
    readonly peer: Hello,
  ) {
    // Streaming calls may last forever, so they leave streams for large calls, and those that the peer withholds.
    const streams = connection.mux.peer[STREAMS];
    this.#streamPermits = new Permits(Math.max(1, Math.min(streams - 17 - Math.floor(streams / 10), streams - 49)));
    this.#unaryPermits = new Permits(peer.callsMax);
    this.#lane = connection.mux.open(BIDIRECTIONAL);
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
  async unary(call: Call, message: Uint8Array): Promise<Response> {
    const waiting = this.#unaryPermits.acquire(call);
    if (waiting) await waiting;
    const [head, lane] = [this.#admit(call, message, this.#unaryPermits), this.#lane];
    const id = this.#freeIds.pop() ?? this.#pending.length;
    putRequest(lane, call, id, head, message);
    try {
      return await new Promise((resolve, reject) => {
        const pending = (this.#pending[id] = { resolve, reject, end: lane.sent + lane.outgoing.length });
        call.interrupt = (error) => {
          // The id and the permit stay in use until the response arrives.
          if (this.#pending[id] === pending) putFrame(lane, CANCEL, 4).uint(id, 4);
          reject(withExecuted(error, "maybe"));
        };
        if (call.method.definition.idempotent) call.move = () => this.connection.isSilent && call.interrupt?.(SILENT);
      });
    } finally {
      call.move = undefined;
      this.#leave();
    }
  }

  /** Starts one attempt of a streaming call, or of a large unary call. */
  async open(call: Call, message: Uint8Array, isUnary: boolean): Promise<Attempt> {
    const permits = isUnary ? this.#unaryPermits : this.#streamPermits;
    await permits.acquire(call);
    const [head, stream] = [this.#admit(call, message, permits), this.connection.mux.open(BIDIRECTIONAL)];
    stream.write().uint(isUnary ? StreamKind.call : StreamKind.streaming, 1);
    putRequest(stream, call, 0, head, EMPTY);
    putMessage(stream, message);
    const close = (error?: RpcError) => {
      if (stream.isClosed) return;
      stream.close(error);
      this.#leave(permits);
    };
    return { caller: this, stream, end: stream.outgoing.length, close };
  }

  /** Counts a call, and returns the parts of its head. Releases its permit if it cannot be sent. */
  #admit(call: Call, message: Uint8Array, permits: Permits): [number, Uint8Array] {
    this.active++;
    try {
      if (message.length > this.peer.messageBytesMax) throw tooLarge(this.peer.messageBytesMax, "no");
      if (this.isDraining) throw DRAINING;
      return call.head();
    } catch (error) {
      this.#leave(permits);
      throw error;
    }
  }

  #leave(permits?: Permits): void {
    permits?.release();
    if (--this.active === 0 && this.isDraining) this.connection.update();
  }

  /** Records what a response says about the connection. */
  observe(response: Response): Response {
    if (response.status === Refused.draining || response.status === Failed.stopped) this.drain();
    else this.hasServed = true;
    return response;
  }

  async #readLane(): Promise<void> {
    const [lane, onResponse] = [this.#lane, (payload: Reader) => this.#complete(readResponse(payload))];
    lane.onEnd = this.drain;
    const error = await eachFrame(lane, { [RESPONSE]: onResponse }).then(() => DRAINING, this.connection.check);
    lane.close();
    await new Promise((resolve) => setTimeout(resolve)); // The response streams that have arrived are read first.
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
    if ((await nextFrame(stream, LANE)).payload.uint(8) !== this.#lane.id) throw new Violation("unknown lane");
    const response = readResponse((await nextFrame(stream, RESPONSE)).payload);
    const pending = this.#pending[response.id];
    if (!pending) return;
    response.message = await readMessage(stream, this.connection.settings.maxMessageSize).catch((error) => {
      throw error === stream.error ? error : new Violation("a response stream is malformed, or exceeds the limit");
    });
    if (this.#pending[response.id] === pending) this.#complete(response);
  }
}

function putRequest(stream: Stream, call: Call, id: number, head: [number, Uint8Array], message: Uint8Array): void {
  const out = putFrame(stream, REQUEST, 16 + head[1].length + message.length);
  out.uint(id, 4).uint(head[0], 4).push(call.method.idBytes).push(head[1]).push(message);
}
