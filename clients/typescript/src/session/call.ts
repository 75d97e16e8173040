// The state of an outgoing call across its attempts: deadline, cancellation, metadata and the rules for retries.

import { lossyUtf8 } from "../bytes.js";
import { CLASSES, type Executed, invalid, RpcError, statusError, withExecuted } from "../errors.js";
import { decodeMetadata, encodeMetadata, type Metadata, type MetadataInit } from "../metadata.js";
import { decode, type Method } from "../method.js";
import { encodeFields, type Fields, NO_FIELDS, type Response, Status } from "./frames.js";

export interface CallOptions {
  /** Cancels the call. */
  signal?: AbortSignal;
  /** Limits the whole call, including retries and all of a stream, in milliseconds. */
  timeout?: number;
  metadata?: MetadataInit;
  /** Receives the metadata of the response, if there is any, when a stream starts and when a call ends. */
  onMetadata?: (metadata: Metadata) => void;
}

export const DELAY_MAX = 2 ** 31 - 1; // The longest delay of `setTimeout`.
const RETRIES_MAX = 2; // For a call that may have run.
const RETRIED_KINDS = ["connection", "draining", "truncated"];
export type Waiters = Set<(error?: RpcError) => void>;

/** The calls of a client. They share one timer, because a timer for each call is slow. */
export class Calls extends Set<Call> {
  defaults: { timeout: number; metadata?: MetadataInit | (() => MetadataInit) } = { timeout: 0 };
  #timer?: ReturnType<typeof setTimeout>;
  #timerAt = Infinity;

  /** Makes the timer fire at `time` or earlier. */
  wakeAt(time: number): void {
    if (time >= this.#timerAt) return;
    clearTimeout(this.#timer);
    this.#timerAt = time;
    this.#timer = setTimeout(() => this.#expire(), Math.min(Math.ceil(time - performance.now()), DELAY_MAX));
    (this.#timer as { unref?(): void }).unref?.(); // The timer outlasts the calls, and must not keep Node running.
  }

  #expire(now = performance.now()): void {
    this.#timerAt = Infinity;
    for (const call of this) {
      if (call.expiry > now) this.wakeAt(call.expiry);
      else call.abort(new RpcError("deadlineExceeded", "no", "the deadline passed"));
    }
  }
}

export class Call {
  readonly #deadline: number; // The time that the server is told, on the clock of `performance.now()`.
  expiry = Infinity; // The time at which the call fails. It differs from the deadline for streams.
  error?: RpcError; // Why the call was aborted.
  interrupt?: (error: RpcError) => void; // Stops the current step, which knows whether the handler may have run.
  move?: () => void; // Ends the attempt if it is better off on the client's newest connection, which is open.
  failures = 0; // The attempts in a row that have failed although they may have run.
  executed: Executed = "no"; // Whether an earlier attempt has run.

  constructor(
    readonly calls: Calls,
    readonly method: Method,
    readonly options: CallOptions,
  ) {
    const { requests, streamsResponses, timeout: ofMethod } = method.definition;
    const timeout = options.timeout ?? ofMethod ?? (requests || streamsResponses ? Infinity : calls.defaults.timeout);
    this.#deadline = performance.now() + timeout;
    calls.add(this);
    if (typeof timeout !== "number" || isNaN(timeout)) this.abort(invalid("the timeout must be a number"));
    this.limitWait(true);
    if (options.signal?.aborted) this.handleEvent();
    else if (!this.error) options.signal?.addEventListener("abort", this);
  }

  /** Starts or stops the default timeout of a stream that has no timeout of its own. */
  limitWait(isLimited: boolean): void {
    const usesDefault = isLimited && this.#deadline === Infinity && this.options.timeout === undefined;
    this.expiry = usesDefault ? performance.now() + this.calls.defaults.timeout : this.#deadline;
    if (this.calls.has(this)) this.calls.wakeAt(this.expiry);
  }

  /** Handles the abort of the signal. */
  handleEvent(): void {
    this.abort(new RpcError("cancelled", "no", "the call was cancelled", this.options.signal?.reason));
  }

  abort(error: RpcError): void {
    if (!this.end()) return;
    this.error = error;
    this.interrupt?.(error);
  }

  /** Returns `false` if the call has ended before. */
  end(): boolean {
    this.options.signal?.removeEventListener("abort", this);
    return this.calls.delete(this);
  }

  /** Returns the time left and the fields for the head of a request. Throws if the call is over. */
  head(): [number, Uint8Array] {
    const [shared, own] = [this.calls.defaults.metadata, this.options.metadata];
    const metadata = (shared || own) && encodeMetadata(typeof shared === "function" ? shared() : shared, own);
    const left = Math.ceil(this.#deadline - performance.now());
    if (this.error) throw this.error;
    if (left <= 0) throw new RpcError("deadlineExceeded", "no", "the deadline passed before the request was sent");
    return [left < 2 ** 32 ? left : 0, metadata ? encodeFields(metadata) : NO_FIELDS];
  }

  /** Waits until its function in `waiters` is called, or the call is aborted. */
  wait(waiters: Waiters): Promise<void> {
    return new Promise((resolve, reject) => {
      const wake = (error?: RpcError) => waiters.delete(wake) && (error ? reject(error) : resolve());
      if (this.error) reject(this.error);
      else waiters.add((this.interrupt = wake));
    });
  }

  /** Handles the fields of a response or of the start of a stream. The protocol ignores invalid metadata. */
  receive(fields: Fields): void {
    if (fields.isUnsupported) throw new RpcError("protocol", "yes", "the response needs a newer version of rpcnet");
    const metadata = fields.metadata && this.options.onMetadata && decodeMetadata(fields.metadata);
    if (metadata) this.options.onMetadata?.(metadata);
  }

  /** Returns the message of a successful response, and throws the error of any other. */
  check({ status, fields, message }: Response): Uint8Array {
    this.receive(fields);
    if (status === Status.ok) return message;
    if (status !== Status.application) throw statusError(status, lossyUtf8.decode(message));
    throw this.method.error(decode(this.method.definition.error, message), CLASSES[(fields.errorClass ?? 0) - 1]);
  }

  /** Records the failure of an attempt, and returns whether to make another one. */
  mayRetry(error: unknown): boolean {
    if (this.error || !(error instanceof RpcError) || !RETRIED_KINDS.includes(error.kind)) return false;
    if (error.executed === "no") return true;
    if (this.executed !== "yes") this.executed = error.executed;
    return Boolean(this.method.definition.idempotent) && this.failures++ < RETRIES_MAX;
  }

  /** Returns the error for the caller. It names the method, and takes earlier attempts into account. */
  explain(error: unknown): unknown {
    if (!(error instanceof RpcError) || error.kind === "application") return error;
    const executed = error.executed === "no" || this.executed === "yes" ? this.executed : error.executed;
    return withExecuted(error, executed, `${this.method.definition.name}: `);
  }
}
