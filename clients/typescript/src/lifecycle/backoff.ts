// Pauses that double.

/** Returns 0 at first, and then pauses that double from `min` to `max`. */
export class Backoff {
  #pause = 0;
  readonly #min: number;
  readonly #max: number;

  constructor(min: number, max: number) {
    this.#min = min;
    this.#max = max;
  }

  next(): number {
    const pause = this.#pause;
    this.#pause = Math.min(Math.max(2 * pause, this.#min), this.#max);
    return pause;
  }

  /** Returns whether a connection or call of this duration has outlasted the next pause. */
  isOutlastedBy(duration: number): boolean {
    return duration > this.#pause;
  }

  reset(): void {
    this.#pause = 0;
  }
}

/** Returns a random factor from a half to one for a pause. It spreads the clients of a server that restarts. */
export function jitter(): number {
  return 1 - Math.random() / 2;
}
