// The WebSocket of a connection: it moves records, and explains failures.

import { messageOf, RpcError, Violation } from "../errors.js";
import type { Platform } from "../settings.js";
import type { Timer } from "../timers.js";

export const SUBPROTOCOL = "qmux-02.rpcnet-1";
const NORMAL_CLOSURE = 1000;
const BUFFERED_BYTES_MAX = 256 * 1024; // Further data waits in its stream, where small calls can overtake it.
const BUFFER_POLL_INTERVAL = 1; // No event reports that the buffer has drained.
const TEMPORARY_STATUSES = /^(404|408|421|425|429|[5-9]..)$/; // Proxies return these while their server restarts.

export function lost(why: string): RpcError {
  return new RpcError("connection", "maybe", `connection lost: ${why}`);
}

export interface SocketEvents {
  /** Returns the next record to send, which is empty if there is nothing. */
  nextRecord(): Uint8Array;
  /** A part of a record has arrived. */
  onBytes(): void;
  onRecord(record: Uint8Array): void;
  onFailure(error: RpcError): void;
}

export class Socket {
  readonly #platform: Platform;
  readonly #events: SocketEvents;
  readonly #socket: WebSocket;
  #hasOpened = false;
  #isFlushDue = false;
  #pollTimer?: Timer;

  constructor(platform: Platform, events: SocketEvents) {
    this.#platform = platform;
    this.#events = events;
    this.#socket = platform.open(() => events.onBytes());
    this.#socket.binaryType = "arraybuffer";
    this.#socket.onopen = () => {
      this.#hasOpened = true;
      this.#flush();
    };
    this.#socket.onmessage = ({ data }) => this.#receive(data);
    this.#socket.onerror = (event) => events.onFailure(this.#explain((event as ErrorEvent).error));
    this.#socket.onclose = () => events.onFailure(this.#explain());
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
    this.#socket.close(NORMAL_CLOSURE);
  }

  get #isOpen(): boolean {
    return this.#socket.readyState === this.#socket.OPEN;
  }

  #send(record: Uint8Array): void {
    this.#socket.send(record as Uint8Array<ArrayBuffer>);
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false;
    clearTimeout(this.#pollTimer);
    this.#pollTimer = undefined;
    while (this.#isOpen) {
      if (this.#socket.bufferedAmount > BUFFERED_BYTES_MAX) {
        this.#pollTimer = setTimeout(this.#flush, BUFFER_POLL_INTERVAL);
        return;
      }
      const record = this.#events.nextRecord();
      if (record.length === 0) return;
      this.#send(record);
    }
  };

  #receive(data: unknown): void {
    if (this.#pollTimer !== undefined) this.flushSoon(); // The timer may be late, unlike the answers to pings.
    if (data instanceof ArrayBuffer) this.#events.onRecord(new Uint8Array(data));
    else this.#events.onFailure(new Violation("it sent text"));
  }

  /** Explains the failure of the socket. Only Node reports a `cause`. */
  #explain(cause?: { code?: unknown }): RpcError {
    const detail = cause ? messageOf(cause) : "the WebSocket was closed";
    const code = String(cause?.code);
    if (code.startsWith("WS_ERR")) return new Violation(detail);
    if (this.#hasOpened) return lost(detail);
    if (/CERT|SSL|TLS|SIGNATURE/.test(code)) return new RpcError("tls", "no", `${detail}: check the option ca`, cause);
    const status = /server response: (\d+)/.exec(detail)?.[1];
    if (!status) {
      return new RpcError("connection", "no", `${detail}: check the URL, certificate and allowed origins`, cause);
    }
    const message = `the upgrade to WebSocket got the HTTP status ${status}`;
    if (TEMPORARY_STATUSES.test(status)) {
      return new RpcError("connection", "no", `${message}: check the URL, and that the server runs`, cause);
    }
    return new RpcError("protocol", "no", `${message}: check the URL and the options headers and proxy`, cause);
  }
}
