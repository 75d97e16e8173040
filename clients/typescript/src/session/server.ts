// The serving half of a connection on which both ends make calls.

import { EMPTY, Reader } from "../bytes.js";
import type { Codec } from "../codec/values.js";
import { CLASSES, messageOf, RpcError, Violation } from "../errors.js";
import { join, type Message } from "../message.js";
import { decode, encode, type Method } from "../method.js";
import { End, type Stream } from "../qmux/stream.js";
import { StreamType } from "../qmux/wire.js";
import type { Connection } from "./connection.js";
import { Credits, Report } from "./credit.js";
import {
  eachFrame,
  Failed,
  Feature,
  FrameKind,
  nextFrame,
  NO_FIELDS,
  PART_BYTES_MAX,
  putFrame,
  putHello,
  putMessage,
  readHello,
  readKind,
  readMessage,
  Refused,
  Status,
  StreamKind,
} from "./frames.js";
import { Invocation, iteratorOf } from "./handler.js";
import { ItemWriter } from "./items.js";

const enum TimeLeft {
  unlimited = 0,
}
const enum Max {
  calls = 4096,
}
const enum Interval {
  progress = 1000, // The shortest time between two reports that a handler reads, in milliseconds.
}
const AT_LIMIT = `the fixed limit of ${Max.calls} running handlers is reached`;
const NOT_ALLOWED = "`allow` must list the host of the wss:// URL that the client connects to: add it to the trait";

/** The parts of a connection that its serving half uses. */
export type ServedConnection = Pick<
  Connection,
  "mux" | "settings" | "check" | "update" | "isAllowed" | "hasFormerUser"
>;

export class Server {
  isDone = false; // Whether the peer makes no more calls, and has all responses.
  #control?: Stream;
  #credits?: Credits; // Set with the peer's hello.
  #responseBytesMax?: number; // Set by the peer's hello.
  #goAway?: number; // The milliseconds that the go-away frame announces, once it is due.
  #isRefusing = false;
  readonly #running = { unary: 0, streaming: 0 }; // The calls, until their handlers return or their replies leave.
  readonly #connection: ServedConnection;

  constructor(connection: ServedConnection) {
    this.#connection = connection;
  }

  get hasCalls(): boolean {
    return this.#running.unary + this.#running.streaming > 0;
  }

