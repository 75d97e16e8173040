// Keeps a connection for a client. It drives the state machine of lifecycle/states.ts with sockets and timers.

import { RpcError, withExecuted } from "./errors.js";
import { jitter } from "./lifecycle/backoff.js";
import { actionOfNewCall, Lifecycle, type Pause, type State } from "./lifecycle/states.js";
import type { Call, Waiters } from "./session/call.js";
import type { Caller } from "./session/caller.js";
import { Connection, NO_ANSWER } from "./session/connection.js";
import { lost } from "./session/socket.js";
import type { Settings } from "./settings.js";
import { backgroundTimer, Patience, type Timer } from "./timers.js";

const CLOSED = new RpcError("connection", "no", "the client was closed");
const GONE_AWAY = new RpcError("draining", "no", "the server has asked for a new connection");
const SILENT = new RpcError("connection", "maybe", "the server is silent: no answer to pings");
const UNNEEDED = lost("another connection is in use");

const TRY_TIME = 1000; // With the time for an answer, the longest wait of a call while the server is down.
const OVERLAP_MIN = 500; // The time after which an attempt without an answer is joined by another one.
const ATTEMPTS_MAX = 4; // At the same time.
const CONTEST_TIME_MAX = 5000; // The server waits 10 s for the hello of the serving half.

/** How much a client needs a connection, apart from its waiting calls. `"urgent"` shortens the pauses. */
export type Demand = "none" | "background" | "urgent";

export interface ConnectorEvents {
  demand(): Demand;
  /** The state has changed, or an attempt has failed. */
  onState(state: State, error?: RpcError): void;
  /** Calls on a connection that drains or is silent can use this one. */
  onAlternative(caller: Caller): void;
  /** The last connection of a closed client has ended. */
  onClosed(): void;
}

type Attempt = { number: number; startedAt: number };

export class Connector {
  readonly #settings: Settings;
  readonly #events: ConnectorEvents;
  #lifecycle: Lifecycle;
  readonly #waiters: Waiters = new Set(); // The calls that wait for a connection.
  readonly #connections = new Set<Connection>(); // All that have not ended.
  readonly #attempts = new Map<Connection, Attempt>(); // Those without a hello, oldest first.
  #current?: Connection; // The one that is ready or silent.
  #challenger?: { connection: Connection; patience: Patience }; // It replaces the current one unless that answers.
  #attemptsStarted = 0;
  #latestFailed = 0; // The highest number of an attempt that has failed.
  #handshake?: number; // The duration of the last successful attempt.
  #pause?: Pause & { since: number; factor: number };
  #pauseTimer?: Timer;
  #error?: RpcError; // Why there is no connection.

  constructor(settings: Settings, events: ConnectorEvents) {
    this.#settings = settings;
    this.#events = events;
    this.#lifecycle = new Lifecycle(settings, performance.now());
  }

