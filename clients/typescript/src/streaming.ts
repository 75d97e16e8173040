// Outgoing streaming calls.

import type { Connector } from "./connector.js";
import { cancelled, RpcError, withExecuted } from "./errors.js";
import { intercept } from "./interceptors.js";
import { Backoff, jitter } from "./lifecycle/backoff.js";
import { resumesAfter, RESUMPTION_PAUSE_MAX, RESUMPTION_PAUSE_MIN } from "./lifecycle/retries.js";
import { join, type Message, OVERSIZED } from "./message.js";
import { decode } from "./method.js";
import { repeat, type Steps } from "./repeat.js";
import { Requests } from "./requests.js";
import { type Attempt, Call } from "./session/call.js";
import { Report } from "./session/credit.js";
import { closeAfter, type Exchange, readLast } from "./session/exchange.js";
import {
  type Fields,
  FrameKind,
  nextFrame,
  putFrame,
  readFields,
  readMessage,
  type Response,
} from "./session/frames.js";
import { handled } from "./source.js";

/**
 * The items that a method returns. The call starts at once, so call `return` if you do not read the stream. The
 * iteration ends without an error only if the stream is complete, or after `return`.
 *
 * A loop over the items may compute without awaiting. After 10 ms, the next item waits for a turn of the event loop, so
 * that timers and pings run. A handler's loop over requests, and a burst of calls from the server, pause in the same
 * way.
 *
 * A resumable stream that has started keeps trying to resume during an outage, and while a director has no worker. Each
 * resumption calls the `metadata` function again.
 */
export interface ResponseStream<T> extends AsyncIterableIterator<T> {
  /** Resolves when the handler has returned its stream. Iterating reports the same errors. */
  readonly started: Promise<unknown>;
  /** The number of times that a resumable stream was continued after its start. */
  readonly resumptions: number;
  /** Cancels the call, and ends the iteration without an error. Leaving a `for await` loop calls this. */
  return(): Promise<IteratorResult<T>>;
}

/** The server's first answer to an attempt: the response, or the start of a stream. */
type Reply = { response: Response } | { exchange: Exchange; fields: Fields };

const DONE = { done: true, value: undefined } as const;
const ITEM_OR_PROBE = [FrameKind.fragment, FrameKind.message, FrameKind.response, FrameKind.probe];
const RETURNED = cancelled();
const MOVED = new RpcError("draining", "no", "the stream moves to a new connection");

/** A call that starts at once, and reads items only when the caller asks for them. @internal */
export class StreamingCall<T> implements ResponseStream<T> {
  readonly started: Promise<unknown>; // Resolves to the value of a method that returns no stream.
  resumptions = 0;
  readonly #connector: Connector;
  readonly #backoff = new Backoff(RESUMPTION_PAUSE_MIN, RESUMPTION_PAUSE_MAX);
  readonly #origin = new Error(); // The caller's stack, which is gone when the call fails.
  #call: Call; // Each resumption is a new call.
  #startedAt = performance.now();
  #isReturned = false;
  #args: unknown; // The arguments for the next resumption.
  #requests?: Requests;
  #exchange?: Exchange; // Set while items can be read.
  #turn: Promise<unknown>; // The start, or the last call of `next`. The next one waits, and shares its error.

