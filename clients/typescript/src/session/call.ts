// The state of an outgoing call across its attempts: deadline, cancellation, metadata and owner.

import { lossyUtf8 } from "../bytes.js";
import { cancelled, CLASSES, invalid, RpcError, withExecuted } from "../errors.js";
import type { Outcome, OutgoingCall } from "../interceptors.js";
import { Attempts } from "../lifecycle/retries.js";
import { join, type Message } from "../message.js";
import { decodeMetadata, encodeMetadata } from "../metadata.js";
import { decode, type Method } from "../method.js";
import type { CallOptions, ClientOptions } from "../settings.js";
import { evaluate, handled, isPromise } from "../source.js";
import { Alarm } from "../timers.js";
import type { Caller } from "./caller.js";
import { encodeFields, type Fields, NO_FIELDS, NOBODY, type Response, type SizeField, Status } from "./frames.js";
import { statusError } from "./statuses.js";

export type Waiters = Set<(error?: RpcError) => void>;
type Defaults = { timeout: number } & Pick<ClientOptions, "metadata" | "interceptors">;

/** The parts of a request's head that change between attempts. `timeLeft` is 0 without a deadline. */
export type Head = { timeLeft: number; fields: Uint8Array };

const enum Max {
  timeLeft = 2 ** 32 - 1,
}
const OWNER_ENTRY = "rpcnet-owner";
const TICKET_ENTRY = "rpcnet-ticket";

/** The calls of a client. They share one timer. */
export class Calls extends Set<Call> {
  readonly alarm = new Alarm(() => this.#expire(performance.now()));
  /** Whether the server is known to have a login. */
  hasLogin = false;
  /** The owner of new calls: the user of the latest connection, if it has one. */
  user?: string;
  /** The calls that pause before a resumption. */
  readonly paused: Waiters = new Set();

  /** `onChange` is called when a call has started or ended. */
  constructor(
    readonly defaults: Defaults,
    readonly onChange?: () => void,
  ) {
    super();
  }

  /** Gives an owner to the calls that have none yet. */
  assign(owner: string): void {
    for (const call of this) call.owner ??= owner;
  }

  #expire(now: number): void {
    for (const call of this) {
      if (call.expiry > now) this.alarm.ringBy(call.expiry);
      else call.abort(new RpcError("deadlineExceeded", "no", "the deadline passed"));
    }
  }
}

/** A call or an attempt, whose current step ends when the call is aborted. */
abstract class Interruptible {
  /** Stops the current step, which knows whether the handler may have run. */
  interrupt?: (error: RpcError) => void;

  /** Why the call was aborted. */
  abstract readonly error?: RpcError;

  /** Waits until its function in `waiters` is called, it is interrupted, or `duration` has passed. */
  wait(waiters: Waiters, duration?: number): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.error) return reject(this.error);
      const wake = (error?: RpcError) => {
        waiters.delete(wake);
        clearTimeout(timer);
        if (error) reject(error);
        else resolve();
      };
      const timer = duration === undefined ? undefined : setTimeout(wake, duration);
      waiters.add(wake);
      this.interrupt = wake;
    });
  }
}

/** One try of a call on one connection. The running attempts become the call's current step. */
export class Attempt extends Interruptible {
  /** The metadata of the client and of the call, after `loadMetadata`. */
  metadata: unknown[] = [];
  #error?: RpcError;

  constructor(
    readonly call: Call,
    readonly caller: Caller,
  ) {
    super();
    call.attempts.sent(this);
    call.interrupt = (error) => call.attempts.forEach((attempt) => attempt.abort(error));
  }

  get error(): RpcError | undefined {
    return this.#error ?? this.call.error;
  }

