// A stream of QMux, and its flow control.

import { ByteQueue } from "../bytes.js";
import { RpcError } from "../errors.js";
import { join, type Message, partsOf } from "../message.js";
import { PartQueue } from "../parts.js";
import { ErrorCode, TransportViolation } from "./wire.js";

export const STREAM_WINDOW = 1024 * 1024;
const enum Max {
  queuedBytes = 128 * 1024, // The number of unsent bytes at which a writer waits.
}
const CLOSED = new RpcError("cancelled", "maybe", "the call has ended");

export const enum End {
  finish = 1,
  reset,
}

/** A limit of bytes or of streams that this end grants. */
export class Window {
  used = 0;
  #limit = 0; // The part of `released` that the peer knows.
  released = 0;
  #size: number;
  readonly #errorCode: number;

  constructor(size: number, errorCode: number) {
    this.#size = size;
    this.#errorCode = errorCode;
  }

  take(amount: number): void {
    this.used += amount;
    if (this.used <= this.#size + this.#limit) return;
    throw new TransportViolation(this.#errorCode, "it exceeded a limit of flow control");
  }

  /** Whether the peer should be told. Peers expect that at most a tenth is withheld. */
  get isDue(): boolean {
    return this.released - this.#limit >= Math.max(1, Math.floor(this.#size / 10));
  }

  /** Moves the window, grows it to `size`, and returns the limit to announce. */
  advance(size = 0): number {
    this.#size = Math.max(this.#size, size);
    this.#limit = this.released;
    return this.#size + this.#limit;
  }
}

/** Both directions of a stream of QMux. Its user must call `close`, after which the connection can forget it. */
export class Stream {
  onAlternative?: () => void; // Called while a draining peer waits for the stream. Set if its call can be resumed.
  onEnd?: () => void; // Called when the peer ends, resets or stops the stream, and when the connection ends.
  readonly incoming = new PartQueue();
  readonly window = new Window(STREAM_WINDOW, ErrorCode.flowControl);
  hasEnded = false; // Whether the peer has finished or reset its direction.
  error?: RpcError; // Why no more data arrives, unless the peer has finished.
  isClosed = false;
  isStopSent = false;
  readonly #outgoing = new PartQueue();
  sent = 0; // The number of bytes that the socket has taken.
  limit = 0; // The offset up to which the peer has raised its window.
  credit = Infinity; // The offset up to which the call's receiver permits data, in addition to `limit`.
  end?: End; // How this end's direction ends.
  isEndSent = false;
  readonly #waiting: (() => void)[] = [];
  readonly #schedule: (stream: Stream) => void;

  constructor(
    readonly id: number,
    schedule: (stream: Stream) => void,
    isOwn: boolean,
  ) {
    this.#schedule = schedule;
    if (!this.isUnidirectional) return;
    if (isOwn) {
      this.hasEnded = true;
    } else {
      this.end = End.finish;
      this.isEndSent = true;
    }
  }

  get isUnidirectional(): boolean {
    return this.id % 4 >= 2;
  }

  changed(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  notify(): void {
    while (this.#waiting.length > 0) this.#waiting.shift()?.();
  }

  /** Removes bytes from `incoming`, so that the peer may send more. */
  take(size: number): Message {
    this.window.released += size;
    if (this.window.isDue) this.#schedule(this);
    return this.incoming.take(size);
  }

  /** Like `take`, but returns one array. */
  read(size: number): Uint8Array {
    return join(this.take(size));
  }

  /** Returns the queue to which data is appended. The data is discarded if this direction has ended. */
  write(): ByteQueue {
    this.#schedule(this);
    return this.end ? new ByteQueue() : this.#outgoing.tail;
  }

  /** Writes bytes that never change. Many of them are copied only when they are sent. */
  append(message: Message): void {
    this.#schedule(this);
    if (!this.end) this.#outgoing.push(message);
  }

  get unsent(): number {
    return this.#outgoing.length;
  }

  /** Moves `size` unsent bytes to `out`. */
  moveTo(out: ByteQueue, size: number): void {
    for (const part of partsOf(this.#outgoing.take(size))) out.push(part);
  }

  /** The offset at which the next write starts. */
  get written(): number {
    return this.sent + this.unsent;
  }

  /** Permits data up to `limit`. A lower one changes nothing, but also counts as a change of the stream. */
  raiseCredit(limit: number): void {
    this.credit = Math.max(this.credit, limit);
    this.#schedule(this);
    this.notify();
  }

  get isFull(): boolean {
    return this.unsent >= Max.queuedBytes;
  }

  /** Waits until the stream has room for more data. Returns `false` if this direction has ended. */
  async writable(): Promise<boolean> {
    while (this.isFull) await this.changed();
    return !this.end;
  }

  /** Ends this direction after the data that was written. */
  finish(): void {
    this.end ??= End.finish;
    this.#schedule(this);
  }

  /** Aborts this direction, and discards the unsent data. */
  reset(): void {
    if (!this.isEndSent) this.end = End.reset;
    this.#outgoing.take();
    this.#schedule(this);
    this.notify();
  }

  /** Stops reading, and resets this direction unless it is finished. Readers fail with `error`. */
  close(error = CLOSED): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.error = error;
    this.onEnd = undefined;
    this.incoming.take();
    if (!this.end) this.reset();
    this.#schedule(this);
    this.notify();
  }
}
