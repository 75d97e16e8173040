// Credit for streaming calls, as docs/WIRE.md describes it. This end obeys credit, but grants none: its QMux gives each
// stream a window that no other stream shares.

import type { Reader } from "../bytes.js";
import type { Mux } from "../qmux/mux.js";
import type { Stream } from "../qmux/stream.js";
import { FrameKind, putFrame } from "./frames.js";

const enum Size {
  firstCredit = 16 * 1024,
  unannouncedMax = 8 * 1024, // A larger request follows a size frame.
  creditFrame = 17,
}
const NO_LIMIT_CHANGE = 0;

/** The meanings of a credit frame that raises no limit. The values are its flags. */
export const enum Report {
  progress = 0,
  awaited = 1,
}

/** The credit of one half of a connection, if both of its hellos announce credit. */
export class Credits {
  readonly #mux: Mux;
  readonly #control: Stream;
  readonly #reportEnds = new WeakMap<Stream, number>(); // The control stream's offset after a stream's latest report.
  #allowance = 0;
  #borrower?: Stream; // The stream that uses the allowance.

  constructor(mux: Mux, control: Stream) {
    this.#mux = mux;
    this.#control = control;
  }

  /** The handlers for the frames of the control stream. */
  readonly handlers: Record<number, (payload: Reader) => void> = {
    [FrameKind.credit]: (payload: Reader): void => {
      const stream = this.#mux.stream(payload.uint(8));
      const limit = payload.uint(8);
      if (stream === this.#borrower && limit >= this.#allowance) this.#borrower = undefined;
      stream?.raiseCredit(limit);
    },
    [FrameKind.allowance]: (payload: Reader): void => {
      this.#allowance = payload.uint(4);
    },
  };

  /** Makes a new stream of requests wait for credit. */
  limit(stream: Stream): void {
    stream.credit = Size.firstCredit;
  }

  /** Prepares a stream of requests for a message of `size` bytes. Does nothing if the stream needs no credit. */
  announce(stream: Stream, size: number): void {
    if (stream.credit === Infinity) return;
    if (size > Size.unannouncedMax) putFrame(stream, FrameKind.size, 4).uint(size, 4);
    const gains = stream.written + size > stream.credit && this.#allowance > stream.credit;
    if (!gains || (this.#borrower && !this.#borrower.isClosed)) return;
    this.#borrower = stream;
    stream.raiseCredit(this.#allowance);
  }

  /** Tells the peer about a stream's reader. An unsent report covers later ones, so reports cannot accumulate. */
  report(stream: Stream, report: Report): void {
    const control = this.#control;
    if (control.sent < (this.#reportEnds.get(stream) ?? 0)) return;
    putFrame(control, FrameKind.credit, Size.creditFrame).uint(stream.id, 8).uint(NO_LIMIT_CHANGE, 8).uint(report, 1);
    this.#reportEnds.set(stream, control.written);
  }
}