  /** Evaluates the options for metadata. Returns a promise only if one is asynchronous. A failure becomes `error`. */
  loadMetadata(): Promise<unknown> | undefined {
    const { calls, options } = this.call;
    if (this.error || !(calls.defaults.metadata || options.metadata)) return;
    this.metadata = this.call.readMetadata();
    if (!this.metadata.some(isPromise)) return;
    return new Promise((resolve) => {
      this.interrupt = resolve;
      Promise.all(this.metadata).then(
        (values) => resolve((this.metadata = values)),
        (error) => this.abort(error || invalid("the metadata function failed")),
      );
    });
  }

  abort(error: RpcError): void {
    this.#error ??= error;
    this.interrupt?.(error);
  }
}

export class Call extends Interruptible {
  /** The time that the server is told, on the clock of `performance.now()`. */
  readonly deadline: number;
  /** The time at which the call fails. It differs from the deadline for streams. */
  expiry = Infinity;
  readonly attempts: Attempts<Attempt>;
  /** Receives a connection that is ready, while others drain or are silent. */
  onAlternative?: (caller: Caller) => void;
  /** Whether a server has refused the unary call for lack of memory, so that further attempts wait for it. */
  waitsForMemory = false;
  error?: RpcError;
  /** The entries that interceptors have added. */
  metadata?: OutgoingCall["metadata"];
  /** The user whose connections may carry the call, or `NOBODY`. It is undecided at most until the call is sent. */
  owner?: string;
  #repeated?: Record<string, Uint8Array>; // The entries that name the user and the slot of a stream.
  #evaluated?: unknown[]; // The latest values of the options for metadata.
  #onEnd?: (outcome: Outcome) => void;
  readonly #isResumption: boolean;

  /** A call that resumes a stream has the deadline and the owner of its `predecessor`. */
  constructor(
    readonly calls: Calls,
    readonly method: Method,
    readonly options: CallOptions,
    predecessor?: Call,
  ) {
    super();
    handled(options.metadata);
    const { idempotent, requests, streamsResponses, timeout: ofMethod } = method.definition;
    this.attempts = new Attempts(idempotent);
    const timeout = options.timeout ?? ofMethod ?? (requests || streamsResponses ? Infinity : calls.defaults.timeout);
    this.deadline = predecessor?.deadline ?? performance.now() + timeout;
    this.#isResumption = predecessor !== undefined;
    this.owner = predecessor?.owner ?? calls.user;
    if (predecessor) {
      this.attempts.noteExecuted("yes");
      this.#repeated = predecessor.#repeated;
    }
    calls.add(this);
    calls.onChange?.();
    if (typeof timeout !== "number" || isNaN(timeout)) this.abort(invalid("the timeout must be a number"));
    this.limitWait();
    if (options.signal?.aborted) this.handleEvent();
    else if (!this.error) options.signal?.addEventListener("abort", this);
  }

  /** Starts the client's timeout anew, for a resumption and for a stream without a timeout of its own. */
  limitWait(): void {
    const usesDefault = this.#isResumption || (this.deadline === Infinity && this.options.timeout === undefined);
    const limit = usesDefault ? performance.now() + this.calls.defaults.timeout : Infinity;
    this.#expireAt(Math.min(limit, this.deadline));
  }

  /** Stops the client's timeout, so that only the deadline applies. */
  unlimitWait(): void {
    this.#expireAt(this.deadline);
  }

