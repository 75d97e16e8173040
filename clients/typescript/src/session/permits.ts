import type { RpcError } from "../errors.js";
import type { Attempt, Waiters } from "./call.js";

/** Limits the calls in flight. Calls get permits in order of arrival. */
export class Permits {
  readonly #waiters: Waiters = new Set();
  #error?: RpcError;
  #free: number;

  constructor(free: number) {
    this.#free = free;
  }

  /** Takes a permit. Returns a promise only if the call has to wait for it. */
  acquire(attempt: Attempt): Promise<void> | undefined {
    if (this.#error) throw this.#error;
    if (this.#free === 0) return attempt.wait(this.#waiters);
    this.#free--;
  }

  release(): void {
    if (this.#waiters.size > 0) this.#waiters.values().next().value?.();
    else this.#free++;
  }

  /** Fails the calls that wait, and later ones. */
  close(error: RpcError): void {
    this.#error = error;
    this.#waiters.forEach((wake) => wake(error));
  }
}
