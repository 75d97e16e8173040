// Sends the items of a stream whose source may compute without ever letting the event loop run.

import type { Message } from "../message.js";
import type { Stream } from "../qmux/stream.js";
import type { Platform } from "../settings.js";
import { putMessage } from "./frames.js";

const enum Max {
  coalescingTime = 1, // Items that are ready within these milliseconds share a write.
  smallBytes = 4096, // A larger item may need several round trips. Smaller ones queue on a full link.
}

/** @internal */
export class ItemWriter {
  readonly #stream: Stream;
  readonly #platform: Platform;
  #flushAt = 0;

  constructor(stream: Stream, platform: Platform) {
    this.#stream = stream;
    this.#platform = platform;
  }

  /** Writes an item. Returns a promise if the source must wait for room, or for a turn of the event loop. */
  put(message: Message): Promise<void> | undefined {
    putMessage(this.#stream, message);
    if (this.#stream.isFull || performance.now() >= this.#flushAt) return this.#flush(message.length > Max.smallBytes);
  }

  async #flush(isLarge: boolean): Promise<void> {
    const stream = this.#stream;
    while (isLarge && stream.unsent > 0 && !stream.end) await stream.changed();
    await stream.writable();
    await new Promise<void>((resolve) => this.#platform.nextTurn(resolve));
    this.#flushAt = performance.now() + Max.coalescingTime;
  }
}
