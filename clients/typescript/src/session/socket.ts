// The WebSocket of a connection: it moves records, and explains failures.

import { EMPTY } from "../bytes.js";
import { invalid, messageOf, RpcError, Violation } from "../errors.js";
import type { Platform, Settings } from "../settings.js";
import type { Timer } from "../timers.js";
import { resolveUrl } from "../url.js";

export const SUBPROTOCOL = "qmux-02.rpcnet-1";
const enum CloseCode {
  normal = 1000,
}
const enum Max {
  reasonLength = 200,
  bufferedBytes = 256 * 1024, // Further data waits in its stream, where small calls can overtake it.
}
const enum Interval {
  bufferPoll = 1, // No event reports that the buffer has drained.
}

const enum State {
  opening,
  open,
  closed,
}

export function lost(why: string): RpcError {
  return new RpcError("connection", "maybe", `connection lost: ${why}`);
}

/** Ends a connection that has no calls. */
export const UNUSED = lost("the connection was closed");

/** Describes how the peer has closed. Its reason is quoted, so that it cannot forge lines of a log. */
export function closeDetail(code: number, reason: string): string {
  return `code ${code}${reason && ` ${JSON.stringify(reason.slice(0, Max.reasonLength))}`}`;
}

export interface RecordSocket extends WebSocket {
  copiesRecords?: boolean; // Set if `send` is known to keep no reference to its bytes.
}

export interface SocketEvents {
  /** Returns the next record to send, which is empty if there is nothing. `mayOverwrite` frees the earlier ones. */
  nextRecord(mayOverwrite?: boolean): Uint8Array;
  /** A record has arrived. An empty one stands for a part of a record. */
  onRecord(record: Uint8Array): void;
  /** Ends the connection, because the socket has failed. */
  close(error: RpcError): void;
}

export class Socket {
  verifiedHost?: string; // The host of a `wss://` URL, for which TLS checks the certificate.
  readonly #platform: Platform;
  readonly #events: SocketEvents;
  #socket?: RecordSocket; // Set once the URL and the headers are known.
  #state: State = State.opening;
  #isFlushDue = false;
  #pollTimer?: Timer;

  constructor(settings: Settings, events: SocketEvents) {
    this.#platform = settings.platform;
    this.#events = events;
    this.#open(settings).catch((error) => {
      // The platform's error would repeat the URL.
      const hint = "the URL, a header or the certificate is invalid, or the page may not open the URL";
      events.close(error instanceof RpcError ? error : invalid(hint));
    });
  }

  async #open(settings: Settings): Promise<void> {
    const url = await resolveUrl(settings.url);
    if (this.#state === State.closed) return;
    settings.server = url.host;
    if (url.protocol === "wss:") this.verifiedHost = url.hostname;
    this.#attach(await this.#platform.open(url.href, () => this.#events.onRecord(EMPTY)));
  }

  #attach(socket: WebSocket): void {
    this.#socket = socket;
    // The `Buffer`s of `ws` need no copy.
    if ((socket.binaryType as string) !== "nodebuffer") socket.binaryType = "arraybuffer";
    socket.onopen = () => {
      this.#state = State.open;
      this.#flush();
    };
    socket.onmessage = ({ data }) => this.#receive(data);
    socket.onerror = (event) => {
      const cause = (event as ErrorEvent).error;
      this.#events.close(this.#explain(cause ? messageOf(cause) : "the WebSocket was closed", cause));
    };
    socket.onclose = ({ code, reason }) => {
      this.#events.close(this.#explain(`the WebSocket was closed with the ${closeDetail(code, reason)}`));
    };
    if (this.#state === State.closed) socket.close(CloseCode.normal);
  }

  /** Sends the due records, after the callbacks that may add to them. */
  flushSoon(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#platform.defer(this.#flush);
  }

  close(lastRecord: Uint8Array): void {
    clearTimeout(this.#pollTimer);
    if (this.#isOpen) this.#send(lastRecord);
    this.#state = State.closed;
    this.#socket?.close(CloseCode.normal);
  }

  get #isOpen(): boolean {
    return this.#state === State.open && this.#socket?.readyState === this.#socket?.OPEN;
  }

  #send(record: Uint8Array): void {
    this.#socket?.send(record as Uint8Array<ArrayBuffer>);
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false;
    clearTimeout(this.#pollTimer);
    this.#pollTimer = undefined;
    while (this.#socket && this.#isOpen) {
      if (this.#socket.bufferedAmount > Max.bufferedBytes) {
        this.#pollTimer = setTimeout(this.#flush, Interval.bufferPoll);
        return;
      }
      const record = this.#events.nextRecord(this.#socket.copiesRecords);
      if (record.length === 0) return;
      this.#send(record);
    }
  };

  #receive(data: ArrayBuffer | Uint8Array | string): void {
    if (this.#pollTimer !== undefined) this.flushSoon(); // The timer may be late, unlike the answers to pings.
    if (typeof data === "string") this.#events.close(new Violation("it sent text"));
    else if ("buffer" in data) this.#events.onRecord(new Uint8Array(data.buffer, data.byteOffset, data.length));
    else this.#events.onRecord(new Uint8Array(data));
  }

  /** Explains the failure of the socket. Only Node reports a `cause`. */
  #explain(detail: string, cause?: object): RpcError {
    const isOpen = this.#state === State.open;
    const explained = this.#platform.explain?.(detail, cause, isOpen);
    if (explained) return explained;
    if (isOpen) return lost(detail);
    return new RpcError("connection", "no", `${detail}: check the URL, certificate and allowed origins`, cause);
  }
}
