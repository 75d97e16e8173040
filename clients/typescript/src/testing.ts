// The entry point `rpcnet/testing`: a client whose server runs in memory.

import { Client } from "./client.js";
import type { RpcError } from "./errors.js";
import { Mux, type MuxEvents, Side } from "./qmux/mux.js";
import type { Stream } from "./qmux/stream.js";
import type { Service } from "./session/handler.js";
import { Server, type ServedConnection } from "./session/server.js";
import { lost } from "./session/socket.js";
import { type ClientOptions, type Platform, type Settings, settingsOf } from "./settings.js";
import { keepAlive } from "./timers.js";

const ADDRESS = "ws://memory";
const STREAMS_MAX = 4096;
const ReadyState = { open: 1, closed: 3 };

/**
 * Returns a client whose calls go to `services`, without a network. Messages, errors, deadlines and backpressure pass
 * through the real protocol. The client may call every method, regardless of `allow`. It also works in Vitest with
 * jsdom.
 */
export function createTestClient(services: Service[], options: Omit<ClientOptions, "services"> = {}): Client {
  const platform: Platform = {
    open: () => new MemorySocket(serverSettings) as unknown as WebSocket,
    openDelayMax: 0,
    defer,
    nextTurn: defer,
    keepAlive: keepAlive(),
  };
  const serverSettings = settingsOf(ADDRESS, platform, { ...options, services });
  return Client.create(ADDRESS, platform, { ...options, services: undefined });
}

/** Runs a task without a timer, so that calls also complete under fake timers. */
function defer(task: () => void): void {
  const { port1, port2 } = new MessageChannel();
  port1.onmessage = () => {
    port1.close();
    task();
  };
  port2.postMessage(null);
}

/** The server's end of a connection, behind the parts of a WebSocket that a client uses. */
class MemorySocket implements MuxEvents, ServedConnection {
  readonly OPEN = ReadyState.open;
  readonly bufferedAmount = 0;
  readyState = ReadyState.open;
  onopen?: () => void;
  onmessage?: (event: { data: ArrayBufferLike }) => void;
  readonly mux: Mux;
  readonly #server: Server;
  #isFlushDue = false;

  constructor(readonly settings: Settings) {
    this.mux = new Mux(
      this,
      { idleTimeout: 0, bidirectionalStreams: STREAMS_MAX, unidirectionalStreams: 0 },
      Side.server,
    );
    this.#server = new Server(this);
    defer(() => this.onopen?.());
  }

  send(record: Uint8Array): void {
    this.mux.receive(record.slice(), performance.now());
  }

  close(): void {
    this.readyState = ReadyState.closed;
    if (!this.mux.error) this.mux.close(lost("the client was closed"), 0);
  }

  #flush(): void {
    this.#isFlushDue = false;
    while (!this.mux.error) {
      const record = this.mux.nextRecord(performance.now());
      if (record.length === 0) return;
      this.onmessage?.({ data: record.slice().buffer });
    }
  }

  onWork(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    defer(() => this.#flush());
  }

  onStream(stream: Stream): void {
    const close = () => stream.close();
    this.#server.accept(stream).then(close, close);
  }

  onClose(): void {
    this.close();
  }

  // The peer is this runtime, and the link cannot fail: there are no violations, probes or draining to handle.
  readonly check = (error: unknown) => error as RpcError;
  readonly isAllowed = () => true; // The test stands for every caller.
  readonly hasFormerUser = false;
  update(): void {}
  onStreamData(): void {}
  onRoundTrip(): void {}
}
