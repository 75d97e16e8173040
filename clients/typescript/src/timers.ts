// Timers for a page that may be blocked. Times are in milliseconds, on the clock of `performance.now()`.

import { READING_TIME } from "./lifecycle/liveness.js";

export const DELAY_MAX = 2 ** 31 - 1; // The longest delay of `setTimeout`.
export type Timer = ReturnType<typeof setTimeout>;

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
    this.#timer = setTimeout(() => this.#ring(), delay);
    (this.#timer as { unref?(): void }).unref?.();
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
      this.#timer = setTimeout(onExpiry, READING_TIME);
    };
    this.#timer = setTimeout(read, duration);
  }

  stop(): void {
    clearTimeout(this.#timer);
  }
}