  constructor(call: Call, connector: Connector, args: unknown, requests: unknown) {
    this.#call = call;
    this.#connector = connector;
    this.started = handled(this.#start(args, requests).catch(this.#fail)); // The caller may only iterate.
    this.#turn = this.started;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  // As arrow functions, `next` and `return` also reach the private fields when they are called on a `Proxy`.
  readonly next = (): Promise<IteratorResult<T>> => {
    const reading = this.#turn.then(() => this.#next().catch(this.#fail));
    const next = reading.catch((error) => {
      if (this.#call.error === RETURNED) return DONE;
      throw error;
    });
    this.#turn = handled(next);
    return next;
  };

  readonly return = async (): Promise<IteratorResult<T>> => {
    this.#isReturned = true;
    this.#call.abort(RETURNED);
    return DONE;
  };

  async #start(args: unknown, requests: unknown): Promise<unknown> {
    const { definition } = this.#call.method;
    if (definition.requests) this.#requests = new Requests(definition.requests, requests);
    const message = this.#connector.encode(this.#call.method, args);
    // The caller may change its own object.
    if (definition.resume && message !== OVERSIZED) this.#args = decode(definition.args, join(message));
    const value = await this.#open(args, message);
    if (!definition.streamsResponses) this.#end();
    return value;
  }

  /** Makes attempts until the stream of responses starts, or the call ends. */
  #open(args: unknown, message: Message): Promise<unknown> {
    const call = this.#call;
    const steps: Steps<Reply, unknown> = {
      send: (attempt) => this.#send(attempt, message),
      accept: (reply) =>
        "response" in reply ? this.#finish(reply.response) : this.#begin(reply.exchange, reply.fields),
      isRepeatable: () => !this.#requests?.hasStarted,
    };
    return intercept(call, args, () => repeat(call, this.#connector, steps), steps.isRepeatable);
  }

  async #send(attempt: Attempt, message: Message): Promise<Reply> {
    const { call, caller } = attempt;
    const { requests, streamsResponses } = call.method.definition;
    if (!requests && !streamsResponses) return { response: await caller.unaryOnStream(attempt, message) };
    const exchange = await caller.open(attempt, message);
    void this.#upload(call, exchange);
    try {
      const frame = await nextFrame(
        exchange.stream,
        FrameKind.response,
        streamsResponses ? FrameKind.started : FrameKind.response,
      );
      if (frame.type === FrameKind.started) return { exchange, fields: readFields(frame.payload) };
      return { response: await readLast(exchange, frame) };
    } catch (error) {
      if (requests && !streamsResponses) call.limitWait(); // For the wait for the next connection.
      throw closeAfter(error, exchange);
    }
  }

  /** Sends the rest of the caller's direction. The client's timeout counts from the last progress. */
  async #upload(call: Call, exchange: Exchange): Promise<void> {
    const { stream } = exchange;
    if (!call.method.definition.streamsResponses) call.unlimitWait();
    await this.#requests?.send(call, exchange);
    putFrame(stream, FrameKind.end, 0);
    while (!stream.isClosed && this.#exchange !== exchange) {
      call.limitWait();
      // The server reports that the handler still reads the requests that have arrived.
      if (stream.unsent === 0 && !this.#requests) return;
      await stream.changed();
    }
  }

  /** Handles the start of the stream of responses. */
  #begin(exchange: Exchange, fields: Fields): void {
    const call = this.#call;
    this.#exchange = exchange;
    call.attempts.noteExecuted("yes");
    call.interrupt = (error) => this.#end(withExecuted(error, "maybe"));
    if (call.error) call.interrupt(call.error);
    call.receive(fields);
    call.unlimitWait();
    if (!call.method.definition.resume) return;
    call.noteStart(fields);
    call.onAlternative = exchange.stream.onAlternative = () => {
      if (exchange.caller.isDraining && !exchange.stream.hasEnded && !this.#connector.isClosed) exchange.close(MOVED);
    };
    // The connection may have been replaced while the stream was starting.
    if (this.#connector.caller) call.onAlternative(this.#connector.caller);
  }

  /** Returns the value of a response, or throws its error. A stream of responses ends here. */
  #finish(response: Response): unknown {
    const { definition } = this.#call.method;
    const message = this.#call.check(response);
    if (!definition.streamsResponses) return decode(definition.response, message);
    this.#end();
  }

  async #next(): Promise<IteratorResult<T>> {
    const pause = this.#exchange?.caller.connection.settings.pacer.pause();
    if (pause) await pause;
    while (this.#exchange) {
      const exchange = this.#exchange;
      try {
        return await this.#read(exchange);
      } catch (error) {
        await this.#resume(closeAfter(error, exchange));
      }
    }
    if (this.#call.error) throw this.#call.error;
    return DONE;
  }

  async #read(exchange: Exchange): Promise<IteratorResult<T>> {
    const { stream, caller } = exchange;
    const { response, resume } = this.#call.method.definition;
    let frame = await nextFrame(stream, ...ITEM_OR_PROBE);
    while (frame.type === FrameKind.probe) {
      caller.credits.report(stream, Report.awaited);
      frame = await nextFrame(stream, ...ITEM_OR_PROBE);
    }
    if (frame.type === FrameKind.response) {
      this.#finish(await readLast(exchange, frame));
      return DONE;
    }
    const message = await readMessage(stream, caller.connection.settings.maxMessageSize, frame);
    const value = decode(response, message, exchange.lists);
    this.#args = resume?.(this.#args, value);
    this.#backoff.reset();
    return { done: false, value: value as T };
  }

  /** Makes new calls until one starts or completes the stream. Throws an error that ends the stream. */
  async #resume(error: unknown): Promise<void> {
    this.#exchange = undefined;
    if (this.#backoff.isOutlastedBy(performance.now() - this.#startedAt)) this.#backoff.reset();
    while (this.#resumesAfter(error)) {
      const previous = this.#call;
      previous.end(error);
      this.#call = new Call(previous.calls, previous.method, previous.options, previous);
      if (this.#isReturned) this.#call.abort(RETURNED);
      try {
        await this.#pause(this.#backoff.next() * jitter());
        await this.#open(this.#args, this.#connector.encode(previous.method, this.#args));
        this.#startedAt = performance.now();
        if (this.#exchange) this.resumptions++;
        return;
      } catch (failure) {
        error = failure;
      }
    }
    throw error === MOVED ? (this.#call.error ?? error) : error;
  }

  #resumesAfter(error: unknown): boolean {
    const call = this.#call;
    if (!call.method.definition.resume || this.#connector.isClosed || !(error instanceof RpcError)) return false;
    if (!call.error) return resumesAfter(error);
    const hasNotStartedInTime = call.error.kind === "deadlineExceeded" && call.expiry < call.deadline;
    return hasNotStartedInTime;
  }

  async #pause(duration: number): Promise<void> {
    if (duration === 0) return;
    this.#call.unlimitWait();
    await this.#call.wait(this.#call.calls.paused, duration);
    this.#call.limitWait();
  }

  readonly #fail = (error: unknown): never => {
    this.#call.end(error);
    this.#end();
    throw this.#call.explain(error, this.#origin);
  };

  /** Ends the call, and releases its stream and the source of its requests. */
  #end(error?: RpcError): void {
    this.#call.end();
    this.#exchange?.close(error);
    this.#exchange = undefined;
    this.#requests?.release();
  }
}