  /** Asks the peer to make no more calls. Does nothing if it was asked before. */
  goAway(timeLeft: number): void {
    if (this.#goAway !== undefined) return;
    this.#goAway = timeLeft;
    if (this.#control && this.#responseBytesMax !== undefined) putGoAway(this.#control, timeLeft);
  }

  /** Goes away, and refuses the calls that have not started. The peer learns that they never ran. */
  retire(): void {
    this.#isRefusing = true;
    this.goAway(TimeLeft.unlimited);
  }

  /** Serves a bidirectional stream that the peer has opened. */
  async accept(stream: Stream): Promise<void> {
    const kind = await readKind(stream);
    if (kind === StreamKind.control && !this.#control) return this.#serveControl(stream);
    if (this.#responseBytesMax === undefined) throw new Violation("it opened an unexpected stream");
    if (kind === StreamKind.lane) return this.#serveLane(stream);
    if (kind !== StreamKind.call && kind !== StreamKind.streaming)
      throw new Violation("it opened an unexpected stream");
    const call = new Invocation((await nextFrame(stream, FrameKind.request)).payload, (...reply) =>
      replyOn(stream, 0, ...reply),
    );
    if (call.creditField) this.#credits?.limit(stream, new Reader(call.creditField).uint(4));
    // A reset or a stop cancels any call. The regular end of the peer's direction cancels only a unary one.
    stream.onEnd = () => (stream.error || stream.end || kind === StreamKind.call) && call.abort();
    if (stream.hasEnded || stream.error || stream.end) stream.onEnd();
    try {
      const { maxMessageSize, pacer } = this.#connection.settings;
      const message = await readMessage(stream, maxMessageSize);
      // The handlers of other streams that have waited for the same turn may use it up.
      for (let pause = pacer.pause(); pause; pause = pacer.pause()) await pause;
      await this.#run(call, message, kind === StreamKind.streaming ? stream : undefined);
    } catch (error) {
      if (!(error instanceof RpcError) || error.kind !== "messageTooLarge") throw error;
      call.reply(Refused.size);
    } finally {
      call.abort();
    }
  }

  async #serveControl(control: Stream): Promise<void> {
    this.#control = control;
    const hello = await readHello(control);
    const { maxMessageSize } = this.#connection.settings;
    if (!hello) throw new Violation("its second hello has another version, or no credit");
    this.#responseBytesMax = hello.maxMessageSize;
    this.#credits = new Credits(this.#connection.mux, control);
    putHello(control, Max.calls, maxMessageSize, Feature.duplex | Feature.credit);
    if (this.#goAway !== undefined) putGoAway(control, this.#goAway);
    const onPing = ({ bytes }: Reader) => putFrame(control, FrameKind.pong, bytes.length).push(bytes);
    await eachFrame(control, { ...this.#credits.handlers, [FrameKind.ping]: onPing }, { replies: true });
    this.isDone = true;
    this.#connection.update();
    await closed(control);
  }

  async #serveLane(lane: Stream): Promise<void> {
    const calls = new Map<number, Invocation>();
    const onRequest = (payload: Reader) => {
      const call: Invocation = new Invocation(payload, (status, fields, message) => {
        calls.delete(call.id);
        if (message.length <= PART_BYTES_MAX) putResponse(lane, call.id, status, fields, message);
        else void this.#replyLarge(lane, call.id, (stream) => replyOn(stream, call.id, status, fields, message));
      });
      if (call.id >= Max.calls || calls.has(call.id)) throw new Violation("it used an invalid call id");
      calls.set(call.id, call);
      void this.#run(call, payload.take());
    };
    const onCancel = (payload: Reader) => calls.get(payload.uint(4))?.abort();
    try {
      await eachFrame(
        lane,
        { [FrameKind.request]: onRequest, [FrameKind.cancel]: onCancel },
        { isLane: true, replies: true, pacer: this.#connection.settings.pacer },
      );
      await closed(lane); // A peer that has finished its direction still gets its responses.
    } finally {
      calls.forEach((call) => call.abort());
    }
  }

  async #replyLarge(lane: Stream, id: number, reply: (stream: Stream) => void): Promise<void> {
    const stream = this.#connection.mux.open(StreamType.unidirectional);
    stream.write().uint(StreamKind.response, 1);
    putFrame(stream, FrameKind.lane, 8).uint(lane.id, 8);
    reply(stream);
    this.#running.unary++;
    while (stream.unsent > 0) await stream.changed();
    this.#running.unary--;
    if (stream.end === End.reset) putResponse(lane, id, Failed.cancelled, NO_FIELDS, EMPTY); // The peer has stopped it.
  }

  /** Runs the handler, and replies. `stream` is the stream of a streaming call. */
  async #run(call: Invocation, message: Message, stream?: Stream): Promise<void> {
    const { routes, maxMessageSize, onHandlerError } = this.#connection.settings;
    const shape = stream ? "streaming" : "unary";
    const route = routes?.get(call.methodId);
    if (this.#isRefusing || this.#connection.hasFormerUser) return call.reply(Refused.draining);
    if (call.isUnsupported || !route) return call.reply(route ? Refused.field : Refused.unknown);
    if (message.length > maxMessageSize) return call.reply(Refused.size);
    if (call.hasReplied || this.#running[shape] >= Max.calls) return call.reply(Refused.overloaded, AT_LIMIT);
    const { method } = route;
    const { name, args, requests, streamsResponses, error: errors, allow, noCancel = false } = method.definition;
    if (allow && !this.#connection.isAllowed(allow)) {
      queueMicrotask(() => onHandlerError(new RpcError("permissionDenied", "no", NOT_ALLOWED), name));
      return call.reply(Refused.denied, NOT_ALLOWED);
    }
    if (!(requests || streamsResponses) !== !stream) return call.reply(Refused.malformed, "wrong kind of call");
    let hasStarted = false;
    const respond = async (decoded: unknown) => {
      hasStarted = true;
      call.runsToEnd = noCancel;
      const result = await route.handle(decoded, call, this.#requests(method, stream));
      if (stream && streamsResponses) await this.#sendItems(call, method, stream, result);
      else call.reply(Status.ok, this.#encode(call, method.definition.response, result));
    };
    this.#running[shape]++;
    try {
      await respond(decode(args, message)).catch((error) => {
        if (!method.isError(error)) throw error;
        const errorClass = error.errorClass && CLASSES.indexOf(error.errorClass) + 1;
        call.reply(Status.application, this.#encode(call, errors, error.value), errorClass);
      });
    } catch (error) {
      if (hasStarted && (noCancel || !call.hasReplied)) queueMicrotask(() => onHandlerError(error, name));
      call.reply(hasStarted ? Failed.internal : Refused.malformed, hasStarted ? "" : messageOf(error));
    }
    this.#running[shape]--;
  }

  /** Encodes a message, and fails the call if it is too large for the peer. */
  #encode(call: Invocation, codec: Codec<unknown>, value: unknown): Message {
    const message = encode(codec, value, "yes", this.#responseBytesMax);
    if (message.length > (this.#responseBytesMax ?? 0)) call.abort(Failed.size);
    return message;
  }

  /** Returns the requests of a streaming call. Unlike a generator, they end regularly only if all have arrived. */
  #requests({ definition: { requests } }: Method, stream?: Stream): AsyncIterable<unknown> {
    let reportedAt = stream ? performance.now() : 0;
    const read = async (last: IteratorResult<unknown>): Promise<IteratorResult<unknown>> => {
      const pause = this.#connection.settings.pacer.pause();
      if (pause) await pause;
      try {
        const frame =
          !last.done &&
          requests &&
          stream &&
          (await nextFrame(stream, FrameKind.fragment, FrameKind.message, FrameKind.end));
        if (!frame || frame.type === FrameKind.end) return { done: true, value: undefined };
        const message = await readMessage(stream, this.#connection.settings.maxMessageSize, frame);
        if (performance.now() - reportedAt >= Interval.progress) {
          reportedAt = performance.now();
          this.#credits?.report(stream, Report.progress);
        }
        return { done: false, value: decode(requests, message) };
      } catch (error) {
        throw this.#connection.check(error);
      }
    };
    let turn = Promise.resolve<IteratorResult<unknown>>({ value: undefined });
    const iterator = { next: () => (turn = turn.then(read)), [Symbol.asyncIterator]: () => iterator };
    return iterator;
  }

  async #sendItems(call: Invocation, { definition }: Method, stream: Stream, items: unknown): Promise<void> {
    const iterator = iteratorOf(items);
    const writer = new ItemWriter(stream, this.#connection.settings.platform);
    const fields = call.takeFields();
    putFrame(stream, FrameKind.started, fields.length).push(fields);
    try {
      while (!stream.end) {
        const { done, value } = await iterator.next();
        if (done) return call.reply(Status.ok);
        const message = this.#encode(call, definition.response, value);
        if (call.hasReplied) break;
        const flushing = writer.put(message);
        if (flushing) await flushing;
      }
      // Nobody reads the remaining items of a `no_cancel` handler.
      while (call.runsToEnd && !(await iterator.next()).done) await this.#connection.settings.pacer.pause();
    } finally {
      await iterator.return?.();
    }
  }
}

/** Waits until the peer stops a stream, or the connection ends. */
async function closed(stream: Stream): Promise<void> {
  while (!stream.end) await stream.changed();
}

function putGoAway(control: Stream, timeLeft: number): void {
  putFrame(control, FrameKind.goAway, 4).uint(timeLeft, 4);
}

function putResponse(stream: Stream, id: number, status: number, fields: Uint8Array, message: Message): void {
  putFrame(stream, FrameKind.response, 5 + fields.length + message.length)
    .uint(id, 4)
    .uint(status, 1)
    .push(fields)
    .push(join(message));
}

function replyOn(stream: Stream, id: number, status: number, fields: Uint8Array, message: Message): void {
  putResponse(stream, id, status, fields, EMPTY);
  putMessage(stream, message);
  stream.finish();
  stream.close();
}
