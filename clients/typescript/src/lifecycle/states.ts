// The states of a client, and the pauses between its attempts to connect, as docs/FAILURES.md specifies them. Does no
// IO. Times are in milliseconds.

import { Backoff } from "./backoff.js";

export type State = "connecting" | "ready" | "unauthenticated" | "silent" | "down" | "closed";

/** What a new call does. `"try"` waits for one attempt to connect. */
export type Action = "send" | "wait" | "try" | "fail";

/** The pause before an attempt while a call waits for it, and while none does. */
export type Pause = { wanted: number; idle: number };

export interface LifecycleSettings {
  backoffMin: number;
  backoffMax: number;
  connectTimeout: number;
}

const enum WantedPause {
  max = 500,
  outageDivisor = 60, // A waiting call is delayed by a sixtieth of the outage.
}

export function actionOfNewCall(state: State, waitForReady: boolean): Action {
  if (state === "closed") return "fail";
  if (state === "ready" || state === "unauthenticated") return "send";
  return state === "down" && !waitForReady ? "try" : "wait";
}

export class Lifecycle {
  #state: Exclude<State, "unauthenticated"> = "connecting";
  #isRefused = false; // Whether the server has refused the login of the latest connection.
  #enteredAt: number;
  #outageStart: number;
  readonly #settings: LifecycleSettings;
  readonly #backoff: Backoff;

  constructor(settings: LifecycleSettings, now: number) {
    this.#settings = settings;
    this.#backoff = new Backoff(settings.backoffMin, settings.backoffMax);
    this.#enteredAt = now;
    this.#outageStart = now;
  }

  get state(): State {
    return this.#state === "ready" && this.#isRefused ? "unauthenticated" : this.#state;
  }

  get needsConnection(): boolean {
    return this.#state !== "ready" && this.#state !== "closed";
  }

  /** An attempt has succeeded. With `isRefused`, the server has refused its login. */
  connected(now: number, isRefused = false): void {
    if (!this.needsConnection) return;
    this.#isRefused = isRefused;
    this.#enter("ready", now);
  }

  /** An attempt was refused, as during a restart of the server. */
  refused(now: number): void {
    if (now - this.#enteredAt >= this.#settings.connectTimeout) this.failed(now);
  }

  /** An attempt has failed for another reason. */
  failed(now: number): void {
    if (this.#state === "connecting") this.#enter("down", now);
  }

  /** A probe is unanswered. */
  silent(now: number): void {
    if (this.#state === "ready") this.#enter("silent", now);
  }

  /** A byte has arrived. */
  heard(now: number): void {
    if (this.#state === "silent") this.#enter("ready", now);
  }

  /** The connection has ended, or drains. */
  lost(now: number): void {
    if (this.#state === "ready" || this.#state === "silent") this.#enter("connecting", now);
  }

  close(): void {
    this.#state = "closed";
  }

  /** Returns the pause before the next attempt, without its random part. */
  nextPause(now: number): Pause {
    const { backoffMin } = this.#settings;
    const idle = this.#backoff.next();
    const forOutage = backoffMin + (now - this.#outageStart) / WantedPause.outageDivisor;
    const wantedMax = Math.max(WantedPause.max, backoffMin);
    return { wanted: Math.min(idle, forOutage, wantedMax), idle };
  }

  #enter(state: Exclude<State, "unauthenticated">, now: number): void {
    if (this.#state === "ready" && this.#backoff.isOutlastedBy(now - this.#enteredAt)) {
      this.#backoff.reset();
      this.#outageStart = now;
    }
    this.#state = state;
    this.#enteredAt = now;
  }
}