  #expireAt(time: number): void {
    this.expiry = time;
    if (this.calls.has(this)) this.calls.alarm.ringBy(time);
  }

  /** Handles the abort of the signal. */
  handleEvent(): void {
    this.abort(cancelled(this.options.signal?.reason));
  }

  abort(error: RpcError): void {
    if (this.end(error)) this.stop(error);
  }

  /** Stops the attempts of a call that has ended. */
  stop(error: RpcError): void {
    this.error ??= error;
    this.interrupt?.(error);
  }

  /** Ends the call, with the error if it has failed. Returns `false` if it has ended before. */
  end(error?: unknown): boolean {
    if (!this.calls.delete(this)) return false;
    this.options.signal?.removeEventListener("abort", this);
    this.calls.onChange?.();
    this.#onEnd?.(outcomeOf(error));
    return true;
  }

  /** Waits for the end of the call. Supports one waiter. */
  outcome(): Promise<Outcome> {
    return new Promise((resolve) => {
      this.#onEnd = resolve;
      if (this.error) resolve(this.error.kind);
    });
  }

  /** Starts a series of attempts. With a login, it takes its token at once: a later one may be another user's. */
  start(): void {
    this.#evaluated = undefined;
    if (this.calls.hasLogin && !this.error) this.readMetadata();
  }

  /** Returns the metadata of the client and of the call, or promises of it. With a login, the attempts share it. */
  readMetadata(): unknown[] {
    if (!this.#evaluated || !this.calls.hasLogin) {
      this.#evaluated = [this.calls.defaults.metadata, this.options.metadata].map(evaluate).map(handled);
    }
    return this.#evaluated;
  }

  /** Returns whether the call may be sent on this connection. */
  accepts(caller: Caller): boolean {
    return (this.owner ?? NOBODY) === (caller.peer.login?.user ?? NOBODY);
  }

  /** Decides the owner anew, if the call belongs to nobody and has never run. */
  resetOwner(): void {
    if (this.owner === NOBODY && this.attempts.executed === "no") this.owner = this.calls.user;
  }

  /** Keeps the first owner and the latest ticket that the start of a stream names, for its resumptions. */
  noteStart(fields: Fields): void {
    for (const [name, value] of (fields.metadata && decodeMetadata(fields.metadata)) ?? []) {
      if (name === OWNER_ENTRY) this.#repeated = { [name]: value, ...this.#repeated };
      if (name === TICKET_ENTRY) this.#repeated = { ...this.#repeated, [name]: value };
    }
  }

  /** Returns the head for an attempt with this metadata. Throws if the call is over. */
  head(sources: unknown[], size?: SizeField): Head {
    const hasMetadata = sources.length > 0 || this.metadata || this.#repeated;
    const metadata = hasMetadata ? encodeMetadata(...sources, this.metadata, this.#repeated) : undefined;
    const left = Math.ceil(this.deadline - performance.now());
    if (this.error) throw this.error;
    if (left <= 0) throw new RpcError("deadlineExceeded", "no", "the deadline passed before the request was sent");
    const fields = metadata || size ? encodeFields(metadata, undefined, size) : NO_FIELDS;
    return { timeLeft: left <= Max.timeLeft ? left : 0, fields };
  }

  /** Handles the fields of a response or of the start of a stream. The protocol ignores invalid metadata. */
  receive(fields: Fields): void {
    if (fields.isUnsupported) throw new RpcError("protocol", "yes", "the response needs a newer version of rpcnet");
    const metadata = fields.metadata && this.options.onMetadata && decodeMetadata(fields.metadata);
    if (metadata) this.options.onMetadata?.(metadata);
  }

  /** Returns the message of a successful response, and throws the error of any other. */
  check({ status, fields, message }: Response): Message {
    this.receive(fields);
    if (status === Status.ok) return message;
    if (status !== Status.application) throw statusError(status, lossyUtf8.decode(join(message)), fields.forwarded);
    throw this.method.error(decode(this.method.definition.error, message), CLASSES[(fields.errorClass ?? 0) - 1]);
  }

  /** Returns the error for the caller, with the stack of `origin`. It names the method, and counts earlier attempts. */
  explain(error: unknown, origin: Error): unknown {
    if (!(error instanceof RpcError)) return error;
    const executed = this.attempts.withEarlier(error.executed);
    const prefix = `${this.method.definition.name}: `;
    const explained = error.kind === "application" ? error : withExecuted(error, executed, prefix);
    explained.stack = origin.stack?.replace(/^Error.*/, () => String(explained));
    return explained;
  }
}

function outcomeOf(error: unknown): Outcome {
  if (error instanceof RpcError) return error.kind;
  return error ? "cancelled" : "ok";
}