  /** Makes an attempt if one is due. The times of the first outage count from the first attempt. */
  start(): void {
    if (this.#attemptsStarted === 0) this.#lifecycle = new Lifecycle(this.#settings, performance.now());
    this.#schedule();
  }

  get isClosed(): boolean {
    return this.#lifecycle.state === "closed";
  }

  /** Returns the connection for new calls. After `close`, only one on which handlers still run accepts them. */
  get caller(): Caller | undefined {
    const current = this.#current;
    return current?.health === "alive" && !current.isOver ? current.caller : undefined;
  }

  /** Waits for a connection that accepts calls. */
  async waitForCaller(call: Call): Promise<Caller> {
    const earlierAttempts = this.#attemptsStarted; // These may fail although the server is back.
    let patience: Patience | undefined;
    try {
      while (!this.caller) {
        const action = actionOfNewCall(this.#lifecycle.state, this.#settings.waitForReady);
        if (action === "fail") throw CLOSED;
        if (action === "try") {
          if (this.#latestFailed > earlierAttempts) throw this.unreachable();
          patience ??= new Patience(TRY_TIME + this.#answerTime, () => call.interrupt?.(this.unreachable()));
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

  /** Returns the time in which an attempt should have an answer. */
  get #answerTime(): number {
    return 2 * (this.#handshake ?? 0) + this.#settings.platform.openDelayMax;
  }

  /** Starts the next attempt when it is due. */
  #schedule(): void {
    clearTimeout(this.#pauseTimer);
    if (!this.#lifecycle.needsConnection || this.#challenger) return;
    const demand = this.#waiters.size > 0 ? "urgent" : this.#events.demand();
    if (demand === "none") return;
    const isFirst = this.#handshake === undefined;
    if (isFirst && this.#attempts.size > 0) return; // Nothing shows yet how long a handshake should take.
    const now = performance.now();
    this.#pause ??= { ...this.#lifecycle.nextPause(now), since: now, factor: jitter() };
    let pause = this.#pause.factor * (demand === "urgent" ? this.#pause.wanted : this.#pause.idle);
    if (this.#attempts.size > 0) pause = Math.max(pause, OVERLAP_MIN, this.#answerTime);
    const left = this.#pause.since + pause - now;
    if (left > 0) this.#pauseTimer = backgroundTimer(() => this.#schedule(), Math.ceil(left));
    else this.#attempt(now);
  }

  #attempt(now: number): void {
    this.#pause = undefined;
    this.#attemptsStarted++;
    const attempt = { number: this.#attemptsStarted, startedAt: now };
    // The oldest attempt stays, because the link may have become slow.
    if (this.#attempts.size === ATTEMPTS_MAX) this.#discard([...this.#attempts.keys()][1]);
    const connection: Connection = new Connection(this.#settings, () => this.#update(connection));
    this.#connections.add(connection);
    this.#attempts.set(connection, attempt);
    this.#schedule();
  }

  #discard(connection: Connection): void {
    this.#attempts.delete(connection);
    connection.close(UNNEEDED);
  }

  #cancelAttempts(): void {
    clearTimeout(this.#pauseTimer);
    this.#pause = undefined;
    for (const connection of this.#attempts.keys()) this.#discard(connection);
    this.#takeChallenger()?.close(UNNEEDED);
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
    const attempt = this.#attempts.get(connection);
    if (error) this.#connections.delete(connection);
    if (this.isClosed) {
      if (this.#connections.size === 0) this.#events.onClosed();
    } else if (attempt) {
      this.#attempts.delete(connection);
      if (error) this.#onFailed(attempt, error);
      else this.#onGreeted(attempt, connection);
    } else if (connection === this.#current) {
      this.#onCurrentChanged(connection);
    } else if (connection === this.#challenger?.connection) {
      if (connection.isOver) this.#takeChallenger();
      this.#schedule();
    } else if (connection.health === "overdue" && this.caller) {
      this.#events.onAlternative(this.caller);
    }
  }

  #onFailed(attempt: Attempt, error: RpcError): void {
    const now = performance.now();
    const isRefusal = (error.kind === "connection" || error.kind === "draining") && error !== NO_ANSWER;
    if (isRefusal) this.#lifecycle.refused(now);
    else this.#lifecycle.failed(now);
    this.#latestFailed = Math.max(this.#latestFailed, attempt.number);
    if (this.#pause && this.#attempts.size === 0) this.#pause.since = now;
    this.#report(error);
  }

  #onGreeted(attempt: Attempt, connection: Connection): void {
    this.#handshake = performance.now() - attempt.startedAt;
    this.#cancelAttempts();
    if (!this.#current) return this.#adopt(connection);
    this.#current.mux.ping();
    const patience = new Patience(Math.min(this.#handshake, CONTEST_TIME_MAX), () => this.#adopt(connection));
    this.#challenger = { connection, patience };
  }

  #adopt(connection: Connection): void {
    const replaced = this.#current;
    this.#takeChallenger();
    this.#current = connection;
    this.#lifecycle.connected(performance.now());
    replaced?.retire();
    this.#onReady();
    connection.adopt();
  }

  #onReady(): void {
    this.#cancelAttempts();
    this.#report(undefined);
    if (this.caller) this.#events.onAlternative(this.caller);
  }

  #onCurrentChanged(connection: Connection): void {
    const now = performance.now();
    const { state } = this.#lifecycle;
    if (connection.isOver) {
      this.#current = undefined;
      this.#lifecycle.lost(now);
      if (this.#challenger) this.#adopt(this.#challenger.connection);
      else this.#report(connection.mux.error ?? GONE_AWAY);
    } else if (state === "ready" && connection.health !== "alive") {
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
