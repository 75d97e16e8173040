// Reads and writes the numbers of the protocol: little-endian integers, and QUIC's variable-length integers.

import { Violation } from "./errors.js";

export const EMPTY: Uint8Array = new Uint8Array(0);
export const utf8: {
  encode(text: string): Uint8Array;
  encodeInto(text: string, bytes: Uint8Array): { written: number };
} = new TextEncoder();
export const lossyUtf8: { decode(bytes?: Uint8Array): string } = new TextDecoder("utf-8", { ignoreBOM: true });
const enum Max {
  keptBytes = 64 * 1024, // An empty queue frees a larger buffer.
}

/** A queue of bytes. Only `reuse` lets it overwrite bytes, so the views that it returns stay valid. */
export class ByteQueue {
  length = 0;
  #bytes = EMPTY;
  #start = 0;

  push(bytes: Uint8Array): this {
    const end = this.#grow(bytes.length);
    this.#bytes.set(bytes, end);
    return this;
  }

  /** Appends a little-endian integer. */
  uint(value: number, size: number): this {
    const end = this.#grow(size);
    for (let index = 0; index < size; index++, value = Math.floor(value / 256)) this.#bytes[end + index] = value;
    return this;
  }

  varints(...values: number[]): this {
    for (const value of values) {
      const order = value < 2 ** 6 ? 0 : value < 2 ** 14 ? 1 : value < 2 ** 30 ? 2 : 3;
      const end = this.#grow(1 << order);
      for (let at = end + (1 << order) - 1, rest = value; at >= end; at--, rest /= 256) this.#bytes[at] = rest % 256;
      this.#bytes[end] |= order << 6;
    }
    return this;
  }

  peek(index: number): number {
    return this.#bytes[this.#start + index];
  }

  take(size = this.length): Uint8Array {
    const taken = this.#bytes.subarray(this.#start, (this.#start += size));
    if ((this.length -= size) === 0 && this.#bytes.length > Max.keptBytes) [this.#bytes, this.#start] = [EMPTY, 0];
    return taken;
  }

  /** Lets an empty queue overwrite the bytes that it has returned. */
  reuse(): void {
    if (this.length === 0) this.#start = 0;
  }

  /** Appends `size` bytes that the caller must set, and returns their position. */
  #grow(size: number): number {
    if (this.#start + this.length + size > this.#bytes.length) {
      const doubled = Math.min(2 * this.#bytes.length, Max.keptBytes);
      const bytes = new Uint8Array(Math.max(2 * this.length + size, doubled, 64));
      bytes.set(this.#bytes.subarray(this.#start, this.#start + this.length));
      [this.#bytes, this.#start] = [bytes, 0];
    }
    return this.#start + (this.length += size) - size;
  }
}

const frameTooShort = () => new Violation("a frame is too short");

/** Reads the peer's bytes. Integers above 2^53 are rounded. */
export class Reader {
  position = 0;
  readonly #tooShort: () => Violation;

  constructor(
    readonly bytes: Uint8Array,
    tooShort: () => Violation = frameTooShort,
  ) {
    this.#tooShort = tooShort;
  }

  get left(): number {
    return this.bytes.length - this.position;
  }

  take(size = this.left): Uint8Array {
    return this.bytes.subarray(this.#advance(size), this.position);
  }

  uint(size: number): number {
    let value = 0;
    for (const start = this.#advance(size); size > 0; size--) value = value * 256 + this.bytes[start + size - 1];
    return value;
  }

  varint(): number {
    const first = this.uint(1);
    let value = first & 0x3f;
    for (let left = (1 << (first >> 6)) - 1; left > 0; left--) value = value * 256 + this.uint(1);
    return value;
  }

  /** Reads a variable-length integer without rounding. */
  bigVarint(): bigint {
    const first = this.uint(1);
    const rest = this.take((1 << (first >> 6)) - 1);
    return rest.reduce((value, byte) => (value << 8n) | BigInt(byte), BigInt(first & 0x3f));
  }

  /** Skips `prefix` if it comes next, and returns whether it did. */
  skip(prefix: Uint8Array): boolean {
    if (this.bytes[this.position] !== prefix[0]) return false;
    const matches = prefix.every((byte, index) => this.bytes[this.position + index] === byte);
    if (matches) this.position += prefix.length;
    return matches;
  }

  #advance(size: number): number {
    if (size > this.left) throw this.#tooShort();
    this.position += size;
    return this.position - size;
  }
}
