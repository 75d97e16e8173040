// A server with a login, which a test controls from the same process.

import { EventEmitter, on, once } from "node:events";

import { WebSocketServer } from "ws";

import { CONTROL, DUPLEX, frame, hello, LANE, PARAMETERS, Peer, response, STREAMING } from "./scripted-peer.js";
import { utf8 } from "./support.js";

/** The cookies that name no user. */
export const [REFUSED, GUEST, DOWN, NO_ANSWER, NO_LOGIN] = ["refused", "guest", "down", "no-answer", "no-login"];
export const Status = { ok: 0x00, unauthenticated: 0x18, loginEnded: 0x26 };
const Frame = { login: 0x08, started: 0x93, message: 0xa1 };
const LOGIN_FEATURE = 1 << 6;
const FIX_STRING = 0xa0;
const [HAS_FIELDS, METADATA] = [1, 1];
const STREAM_ID_STEP = 4;
const StreamKind = { control: 1, lane: 2 };
const CALLER_CONTROL = 1;
export const CALLER_LANE = 5;

const sized = (bytes) => [bytes.length, 0, ...bytes];
const packed = (text) => [FIX_STRING + text.length, ...utf8(text)];
export const entry = (name, value) => [name.length, ...utf8(name), ...sized(utf8(value))];

class LoginPeer extends Peer {
  #streamId = STREAMING - STREAM_ID_STEP;

  constructor(socket, cookie) {
    super(socket, []);
    this.cookie = cookie;
  }

  greet() {
    if (this.cookie === NO_LOGIN) return this.stream(CONTROL, hello(1));
    const user = [REFUSED, GUEST].includes(this.cookie) ? "" : this.cookie;
    this.stream(CONTROL, hello(1, LOGIN_FEATURE | DUPLEX));
    this.stream(CONTROL, frame(Frame.login, [Number(this.cookie === REFUSED), ...sized(utf8(user))]));
  }

  /** Greets the serving half of the client, and waits for its hello. */
  async startCalling() {
    this.stream(CALLER_CONTROL, [StreamKind.control, ...hello(1, DUPLEX)]);
    for await (const [record] of on(this.socket, "message")) if (record.includes("rpcn")) break;
    this.stream(CALLER_LANE, [StreamKind.lane]);
  }

  /** Responds to the unary call with the cookie. */
  respond(status) {
    this.stream(LANE, response(status, packed(this.cookie)));
  }

  /** Starts the next stream, with the cookie as its first item. */
  startStream(owner) {
    const entries = owner && [...entry("rpcnet-owner", owner), ...entry("rpcnet-ticket", `slot of ${owner}`)];
    const fields = owner ? [HAS_FIELDS, ...sized([METADATA, ...sized(entries)])] : [0];
    this.#streamId += STREAM_ID_STEP;
    this.stream(this.#streamId, [...frame(Frame.started, fields), ...frame(Frame.message, packed(this.cookie))]);
  }

  endStream(status) {
    this.stream(this.#streamId, [...response(status), ...frame(Frame.message)], true);
  }

  refuseStream() {
    this.#streamId += STREAM_ID_STEP;
    this.endStream(Status.unauthenticated);
  }
}

/** Answers a call by its argument: `public`, `protected`, `stream` or `held`. Emits `peer` and `request`. */
export class LoginServer extends EventEmitter {
  /** The cookie of the next attempt to connect. */
  cookie;
  /** The owner that streams name at their start. */
  owner;
  /** The authentication hook. If it is set, the hello waits for it. */
  hook;
  peers = [];
  requests = [];
  #server = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  listening = once(this.#server, "listening");
  url = () => `ws://127.0.0.1:${this.#server.address().port}/${this.cookie}`;

  constructor(cookie) {
    super();
    this.cookie = cookie;
    this.#server.on("connection", (socket, { url }) => this.#accept(socket, url.slice(1)));
  }

  /** The cookie of each request. */
  get callers() {
    return this.requests.map(({ cookie }) => cookie);
  }

  /** Ends the latest connection. The following ones have this cookie. */
  disconnect(cookie) {
    this.cookie = cookie;
    this.peers.at(-1).socket.close();
  }

  close() {
    this.#server.close();
  }

  #accept(socket, cookie) {
    const peer = new LoginPeer(socket, cookie);
    this.peers.push(peer);
    this.emit("peer");
    socket.on("error", () => socket.terminate());
    if (cookie === NO_ANSWER) return;
    if (cookie === DOWN) return socket.close();
    peer.send(PARAMETERS);
    socket.once("message", () => (this.hook ? this.hook().then(() => peer.greet()) : peer.greet()));
    socket.on("message", (record) => this.#receive(peer, record));
  }

  #receive(peer, record) {
    peer.answerPing(record);
    const kind = ["public", "protected", "stream", "held"].find((each) => record.includes(each));
    if (!kind) return;
    const isRefused = peer.cookie === REFUSED && kind !== "public";
    this.requests.push({ cookie: peer.cookie, record });
    this.emit("request");
    if (kind === "held") return;
    if (kind !== "stream") peer.respond(isRefused ? Status.unauthenticated : Status.ok);
    else if (isRefused) peer.refuseStream();
    else peer.startStream(this.owner);
  }
}
