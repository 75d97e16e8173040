// Lets the event loop run while the application works on data that has arrived. Awaiting such data runs only promise
// callbacks, so timers, pings and other calls would wait until all of it is used.

const enum Max {
  busyTime = 10, // The milliseconds for which readers may keep the event loop from running.
}

/** All readers of a client share one, so that many short streams count like a long one. */
export class Pacer {
  readonly #nextTurn: (task: () => void) => void;
  #turn?: Promise<void>; // Set until the event loop has had its next turn.
  #pauseAt = 0;

  constructor(nextTurn: (task: () => void) => void) {
    this.#nextTurn = nextTurn;
  }

  /** Returns a promise if a reader must wait for a turn of the event loop before its next item. */
  pause(): Promise<void> | undefined {
    const now = performance.now();
    if (this.#turn) return now >= this.#pauseAt ? this.#turn : undefined;
    this.#pauseAt = now + Max.busyTime;
    this.#turn = new Promise((resolve) =>
      this.#nextTurn(() => {
        this.#turn = undefined;
        resolve();
      }),
    );
  }
}
