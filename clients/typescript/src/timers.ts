// Timers for a page that may be blocked. Times are in milliseconds, on the clock of `performance.now()`.

import { READING_TIME } from "./lifecycle/liveness.js";

export const DELAY_MAX = 2 ** 31 - 1; // The longest delay of `setTimeout`.
export type Timer = ReturnType<typeof setTimeout>;

/** Sets a timer that does not keep Node running. */
export function backgroundTimer(task: () => void, delay: number): Timer {
  const timer = setTimeout(task, delay);
  (timer as { unref?(): void }).unref?.();
  return timer;
}

/** Returns a switch that keeps Node running while it is on. */
export function keepAlive(): (isOn: boolean) => void {
  let timer: Timer | undefined;
  return (isOn) => {
    if (isOn) {
      timer ??= setInterval(() => {}, DELAY_MAX);
    } else {
      clearInterval(timer);
      timer = undefined;
    }
  };
}

/** A timer that only moves to earlier times, because setting a timer for each call or message is slow. */
export class Alarm {
  readonly #task: () => void;
  #timer?: Timer;
  #time = Infinity;

  constructor(task: () => void) {
    this.#task = task;
  }

  /** Runs the task at `time` or earlier. The alarm does not keep Node running. */
  ringBy(time: number): void {
    if (time >= this.#time) return;
    clearTimeout(this.#timer);
    this.#time = time;
    const delay = Math.min(Math.max(Math.ceil(time - performance.now()), 0), DELAY_MAX);
    this.#timer = backgroundTimer(() => this.#ring(), delay);
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#time = Infinity;
  }

  #ring(): void {
    this.#time = Infinity;
    this.#task();
  }
}

/** Limits the wait for the peer. It expires only after the page has read the messages that have arrived. */
export class Patience {
  #timer: Timer;

  constructor(duration: number, onExpiry: () => void) {
    const read = () => {
      this.#timer = backgroundTimer(onExpiry, READING_TIME);
    };
    this.#timer = backgroundTimer(read, duration);
  }

  stop(): void {
    clearTimeout(this.#timer);
  }
}
