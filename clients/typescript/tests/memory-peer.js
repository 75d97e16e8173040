// A peer in memory whose frames a test writes. It uses the runtime's QMux, and its own numbers for all above.

import { Client } from "rpcnet";

import { Reader } from "./node_modules/rpcnet/dist/bytes.js";
import { Mux } from "./node_modules/rpcnet/dist/qmux/mux.js";
import { closeLater, equal, utf8 } from "./support.js";

export const Feature = { duplex: 1 << 4, credit: 1 << 9, limitedRequests: 1 << 10 };
export const Kind = { control: 1, lane: 2, call: 3, streaming: 5 };
export const Frame = {
  credit: 0x0b,
  allowance: 0x0c,
  unused: 0x0d,
  hello: 0x81,
  request: 0x90,
  response: 0x91,
  started: 0x93,
  fragment: 0xa0,
  message: 0xa1,
  end: 0xa2,
  size: 0xa3,
  probe: 0xa4,
  continue: 0xa5,
};
const HEADER_BYTES = 4;
const [CALLS_MAX, STREAMS_MAX, MESSAGE_BYTES_MAX] = [1000, 1000, 4 << 20];
const FEATURES_OFFSET = 20;
const SERVER_SIDE = 1;

/** Encodes a little-endian integer. */
export const uint = (value, size) =>
  Array.from({ length: size }, (_, index) => Number((BigInt(value) >> BigInt(8 * index)) & 255n));
const hello = (features) => [
  ...utf8("rpcn"),
  ...[1, 0, 1, 0],
  ...uint(CALLS_MAX, 4),
  ...uint(MESSAGE_BYTES_MAX, 8),
  ...uint(features | Feature.credit, 4),
];

/** The peer's end of a stream. */
class End {
  constructor(stream) {
    this.stream = stream;
  }

  /** The offset up to which the client has sent. */
  get received() {
    return this.stream.window.used;
  }

  get hasUnread() {
    return this.stream.incoming.length > 0;
  }

  async take(size) {
    while (this.stream.incoming.length < size) await this.stream.changed();
    return new Reader(this.stream.read(size));
  }

  /** Returns the payload of the next frame, which must have this type. */
  async read(type) {
    const header = await this.take(HEADER_BYTES);
    equal(header.uint(1), type);
    return this.take(header.uint(3));
  }

  async readFeatures() {
    const payload = await this.read(Frame.hello);
    payload.take(FEATURES_OFFSET);
    return payload.uint(4);
  }

  write(type, payload = []) {
    this.stream.write().push(Uint8Array.from([type, ...uint(payload.length, 3), ...payload]));
  }

  /** Writes a credit frame for another stream. */
  grant({ stream }, limit, flags = 0) {
    this.write(Frame.credit, [...uint(stream.id, 8), ...uint(limit, 8), flags]);
  }

  /** Ends the call on this stream. */
  respond(status, message) {
    this.write(Frame.response, [...uint(0, 4), status, 0]);
    this.write(Frame.message, message);
    this.stream.finish();
  }
}

export class MemoryPeer {
  #tasks = 0;
  #accepted = [];
  #onAccepted;
  #socket = { send: (record) => this.#mux.receive(record.slice(), performance.now()), close() {}, bufferedAmount: 0 };
  #isFlushDue = false;
  #isPaused = false;
  #mux = new Mux(
    {
      onWork: () => this.#flushSoon(),
      onStream: (stream) => {
        this.#accepted.push(new End(stream));
        this.#onAccepted?.();
      },
      onStreamData() {},
      onRoundTrip() {},
      onClose() {},
    },
    { idleTimeout: 0, bidirectionalStreams: STREAMS_MAX, unidirectionalStreams: STREAMS_MAX },
    SERVER_SIDE,
  );

  /** Returns a peer with these features, whose `client` is connected. `schemas` are the last bytes of its hello. */
  static async start(features, options = {}, schemas = []) {
    const peer = new MemoryPeer();
    const platform = { open: () => peer.#connect(), openDelayMax: 0, defer: peer.#defer, nextTurn: peer.#defer };
    peer.client = closeLater(Client.create("ws://memory", platform, options));
    peer.client.connect();
    await peer.#answer(features, schemas);
    return peer;
  }

  /** Returns a client with a new peer for each connection. Calls `onPeer` when the client has opened its lane there. */
  static serve(features, options, onPeer) {
    function open() {
      const peer = new MemoryPeer();
      void peer.#answer(features).then(() => onPeer(peer));
      return peer.#connect();
    }
    const defer = (task) => setTimeout(task);
    return closeLater(Client.create("ws://memory", { open, openDelayMax: 0, defer, nextTurn: defer }, options));
  }

  #connect() {
    this.#defer(() => this.#socket.onopen?.());
    return this.#socket;
  }

  async #answer(features, schemas = []) {
    this.control = await this.accept(Kind.control);
    this.clientFeatures = await this.control.readFeatures();
    this.control.write(Frame.hello, [...hello(features), ...schemas]);
    this.lane = await this.accept(Kind.lane);
  }

  /** Holds back all data for the client, until `resume`. */
  pause() {
    this.#isPaused = true;
  }

  resume() {
    this.#isPaused = false;
    this.#flushSoon();
  }

  /** Ends the connection, as a reset does. */
  cut() {
    this.pause();
    this.#socket.onclose({ code: 1006, reason: "" });
  }

  /** The number of the client's streams that `accept` has not returned. */
  get backlog() {
    return this.#accepted.length;
  }

  /** Returns the client's next stream, which must have this kind. */
  async accept(kind) {
    while (this.#accepted.length === 0) await new Promise((resolve) => (this.#onAccepted = resolve));
    const end = this.#accepted.shift();
    equal((await end.take(1)).uint(1), kind);
    return end;
  }

  open(kind) {
    const end = new End(this.#mux.open(0));
    end.stream.write().uint(kind, 1);
    return end;
  }

  /** Greets the client's serving half. Returns the control stream, and the features of the answer. */
  async greet(features) {
    const control = this.open(Kind.control);
    control.write(Frame.hello, hello(features));
    return [control, await control.readFeatures()];
  }

  /** Waits until neither end has anything to send. */
  async settled() {
    do await new Promise((resolve) => setTimeout(resolve));
    while (this.#tasks > 0);
  }

  #defer = (task) => {
    this.#tasks++;
    setTimeout(() => {
      this.#tasks--;
      task();
    });
  };

  #flushSoon() {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#defer(() => {
      this.#isFlushDue = false;
      if (this.#isPaused) return;
      for (let record; (record = this.#mux.nextRecord(performance.now())).length > 0; ) {
        this.#socket.onmessage?.({ data: record.slice().buffer });
      }
    });
  }
}
