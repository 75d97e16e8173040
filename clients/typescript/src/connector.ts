// Keeps a connection for a client. It drives the state machine of lifecycle/states.ts with sockets and timers.

import { RpcError, withExecuted } from "./errors.js";
import type { Message } from "./message.js";
import { encode, type Method } from "./method.js";
import type { Call, Calls, Waiters } from "./session/call.js";
import type { Caller } from "./session/caller.js";
import { Connection, NO_ANSWER } from "./session/connection.js";
import { NOBODY } from "./session/frames.js";
import { UNUSED } from "./session/socket.js";
import type { Settings } from "./settings.js";
import { backgroundTimer, Patience, type Timer } from "./timers.js";
// These come last, which keeps them beside this file in a bundle, where they compress better.
import { jitter } from "./lifecycle/backoff.js";
import { actionOfNewCall, Lifecycle, type Pause, type State } from "./lifecycle/states.js";

const CLOSED = new RpcError("connection", "no", "the client was closed");
const GONE_AWAY = new RpcError("draining", "no", "the server has asked for a new connection");
const SILENT = new RpcError("connection", "maybe", "the server is silent: no answer to pings");
const REFUSED = new RpcError("unauthenticated", "no", "the server does not accept the login");
export const USER_CHANGED = new RpcError("unauthenticated", "no", "the login has ended, or the user has changed");

const enum Limit {
  tryTime = 1000, // With the time for an answer, the longest wait of a call while the server is down.
  overlap = 500, // The time after which an attempt without an answer is joined by another one.
  overlapMin = 50, // The longest pause of `reconnectBackoff` lowers that time, down to this one.
  attempts = 4, // At the same time.
  contestTime = 5000, // The server waits 10 s for the hello of the serving half.
}

/** Limits the duration of a handshake, because an attempt that a retransmission has completed includes the outage. */
const enum HandshakeMax {
  work = 100,
  roundTrips = 4,
}

/** How much a client needs a connection, apart from its waiting calls. `urgent` shortens the pauses. */
export const enum Demand {
  none,
  background,
  urgent,
}

export interface ConnectorEvents {
  demand(): Demand;
  /** The state has changed, or an attempt has failed. */
  onState(state: State, error?: RpcError): void;
  /** The last connection of a closed client has ended. */
  onClosed(): void;
}

export class Connector {
  /** The number of attempts to connect that have started. */
  started = 0;
  readonly #settings: Settings;
  readonly #calls: Calls;
  readonly #events: ConnectorEvents;
  #lifecycle: Lifecycle;
  readonly #waiters: Waiters = new Set(); // The calls that wait for a connection.
  readonly #connections = new Set<Connection>(); // All that have not ended.
  readonly #attempts = new Map<Connection, number>(); // The start times of those without a hello, oldest first.
  #current?: Connection; // The one that is ready or silent.
  #challenger?: { connection: Connection; patience: Patience }; // It replaces the current one unless that answers.
  #latestFailed = 0; // The highest number of an attempt that has failed.
  #attemptDuration = 0; // Of the last successful attempt, including a slow function for the URL or the headers.
  #handshake = 0; // The part of it that `HandshakeMax` permits.
  #fastestAttempt?: number; // Unlike an outage, a slow hook is a part of each attempt.
  #pause?: Pause & { since: number; factor: number };
  #pauseTimer?: Timer;
  #error?: RpcError; // Why there is no connection.

  constructor(settings: Settings, calls: Calls, events: ConnectorEvents) {
    this.#calls = calls;
    this.#settings = settings;
    this.#events = events;
    this.#lifecycle = new Lifecycle(settings, performance.now());
  }

  /** Makes an attempt if one is due. The times of the first outage count from the first attempt. */
  start(): void {
    if (this.started === 0) this.#lifecycle = new Lifecycle(this.#settings, performance.now());
    this.#schedule();
  }

