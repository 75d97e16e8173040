// Queues the bytes of streams and messages without copying large arrays.

import { ByteQueue } from "./bytes.js";
import { type Message, partsOf, SHARED_BYTES_MIN } from "./message.js";

/** A queue of bytes that never change. It refers to large arrays, and copies small ones. */
export class PartQueue {
  /** The bytes after the last large array. */
  readonly tail = new ByteQueue();
  readonly #parts: Uint8Array[] = [];
  #start = 0; // The bytes of the first part that have been taken.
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
    index += this.#start;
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
      const part = first.subarray(this.#start, this.#start + left);
      this.#start = (this.#start + part.length) % first.length;
      if (this.#start === 0) this.#parts.shift();
      this.#partBytes -= part.length;
      if (part.length === length) return part;
      parts.push(part);
      left -= part.length;
    }
    if (left > 0) parts.push(this.tail.take(left));
    return { length, parts };
  }
}
