// One connection: the hellos, its liveness, and how its two halves end.

import { EMPTY } from "../bytes.js";
import { RpcError, Violation } from "../errors.js";
import { type Health, Liveness } from "../lifecycle/liveness.js";
import { Mux, type MuxEvents } from "../qmux/mux.js";
import type { Stream } from "../qmux/stream.js";
import { Parameter, StreamType } from "../qmux/wire.js";
import { livenessSettings, type Settings } from "../settings.js";
import { Alarm, Patience } from "../timers.js";
import { Caller } from "./caller.js";
import { Credits } from "./credit.js";
import { eachFrame, Feature, FrameKind, putHello, readHello, StreamKind } from "./frames.js";
import { Server } from "./server.js";
import { closeDetail, lost, Socket, type SocketEvents, UNUSED } from "./socket.js";

const enum CloseCode {
  done = 0,
  violation = 1,
  version = 2,
  helloTimeout = 3,
  stalled = 4,
  drained = 5,
  distrusted = 6,
}
const CLOSE_REASONS: Record<number, string> = {
  [CloseCode.violation]: "it reports a violation of the protocol",
  [CloseCode.helloTimeout]: "the hello did not arrive in time",
  [CloseCode.stalled]: "this client stalled, or used too much memory",
  [CloseCode.distrusted]: "it no longer trusts this client's certificate",
};
export const NO_ANSWER = new RpcError("connection", "no", "the server did not respond in time");
const enum Max {
  callStreams = 256,
  responseStreams = 1024,
}

export class Connection implements MuxEvents, SocketEvents {
  readonly mux: Mux;
  caller?: Caller; // Set when the hellos are exchanged.
  helloSentAt?: number;
  #server?: Server;
  #liveness?: Liveness; // Set together with `caller`.
  #firstRoundTrip?: number;
  #reportedHealth: Health = "alive";
  readonly #socket: Socket;
  readonly #control: Stream;
  readonly #patience: Patience; // Limits the wait for the hello.
  readonly #alarm = new Alarm(() => this.#checkLiveness(performance.now()));
  #isAdopted = false;
  readonly #earlyStreams: Stream[] = []; // The server's streams that have arrived before the adoption.
  readonly #onChange: () => void;