  /** Replaces the connection and the attempts in progress, because the user may have changed. */
  reconnect(): void {
    this.#calls.assign(NOBODY);
    this.#calls.user = undefined;
    this.#cancelAttempts();
    if (this.#current) this.renew(this.#current);
    this.start();
  }

  /** Drains a connection, so that another one replaces it. Does nothing if it is no longer in use. */
  renew(connection: Connection): void {
    if (connection !== this.#current || this.isClosed) return;
    this.#cancelAttempts();
    this.#current = undefined;
    this.#lifecycle.lost(performance.now());
    connection.retire();
    this.#report(undefined);
  }

  get isClosed(): boolean {
    return this.#lifecycle.state === "closed";
  }

  /** Returns the connection for new calls. After `close`, only one on which handlers still run accepts them. */
  get caller(): Caller | undefined {
    const current = this.#current;
    return current?.health === "alive" && !current.isOver ? current.caller : undefined;
  }

  /** Encodes the arguments of a call. Without a connection, the server's limit is unknown, so they are encoded whole. */
  encode({ definition }: Method, args: unknown): Message {
    return encode(definition.args, args, "no", this.caller?.peer.maxMessageSize);
  }

  /** Waits for a connection that accepts calls. */
  async waitForCaller(call: Call): Promise<Caller> {
    const earlierAttempts = this.started; // These may fail although the server is back.
    let patience: Patience | undefined;
    try {
      while (!this.caller) {
        const action = actionOfNewCall(this.#lifecycle.state, this.#settings.waitForReady);
        if (action === "fail") throw CLOSED;
        if (action === "try") {
          if (this.#latestFailed > earlierAttempts) throw this.unreachable();
          const tryTime = Limit.tryTime + this.#answerTime(this.#attemptDuration);
          patience ??= new Patience(tryTime, () => call.interrupt?.(this.unreachable()));
        }
        const woken = call.wait(this.#waiters);
        if (this.#waiters.size === 1) this.start();
        await woken;
      }
      return this.caller;
    } finally {
      patience?.stop();
    }
  }

  /** Returns the error for a call that has found no connection. */
  unreachable(): RpcError {
    return withExecuted(this.#error ?? NO_ANSWER, "no", `cannot connect to ${this.#settings.server}: `);
  }

  /** Makes no more attempts, and closes each connection after its calls. The server is told the time that is left. */
  close(timeLeft: number): void {
    this.#lifecycle.close();
    this.#cancelAttempts();
    this.#waiters.forEach((wake) => wake(CLOSED));
    this.#connections.forEach((connection) => connection.shutDown(timeLeft));
    if (this.#connections.size === 0) this.#events.onClosed();
  }

  /** Fails the calls that outlast `close`. */
  cut(): void {
    this.#connections.forEach((connection) => connection.close(withExecuted(CLOSED, "maybe")));
  }

  /** Returns the time in which an attempt should have an answer, given the duration of an earlier one. */
  #answerTime(duration: number): number {
    return 2 * duration + this.#settings.platform.openDelayMax;
  }

  /** Returns the time after which an attempt without an answer is joined by another one. */
  get #overlapTime(): number {
    const wanted = Math.min(Limit.overlap, this.#settings.backoffMax);
    const twoAttempts = Math.min(2 * (this.#fastestAttempt ?? 0), this.#hookTimeMax);
    return Math.max(wanted, Limit.overlapMin, this.#answerTime(this.#handshake), twoAttempts);
  }

  /** Returns how long a hook may delay attempts. It may hang, and a balancer may send those to another replica. */
  get #hookTimeMax(): number {
    return this.#settings.connectTimeout / 2;
  }

  /** Starts the next attempt when it is due. */
  #schedule(): void {
    clearTimeout(this.#pauseTimer);
    if (!this.#lifecycle.needsConnection || this.#challenger) return;
    const demand = this.#waiters.size > 0 ? Demand.urgent : this.#events.demand();
    if (demand === Demand.none) return;
    const isFirst = this.started === 1 && !this.#settings.waitForReady;
    if (isFirst && this.#attempts.size > 0) return; // Nothing shows yet how long a handshake should take.
    const now = performance.now();
    this.#pause ??= { ...this.#lifecycle.nextPause(now), since: now, factor: jitter() };
    let pause = this.#pause.factor * (demand === Demand.urgent ? this.#pause.wanted : this.#pause.idle);
    if (this.#attempts.size > 0) pause = Math.max(pause, this.#overlapTime);
    // Another attempt would run the server's authentication hook again.
    if ([...this.#attempts.keys()].some((attempt) => attempt.mux.peer)) pause = Math.max(pause, this.#hookTimeMax);
    const left = this.#pause.since + pause - now;
    if (left > 0) this.#pauseTimer = backgroundTimer(() => this.#schedule(), Math.ceil(left));
    else this.#attempt(now);
  }

  #attempt(now: number): void {
    this.#pause = undefined;
    this.started++;
    // The oldest attempt stays, because the link may have become slow.
    if (this.#attempts.size === Limit.attempts) this.#discard([...this.#attempts.keys()][1]);
    const connection = new Connection(this.#settings, this.#calls, this.started, () => this.#update(connection));
    this.#connections.add(connection);
    this.#attempts.set(connection, now);
    this.#schedule();
  }

  #discard(connection: Connection): void {
    this.#attempts.delete(connection);
    connection.close(UNUSED);
  }

  #cancelAttempts(): void {
    clearTimeout(this.#pauseTimer);
    this.#pause = undefined;
    for (const connection of this.#attempts.keys()) this.#discard(connection);
    this.#takeChallenger()?.close(UNUSED);
  }

  #takeChallenger(): Connection | undefined {
    const challenger = this.#challenger;
    this.#challenger = undefined;
    challenger?.patience.stop();
    return challenger?.connection;
  }

  /** Reacts to a change of a connection, according to its role. */
  #update(connection: Connection): void {
    const { error } = connection.mux;
    const startedAt = this.#attempts.get(connection);
    if (error) this.#connections.delete(connection);
    if (this.isClosed) {
      if (this.#connections.size === 0) this.#events.onClosed();
    } else if (startedAt !== undefined && !error && !connection.caller) {
      this.#onAnswered();
    } else if (startedAt !== undefined) {
      this.#attempts.delete(connection);
      if (error) this.#onFailed(connection, error);
      else this.#onGreeted(connection, startedAt);
    } else if (connection === this.#current) {
      this.#onCurrentChanged(connection);
    } else if (connection === this.#challenger?.connection) {
      if (connection.isOver) this.#takeChallenger();
      this.#schedule();
    } else if (connection.health === "overdue") {
      this.#offerAlternative();
    }
  }

  #onFailed(connection: Connection, error: RpcError): void {
    const now = performance.now();
    const isRefusal = (error.kind === "connection" || error.kind === "draining") && error !== NO_ANSWER;
    if (isRefusal) this.#lifecycle.refused(now);
    else this.#lifecycle.failed(now);
    this.#latestFailed = Math.max(this.#latestFailed, connection.number);
    if (this.#calls.hasLogin) this.#calls.assign(NOBODY); // Somebody else may log in during an outage.
    if (this.#pause && this.#attempts.size === 0) this.#pause.since = now;
    this.#report(error);
  }

  #onAnswered(): void {
    for (const attempt of this.#attempts.keys()) if (!attempt.mux.peer) this.#discard(attempt);
  }

  #onGreeted(connection: Connection, startedAt: number): void {
    const now = performance.now();
    const roundTrip = now - (connection.helloSentAt ?? startedAt);
    this.#attemptDuration = now - startedAt;
    this.#fastestAttempt = Math.min(this.#attemptDuration, this.#fastestAttempt ?? Infinity);
    this.#handshake = Math.min(this.#attemptDuration, HandshakeMax.work + HandshakeMax.roundTrips * roundTrip);
    this.#cancelAttempts();
    if (!this.#current) return this.#adopt(connection);
    this.#current.mux.ping();
    const patience = new Patience(Math.min(this.#handshake, Limit.contestTime), () => this.#adopt(connection));
    this.#challenger = { connection, patience };
  }

  #adopt(connection: Connection): void {
    const replaced = this.#current;
    const login = connection.caller?.peer.login;
    this.#takeChallenger();
    this.#current = connection;
    this.#lifecycle.connected(performance.now(), login?.isRefused);
    if (login) this.#calls.hasLogin = true;
    this.#setUser(login?.user || undefined);
    replaced?.retire();
    this.#onReady();
    connection.adopt();
  }

  /** Makes `user` the owner of new and undecided calls. Closes the connections of other users. */
  #setUser(user: string | undefined): void {
    this.#calls.user = user;
    if (user) this.#calls.assign(user);
    for (const connection of this.#connections) {
      if (connection.hasFormerUser) connection.close(withExecuted(USER_CHANGED, "maybe"));
    }
  }

  #onReady(): void {
    this.#cancelAttempts();
    this.#report(this.#lifecycle.state === "unauthenticated" ? REFUSED : undefined);
    this.#offerAlternative();
  }

  /** Offers the current connection to the calls on connections that drain or are silent. */
  #offerAlternative(): void {
    const { caller } = this;
    if (caller) this.#calls.forEach((call) => call.onAlternative?.(caller));
  }

  #onCurrentChanged(connection: Connection): void {
    const now = performance.now();
    const { state } = this.#lifecycle;
    if (connection.isOver) {
      this.#current = undefined;
      this.#lifecycle.lost(now);
      if (this.#challenger) this.#adopt(this.#challenger.connection);
      else this.#report(connection.mux.error ?? GONE_AWAY);
    } else if (state !== "silent" && connection.health !== "alive") {
      this.#lifecycle.silent(now);
      this.#report(SILENT);
    } else if (state === "silent" && connection.health === "alive") {
      this.#lifecycle.heard(now);
      this.#onReady();
    }
  }

  /** Tells the client and the waiting calls about the state, and makes the next attempt if it needs one. */
  #report(error: RpcError | undefined): void {
    this.#error = error;
    this.#events.onState(this.#lifecycle.state, error);
    this.#schedule();
    if (this.#lifecycle.state !== "connecting") this.#waiters.forEach((wake) => wake());
  }
}
