// Passes whole frames to `ws`. Node allocates a buffer for each TLS record, and `ws` allocates another one for each
// frame that spans two of them, as nearly all frames of a large message do.

import { Buffer } from "node:buffer";

import { EMPTY, lossyUtf8 } from "./bytes.js";
import { RECORD_BYTES_MAX } from "./qmux/wire.js";

const UPGRADE = /^HTTP\/1\.1 101 [ -~]*\r\n(?:[\t -~]+\r\n)*\r\n/;
const enum Size {
  shortHead = 2,
  longHead = 4,
  buffer = 64 * 1024,
}
const HAS_LENGTH_16 = 126; // Larger values of a frame's second byte announce a length of 64 bits, or a mask.

/** Provides the option `onread` of a socket. It never overwrites bytes, so the frames stay valid. */
export class FrameReader {
  #bytes = EMPTY;
  #start = 0; // The first byte that has not been passed on.
  #end = 0;
  #isFirstRead = true;
  #knowsFrames = false; // Whether a frame begins at `#start`. Otherwise, all bytes are passed on as they arrive.

  /** Returns the room for the next read. */
  room(): Uint8Array {
    if (this.#end === this.#bytes.length) {
      const incomplete = this.#bytes.subarray(this.#start);
      this.#bytes = Buffer.allocUnsafeSlow(Size.buffer);
      this.#bytes.set(incomplete);
      this.#start = 0;
      this.#end = incomplete.length;
    }
    return this.#bytes.subarray(this.#end);
  }

  /** Records a read of `size` bytes. Returns the bytes to pass on, which leave out an incomplete frame. */
  read(size: number): Uint8Array {
    const start = this.#start;
    this.#end += size;
    if (this.#isFirstRead) this.#skipUpgrade();
    this.#skipFrames();
    if (!this.#knowsFrames) this.#start = this.#end;
    return this.#bytes.subarray(start, this.#start);
  }

  #skipUpgrade(): void {
    this.#isFirstRead = false;
    this.#start = UPGRADE.exec(lossyUtf8.decode(this.#bytes.subarray(0, this.#end)))?.[0].length ?? 0;
    this.#knowsFrames = this.#start > 0;
  }

  #skipFrames(): void {
    const bytes = this.#bytes;
    while (this.#knowsFrames && this.#start + Size.shortHead <= this.#end) {
      const start = this.#start;
      const code = bytes[start + 1];
      const isLong = code === HAS_LENGTH_16;
      const payloadStart = start + (isLong ? Size.longHead : Size.shortHead);
      if (payloadStart > this.#end) return;
      const length = isLong ? (bytes[start + 2] << 8) | bytes[start + 3] : code;
      this.#knowsFrames = code <= HAS_LENGTH_16 && length <= RECORD_BYTES_MAX; // `ws` judges the other frames.
      if (payloadStart + length > this.#end) return;
      this.#start = payloadStart + length;
    }
  }
}