  /**
   * `onChange` is called when the server first answers, the hellos are exchanged, the health changes, or the connection
   * drains or has ended.
   */
  constructor(
    readonly settings: Settings,
    readonly calls: { user?: string },
    readonly number: number, // Counts the client's attempts to connect, from 1.
    onChange: () => void,
  ) {
    this.#onChange = onChange;
    this.#socket = new Socket(settings, this);
    this.#patience = new Patience(settings.connectTimeout, () => {
      this.close(NO_ANSWER, CloseCode.helloTimeout);
    });
    this.mux = new Mux(this, {
      idleTimeout: Math.ceil(settings.idleTimeout ?? 0),
      bidirectionalStreams: settings.routes ? Max.callStreams : 0,
      unidirectionalStreams: Max.responseStreams,
    });
    this.#control = this.mux.open(StreamType.bidirectional);
    this.#greet().catch((error) => this.close(error, CloseCode.violation));
  }

  get health(): Health {
    return this.#liveness?.health ?? "alive";
  }

  /** Returns whether the server has one of the names in the `allow` of a method. */
  isAllowed(names: string[]): boolean {
    return names.some((name) => name.toLowerCase() === this.#socket.verifiedHost);
  }

  /** Whether the connection gets no more calls. */
  get isOver(): boolean {
    return this.mux.error !== undefined || this.caller?.isDraining === true;
  }

  /** Whether the connection has a user who is no longer the client's. Its pushes must not reach the next one. */
  get hasFormerUser(): boolean {
    const user = this.caller?.peer.login?.user;
    return !!user && user !== this.calls.user;
  }

  /** Whether a call may be a callback. A page cannot tell which handler makes a call, so any handler counts. */
  get mayCallBack(): boolean {
    return this.#server?.hasCalls === true;
  }

  /** Starts to serve. The server cannot call a connection before this, so it never has two for one client. */
  adopt(): void {
    this.#isAdopted = true;
    for (const stream of this.#earlyStreams.splice(0)) void this.#accept(stream);
  }

  /** Drains both directions, because another connection has taken over. */
  retire(): void {
    this.#server?.retire(); // A push that is on its way may have been sent to both connections.
    this.caller?.drain();
  }

  /** Completes the calls in flight of both directions, and then closes. */
  shutDown(timeLeft: number): void {
    if (!this.#isAdopted) this.close(UNUSED);
    else if (this.#server)
      this.#server.goAway(timeLeft); // Handlers can make calls until the peer has all responses.
    else this.caller?.drain();
  }

  close(error: RpcError, code = error instanceof Violation ? CloseCode.violation : CloseCode.done): void {
    if (this.mux.error) return;
    this.#patience.stop();
    this.#alarm.stop();
    this.#socket.close(this.mux.close(error, code));
    this.caller?.drain();
    this.#onChange();
  }

  /** Returns the error of a stream. Closes the connection if it is a violation of the protocol. */
  readonly check = (error: unknown): RpcError => {
    if (error instanceof Violation) this.close(error);
    return error as RpcError;
  };

  /** Reacts to a half that has started or finished draining. */
  update(): void {
    if (this.#server?.isDone) this.caller?.drain();
    if (this.caller?.isDraining && this.caller.active === 0) {
      if (this.#isAdopted && this.#server && !this.#server.isDone) this.#control.finish();
      else this.close(UNUSED);
    }
    this.#onChange();
  }

  async #greet(): Promise<void> {
    const { routes, maxMessageSize } = this.settings;
    this.#control.write().uint(StreamKind.control, 1);
    const features = Feature.schemas | Feature.rows | Feature.credit | Feature.marksForwarded;
    putHello(this.#control, 0, maxMessageSize, features | (routes ? Feature.duplex : 0));
    const hello = await readHello(this.#control);
    if (!hello)
      return this.close(new RpcError("protocol", "no", "no common version: update rpcnet"), CloseCode.version);
    const { error, peer } = this.mux;
    if (error || !peer) return;
    this.#patience.stop();
    this.#liveness = new Liveness(livenessSettings(this.settings, peer[Parameter.idleTimeout]), performance.now());
    if (this.#firstRoundTrip !== undefined) this.#liveness.measured(this.#firstRoundTrip);
    if (routes && hello.features & Feature.duplex) this.#server = new Server(this);
    const credits = new Credits(this.mux, this.#control);
    this.caller = new Caller(this, hello, peer[Parameter.bidirectionalStreams], credits);
    const { drain } = this.caller;
    const reading = eachFrame(this.#control, {
      ...credits.handlers,
      [FrameKind.goAway]: drain,
      [FrameKind.leave]: () => {
        for (const stream of this.mux.streams) stream.onAlternative?.();
      },
    });
    void reading.catch(this.check).then(drain);
    this.#onChange();
  }

  async #accept(stream: Stream): Promise<void> {
    const half = stream.isUnidirectional ? this.caller : this.#server;
    if (half) await half.accept(stream).catch(this.check);
    else this.check(new Violation("it opened an unexpected stream"));
    stream.close();
  }

  get #isInUse(): boolean {
    return Boolean(this.caller?.active);
  }

  /** Sends a probe if one is due, and reports a change of the health. Each received record also calls this. */
  #checkLiveness(now: number): void {
    const liveness = this.#liveness;
    if (!liveness || this.mux.error) return;
    if (liveness.check(now, this.#isInUse)) this.mux.ping();
    if (liveness.health === "expired") {
      return this.close(lost(`no answer to pings, and no data for ${liveness.settings.timeout} ms`));
    }
    this.#alarm.ringBy(liveness.nextCheckAt(this.#isInUse));
    if (liveness.health === this.#reportedHealth) return;
    this.#reportedHealth = liveness.health;
    this.#onChange();
  }

  nextRecord(mayOverwrite?: boolean): Uint8Array {
    if (this.mux.error) return EMPTY;
    const now = performance.now();
    this.helloSentAt ??= now;
    const record = this.mux.nextRecord(now, mayOverwrite);
    if (record.length > 0 && this.#liveness) {
      this.#liveness.sent(now);
      this.#alarm.ringBy(this.#liveness.nextCheckAt(this.#isInUse));
    }
    return record;
  }

  onRecord(record: Uint8Array): void {
    const now = performance.now();
    const wasAnswered = this.mux.peer;
    this.#liveness?.heard(now);
    try {
      this.mux.receive(record, now);
    } catch (error) {
      this.close(error as RpcError, CloseCode.violation);
    }
    if (!wasAnswered && this.mux.peer && !this.mux.error) this.#onChange();
    this.#checkLiveness(now);
  }

  onWork(): void {
    this.#socket.flushSoon();
  }

  onStream(stream: Stream): void {
    if (this.#isAdopted) void this.#accept(stream);
    else this.#earlyStreams.push(stream);
  }

  onStreamData(now: number): void {
    this.#liveness?.used(now);
  }

  onRoundTrip(duration: number): void {
    this.#firstRoundTrip ??= duration;
    this.#liveness?.measured(duration);
  }

  onClose(code: number, isApplication: boolean, reason: string): void {
    const detail = closeDetail(code, reason);
    if (!isApplication) return this.close(lost(`the server closed it with the QUIC ${detail}`));
    if (code === CloseCode.drained) return this.close(new RpcError("draining", "no", "the server shut down"));
    const meaning = CLOSE_REASONS[code];
    this.close(lost(`the server closed it with the ${detail}${meaning ? `: ${meaning}` : ""}`));
  }
}
