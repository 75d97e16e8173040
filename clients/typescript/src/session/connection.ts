// One connection: its WebSocket, the hellos, keep-alive, and how its two halves end.

import { messageOf, RpcError, Violation } from "../errors.js";
import { BIDIRECTIONAL, IDLE_TIMEOUT, Mux, type MuxEvents } from "../qmux/mux.js";
import type { Stream } from "../qmux/stream.js";
import { Caller } from "./caller.js";
import { eachFrame, GO_AWAY, putHello, readHello, StreamKind } from "./frames.js";
import type { Route } from "./handler.js";
import { Server } from "./server.js";

export const SUBPROTOCOL = "qmux-02.rpcnet-1";
const CloseCode = { done: 0, violation: 1, version: 2, helloTimeout: 3, drained: 5 };
const BUFFERED_BYTES_MAX = 256 * 1024; // Further data waits in its stream, where small calls can overtake it.
const [CALL_STREAMS_MAX, RESPONSE_STREAMS_MAX] = [256, 1024];
const lost = (why: string) => new RpcError("connection", "maybe", `connection lost: ${why}`);

/** What differs between browsers and Node. `defer` runs a task after all pending promise callbacks. */
export type Platform = { open(): WebSocket; defer(task: () => void): void };

type Limit = "connectTimeout" | "silenceTimeout" | "idleTimeout" | "maxMessageSize";

export interface Settings extends Record<Limit, number> {
  platform: Platform;
  routes?: Map<bigint, Route>;
  onHandlerError(error: unknown, method: string): void;
}

export class Connection implements MuxEvents {
  readonly mux: Mux;
  caller?: Caller; // Set when the hellos are exchanged.
  #server?: Server;
  readonly #socket: WebSocket;
  readonly #control: Stream;
  readonly #greeted: Promise<void>;
  #timer: ReturnType<typeof setTimeout>; // For the hello, then for keep-alive.
  #silence?: number; // The time for which pings have been unanswered, if there are any.
  #hasHeard = false; // Whether a record has arrived since the last tick.
  #isFlushDue = false;

