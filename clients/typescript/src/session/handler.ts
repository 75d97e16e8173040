// An incoming call, and what its handler sees of it.

import { EMPTY, type Reader, utf8 } from "../bytes.js";
import { Violation } from "../errors.js";
import type { Message } from "../message.js";
import { decodeMetadata, encodeMetadata, type Metadata, type MetadataInit } from "../metadata.js";
import type { Method } from "../method.js";
import { DELAY_MAX } from "../timers.js";
import { encodeFields, Failed, readFields, readId } from "./frames.js";
import { statusError } from "./statuses.js";

/**
 * What a handler knows about its call. Unlike in Rust, there is no `caller` and no `draining`, and the handler's own
 * calls inherit neither the deadline nor the metadata. Nothing stops a handler that ignores `signal`.
 */
export interface Context {
  /** Aborted when the call is cancelled, its deadline passes, or the connection is lost, unless it is `no_cancel`. */
  readonly signal: AbortSignal;
  readonly metadata: Metadata;
  /** Returns the milliseconds until the deadline, or `undefined` if there is none or the method is `no_cancel`. */
  timeLeft(): number | undefined;
  /** Adds metadata to the response, or to the start of a stream. Throws if it is invalid. */
  setMetadata(metadata: MetadataInit): void;
}

/**
 * The items that a handler or a caller provides. If a caller's iterable throws, the call is cancelled.
 *
 * A generator may compute without awaiting. Each item is sent before the next one is taken, except that items within 1
 * ms share a write. Deadlines and signals take effect between items.
 */
export type Items<T> = AsyncIterable<T> | Iterable<T>;
type Handle<A, R, Q> = (args: A, context: Context, requests: AsyncIterable<Q>) => R | Items<R> | Promise<R | Items<R>>;
export type Route = { method: Method; handle: Handle<unknown, unknown, unknown> };
/**
 * The handlers of a service, as a generated `serve…` function returns them. Pass them in a client's `services`.
 *
 * - A handler receives the arguments and a `Context`. It returns a stream as an iterable, such as an async generator.
 * - To fail, a handler throws its method's error, such as `Prompt.confirm.error(value)`. Any other exception goes to
 *   `onHandlerError`, and the caller gets an internal error without the exception's text.
 * - The handler of a `no_cancel` method is never aborted, and its generator runs to the end.
 * - A method with `allow` is served only if `allow` lists the host of the client's `wss://` URL.
 * - While a unary handler runs, any call on its connection counts as a possible callback. If the server's memory budget
 *   is full, that call fails as `overloaded` instead of waiting.
 * - No capacity is reserved for calls from the server. They wait while the connection is at its limit of calls.
 * - A connection that was replaced refuses further calls, so a push to all peers does not arrive twice.
 */
export type Service = Route[];

/** Joins a method and its handler. Generated code calls this. */
export const route = <A, R, E, Q>(method: Method<A, R, E, Q>, handle: Handle<A, R, Q>) => ({ method, handle }) as Route;

export function iteratorOf<T>(items: unknown): AsyncIterator<T> | Iterator<T> {
  const iterable = items as AsyncIterable<T> & Iterable<T>;
  return iterable[Symbol.asyncIterator]?.() ?? iterable[Symbol.iterator]();
}

/** An incoming call. It has exactly one reply, which a cancellation or the deadline sends in place of the handler. */
export class Invocation implements Context {
  readonly id: number;
  readonly methodId: bigint;
  readonly metadata: Metadata;
  readonly isUnsupported: boolean;
  readonly creditField?: Uint8Array; // The first limit for the responses.
  hasReplied = false;
  runsToEnd = false; // Set when the handler of a `no_cancel` method starts.
  readonly #send: (status: number, fields: Uint8Array, message: Message) => void;
  readonly #deadline?: number;
  readonly #timer?: ReturnType<typeof setTimeout>;
  readonly #controller = new AbortController();
  readonly signal = this.#controller.signal;
  #responseMetadata = EMPTY;

  constructor(head: Reader, send: (status: number, fields: Uint8Array, message: Message) => void) {
    this.id = head.uint(4);
    const timeLeft = head.uint(4);
    this.methodId = readId(head);
    const fields = readFields(head);
    const metadata = decodeMetadata(fields.metadata ?? EMPTY);
    if (!metadata) throw new Violation("a request has invalid metadata");
    this.metadata = metadata;
    this.isUnsupported = fields.isUnsupported;
    this.creditField = fields.credit;
    this.#send = send;
    // The handler stops a little early, so that the caller gets the reply before its own deadline.
    const time = timeLeft - Math.min(timeLeft / 32, 100);
    if (time > 0) this.#deadline = performance.now() + time;
    if (time > 0 && time <= DELAY_MAX) this.#timer = setTimeout(() => this.abort(Failed.deadline), time);
  }

  timeLeft(): number | undefined {
    if (this.runsToEnd) return undefined;
    return this.#deadline && Math.max(0, this.#deadline - performance.now());
  }

  setMetadata(metadata: MetadataInit): void {
    this.#responseMetadata = encodeMetadata(decodeMetadata(this.#responseMetadata), metadata);
  }

  /** Returns the flags and fields for a head, with the metadata that was set since the last head. */
  takeFields(errorClass?: number): Uint8Array {
    const fields = encodeFields(this.#responseMetadata, errorClass);
    this.#responseMetadata = EMPTY;
    return fields;
  }

  /** Sends the reply, unless there was one. Text is a description for people. */
  reply(status: number, message: Message | string = EMPTY, errorClass?: number): void {
    if (this.hasReplied) return;
    this.hasReplied = true;
    clearTimeout(this.#timer);
    const encoded = typeof message === "string" ? utf8.encode(message.slice(0, 1000)) : message;
    this.#send(status, this.takeFields(errorClass), encoded);
  }

  /** Replies in place of the handler, and tells it to stop. */
  abort(status = Failed.cancelled): void {
    if (this.hasReplied) return;
    this.reply(status);
    if (!this.runsToEnd) this.#controller.abort(statusError(status, ""));
  }
}
