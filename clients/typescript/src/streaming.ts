// Outgoing calls on streams of their own: streaming calls, and unary calls with a large request.

import { messageOf, RpcError, tooLarge, withExecuted } from "./errors.js";
import { decode, encode } from "./method.js";
import type { Call } from "./session/call.js";
import { type Attempt, type Caller, SILENT } from "./session/caller.js";
import { END, FRAGMENT, type Frame, MESSAGE, nextFrame, putFrame, putMessage, readFields } from "./session/frames.js";
import { PART_BYTES_MAX, readMessage, readResponse, RESPONSE, STARTED, Status } from "./session/frames.js";
import { iteratorOf } from "./session/handler.js";

/** The items that a method returns. The iteration ends regularly only if the stream is complete. */
export interface ResponseStream<T> extends AsyncIterableIterator<T> {
  /** Resolves when the handler has returned its stream. Iterating reports the same errors. */
  readonly started: Promise<unknown>;
  /** The number of times that a resumable stream was continued after its start. */
  readonly resumptions: number;
  /** Cancels the call. Leaving a `for await` loop calls this. */
  return(): Promise<IteratorResult<T>>;
}

const DONE = { done: true, value: undefined } as const;
const MOVED = new RpcError("draining", "no", "the stream moves to a new connection");

/** A call that starts at once, and reads items only when the caller asks for them. @internal */
export class StreamingCall<T> implements ResponseStream<T> {
  readonly started: Promise<unknown>; // Resolves to the value of a method that returns no stream.
  resumptions = 0;
  #args: unknown;
  #attempt?: Attempt;
  #hasStarted = false;
  #isOver = false;
  #turn: Promise<unknown>; // The start, or the last call of `next`. The next one waits, and shares its error.
  #requests?: AsyncIterator<unknown> | Iterator<unknown>;
  #nextRequest?: Promise<IteratorResult<unknown>> | IteratorResult<unknown>; // It passes to the next attempt.
  #hasTakenRequest = false;