  /** `onChange` is called when the connection is ready, starts to drain, is silent, or has ended. */
  constructor(
    readonly settings: Settings,
    readonly onChange: () => void,
  ) {
    const socket = (this.#socket = settings.platform.open());
    socket.binaryType = "arraybuffer";
    socket.onopen = this.#flush;
    socket.onmessage = ({ data }) => this.#receive(data);
    socket.onclose = socket.onerror = (event) => this.close(this.#explain((event as ErrorEvent).error));
    const late = () => this.close(lost("the server did not respond in time"), CloseCode.helloTimeout);
    this.#timer = setTimeout(late, settings.connectTimeout);
    this.mux = new Mux(this, [settings.routes ? CALL_STREAMS_MAX : 0, RESPONSE_STREAMS_MAX]);
    this.#control = this.mux.open(BIDIRECTIONAL);
    this.#greeted = this.#greet().catch((error) => this.close(error, CloseCode.violation));
  }

  get isSilent(): boolean {
    return (this.#silence ?? 0) >= this.settings.silenceTimeout;
  }

  /** Completes the calls in flight of both directions, and then closes. */
  shutDown(timeLeft: number): void {
    if (!this.caller) this.close(lost("the client was closed"));
    else if (!this.#server) this.caller.drain();
    else this.#server.goAway(timeLeft); // Handlers can still make calls until the peer has all its responses.
  }

  close(error: RpcError, code = CloseCode.done): void {
    if (this.mux.error) return;
    clearTimeout(this.#timer);
    const record = this.mux.close(error, code);
    if (this.#socket.readyState === this.#socket.OPEN) this.#socket.send(record as Uint8Array<ArrayBuffer>);
    this.#socket.close();
    this.caller?.drain();
    this.onChange();
  }

  /** Returns the error of a stream. Closes the connection if it is a violation of the protocol. */
  readonly check = (error: unknown): RpcError => {
    if (error instanceof Violation) this.close(error, CloseCode.violation);
    return error as RpcError;
  };

  /** Reacts to a half that has started or finished draining. */
  update(): void {
    if (this.#server?.isDone) this.caller?.drain();
    if (this.caller?.isDraining && this.caller.active === 0) {
      if (this.#server && !this.#server.isDone) this.#control.finish();
      else this.close(lost("the connection was closed"));
    }
    this.onChange();
  }

  async #greet(): Promise<void> {
    const [control, { routes, maxMessageSize }] = [this.#control, this.settings];
    control.write().uint(StreamKind.control, 1);
    putHello(control, { callsMax: 0, messageBytesMax: maxMessageSize, isDuplex: routes !== undefined });
    const hello = await readHello(control);
    if (!hello) this.close(new RpcError("protocol", "no", "no common version: update rpcnet"), CloseCode.version);
    if (!hello || this.mux.error) return;
    if (routes && hello.isDuplex) this.#server = new Server(this);
    const { drain } = (this.caller = new Caller(this, hello));
    clearTimeout(this.#timer);
    this.#keepAlive(this.caller);
    const reading = eachFrame(control, { [GO_AWAY]: drain });
    void reading.catch(this.check).then(drain);
    this.onChange();
  }

  /** Pings the peer, at each tick while calls wait. Counts ticks, because time also passes while a page is frozen. */
  #keepAlive(caller: Caller): void {
    const { silenceTimeout, idleTimeout } = this.settings;
    const interval = Math.min(idleTimeout, this.mux.peer[IDLE_TIMEOUT] || Infinity) / 4;
    const tick = Math.max(10, Math.min(500, silenceTimeout / 4, interval / 2));
    let pingedAt = performance.now();
    this.#timer = setInterval(() => {
      if (this.#silence !== undefined) this.#silence += tick;
      if ((this.#silence ?? 0) >= idleTimeout) return this.close(lost(`no answer to pings for ${idleTimeout} ms`));
      if ((caller.active > 0 && !this.#hasHeard) || performance.now() - pingedAt >= interval) {
        [this.#silence, pingedAt] = [this.#silence ?? 0, performance.now()];
        this.mux.ping();
      }
      this.#hasHeard = false;
      if (!this.isSilent) return;
      if (caller.isDraining) this.onChange();
      else caller.drain();
    }, tick);
  }

  async onStream(stream: Stream): Promise<void> {
    if (!this.caller) await this.#greeted; // The server's streams can arrive together with its hello.
    const half = stream.id % 4 === 3 ? this.caller : this.#server;
    if (half) await half.accept(stream).catch(this.check);
    else this.check(new Violation("it opened a stream without an agreement on calls in both directions"));
    stream.close();
  }

  onClose(code: number, isApplication: boolean): void {
    const message = `the server closed the connection with the ${isApplication ? "" : "QUIC "}code ${code}`;
    const kind = isApplication && code === CloseCode.violation ? "protocol" : "connection";
    if (isApplication && code === CloseCode.drained) this.close(new RpcError("draining", "no", "the server shut down"));
    else this.close(new RpcError(kind, "maybe", message));
  }

  onWork(): void {
    if (!this.#isFlushDue) this.settings.platform.defer(this.#flush);
    this.#isFlushDue = true;
  }

  readonly #flush = (): void => {
    const socket = this.#socket;
    this.#isFlushDue = false;
    while (!this.mux.error && socket.readyState === socket.OPEN) {
      this.#isFlushDue = socket.bufferedAmount > BUFFERED_BYTES_MAX;
      if (this.#isFlushDue) return void setTimeout(this.#flush, 1); // No event reports that the buffer has drained.
      const record = this.mux.nextRecord();
      if (record.length === 0) return;
      socket.send(record as Uint8Array<ArrayBuffer>);
    }
  };

  #receive(data: unknown): void {
    this.#silence = undefined;
    this.#hasHeard = true;
    try {
      if (!(data instanceof ArrayBuffer)) throw new Violation("it sent text");
      this.mux.receive(new Uint8Array(data));
    } catch (error) {
      this.close(error as RpcError, CloseCode.violation);
    }
  }

  /** Explains the failure of the socket. Only Node reports a `cause`. */
  #explain(cause?: { code?: unknown }): RpcError {
    const [detail, code] = [cause ? messageOf(cause) : "the WebSocket was closed", String(cause?.code)];
    if (code.startsWith("WS_ERR")) return new Violation(detail);
    if (this.caller) return lost(detail);
    if (/CERT|SSL|TLS|SIGNATURE/.test(code)) return new RpcError("tls", "no", `${detail}: check the option ca`, cause);
    return new RpcError("connection", "no", `${detail}: check the URL, certificate and allowed origins`, cause);
  }
}
