// Queues the bytes of streams and messages without copying large arrays.

import { ByteQueue } from "./bytes.js";
import { type Message, partsOf, SHARED_BYTES_MIN } from "./message.js";

/** A queue of bytes that never change. It refers to large arrays, and copies small ones. */
export class PartQueue {
  /** The bytes after the last large array. */
  readonly tail = new ByteQueue();
  readonly #parts: Uint8Array[] = [];
  #partBytes = 0;

  get length(): number {
    return this.#partBytes + this.tail.length;
  }

  push(message: Message): void {
    const { tail } = this;
    for (const bytes of partsOf(message)) {
      if (bytes.length < SHARED_BYTES_MIN) {
        tail.push(bytes);
      } else {
        this.#partBytes += tail.length + bytes.length;
        if (tail.length > 0) this.#parts.push(tail.take());
        this.#parts.push(bytes);
      }
    }
  }

  peek(index: number): number {
    for (const part of this.#parts) {
      if (index < part.length) return part[index];
      index -= part.length;
    }
    return this.tail.peek(index);
  }

  take(length = this.length): Message {
    if (this.#partBytes === 0) return this.tail.take(length);
    const parts = [];
    let left = length;
    while (left > 0 && this.#partBytes > 0) {
      const first = this.#parts[0];
      const size = Math.min(first.length, left);
      parts.push(first.subarray(0, size));
      if (size < first.length) this.#parts[0] = first.subarray(size);
      else this.#parts.shift();
      this.#partBytes -= size;
      left -= size;
    }
    if (left > 0) parts.push(this.tail.take(left));
    return { length, parts };
  }
}