  constructor(
    readonly call: Call,
    readonly connect: () => Promise<Caller>,
    args: unknown,
    requests: unknown,
  ) {
    this.#turn = this.started = this.#open(args, requests).catch(this.#fail);
    this.started.catch(() => {}); // The caller may only iterate.
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<IteratorResult<T>> {
    const next = this.#turn.then(() => this.#next().catch(this.#fail));
    (this.#turn = next).catch(() => {});
    return next;
  }

  async return(): Promise<IteratorResult<T>> {
    this.#isOver = true;
    this.call.abort(new RpcError("cancelled", "no", "the caller closed the stream"));
    return DONE;
  }

  /** Makes attempts until the stream of responses starts, or the call ends. */
  async #open(args: unknown, requests?: unknown): Promise<unknown> {
    const [{ call }, { definition }] = [this, this.call.method];
    if (definition.requests) this.#requests = iteratorOf(requests);
    const message = encode(definition.args, args, "no");
    const isUnary = !definition.requests && !definition.streamsResponses;
    if (definition.resume) this.#args = decode(definition.args, message); // The caller may change its own object.
    for (;;) {
      call.limitWait(true);
      const caller = await this.connect();
      try {
        const attempt = (this.#attempt = await caller.open(call, message, isUnary));
        call.interrupt = (error) => this.#end(withExecuted(error, "maybe"));
        if (call.error) call.interrupt(call.error);
        const canRepeat = () => caller.connection.isSilent && !this.#hasTakenRequest;
        if (definition.idempotent) call.move = () => canRepeat() && attempt.close(SILENT);
        if (!isUnary) void this.#sendRequests(attempt);
        const frame = await nextFrame(attempt.stream, RESPONSE, definition.streamsResponses ? STARTED : RESPONSE);
        if (frame.type === RESPONSE) return await this.#finish(attempt, frame);
        if (this.#hasStarted) this.resumptions++;
        this.#hasStarted = true;
        call.executed = "yes";
        call.receive(readFields(frame.payload));
        call.limitWait(false);
        call.move = definition.resume && (() => caller.isDraining && attempt.close(MOVED));
        return;
      } catch (error) {
        this.#recover(error, !this.#hasTakenRequest);
      }
    }
  }

  /** Ends the attempt that has failed. Throws unless another one may follow. */
  #recover(error: unknown, isRepeatable: boolean): void {
    const attempt = this.#attempt;
    this.#attempt = this.call.move = undefined;
    const connection = attempt?.caller.connection;
    connection?.check(error);
    const isUnsent = attempt && attempt.stream.sent < attempt.end;
    if (isUnsent && error === connection?.mux.error) error = withExecuted(error as RpcError, "no");
    if (error === MOVED) error = this.call.error ?? error;
    attempt?.close();
    if (!isRepeatable || !this.call.mayRetry(error)) throw error;
  }

  /** Reads the response, and ends the call unless it throws. */
  async #finish({ stream, caller }: Attempt, { payload }: Frame): Promise<unknown> {
    const [response, { definition }] = [readResponse(payload), this.call.method];
    const limit = response.status > Status.application ? PART_BYTES_MAX : caller.connection.settings.maxMessageSize;
    response.message = await readMessage(stream, limit);
    if (stream.outgoing.length === 0) stream.finish();
    const message = this.call.check(caller.observe(response));
    this.#isOver = true;
    this.#end();
    return definition.streamsResponses ? undefined : decode(definition.response, message);
  }

  async #next(): Promise<IteratorResult<T>> {
    const { response, resume } = this.call.method.definition;
    while (this.#attempt && !this.#isOver) {
      try {
        const { stream, caller } = this.#attempt;
        const frame = await nextFrame(stream, FRAGMENT, MESSAGE, RESPONSE);
        if (frame.type === RESPONSE) return await this.#finish(this.#attempt, frame).then(() => DONE);
        const value = decode(response, await readMessage(stream, caller.connection.settings.maxMessageSize, frame));
        this.#args = resume?.(this.#args, value);
        this.call.failures = 0;
        caller.hasServed = true;
        return { done: false, value: value as T };
      } catch (error) {
        this.#recover(error, resume !== undefined);
        await this.#open(this.#args);
      }
    }
    if (this.call.error) throw this.call.error;
    return DONE;
  }

  async #sendRequests({ stream, caller }: Attempt): Promise<void> {
    const [{ call }, { requests, streamsResponses }] = [this, this.call.method.definition];
    if (!streamsResponses) call.limitWait(false);
    try {
      while (requests && this.#requests && (await stream.writable())) {
        const { done, value } = await (this.#nextRequest ??= this.#requests.next());
        if (done || stream.end) break;
        [this.#nextRequest, this.#hasTakenRequest] = [undefined, true];
        const message = encode(requests, value, "no");
        if (message.length > caller.peer.messageBytesMax) throw tooLarge(caller.peer.messageBytesMax, "no");
        putMessage(stream, message);
      }
      putFrame(stream, END, 0);
      if (!streamsResponses && !stream.isClosed) call.limitWait(true);
    } catch (error) {
      // The server must not take a part of the requests for all of them.
      const isOwn = error instanceof RpcError && (error.kind === "serialization" || error.kind === "messageTooLarge");
      call.abort(isOwn ? error : new RpcError("cancelled", "no", `the requests failed: ${messageOf(error)}`, error));
    }
  }

  readonly #fail = (error: unknown): never => {
    this.#end();
    throw this.call.explain(error);
  };

  /** Releases the stream and the source of the requests. A failure of the source no longer affects the call. */
  #end(error?: RpcError): void {
    const requests = this.#requests;
    this.#requests = undefined;
    this.call.end();
    this.#attempt?.close(error);
    (async () => requests?.return?.())().catch(() => {});
  }
}
