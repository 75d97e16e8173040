// The entry point for browsers, and the types for all platforms.

// The codecs come first, which keeps them together in a bundle, where they compress better.
export * as codec from "./codec/index.js";

import { Client } from "./client.js";
import { SUBPROTOCOL } from "./session/socket.js";
import type { ClientOptions, Platform } from "./settings.js";
import type { UrlSource } from "./url.js";
import { bindToRequest, isWorkerd } from "./workerd.js";

export { type Channel, Client, type ClientStatus, type ConnectionState } from "./client.js";
export { Float, SOME_NULL } from "./codec/msgpack.js";
export type { Tensor } from "./codec/tensor.js";
export type { Times, TimeTexts } from "./codec/times.js";
export type { BigIntArray, Bytes, Codec, NumberArray, View } from "./codec/values.js";
export {
  ApplicationError,
  type ErrorClass,
  type ErrorKind,
  type Executed,
  type InvalidArgument,
  RpcError,
} from "./errors.js";
export { type Interceptor, logCalls, type Outcome, type OutgoingCall } from "./interceptors.js";
export { Metadata, type MetadataInit } from "./metadata.js";
export { Method, type Schema } from "./method.js";
export type { Chunks } from "./requests.js";
export { type Context, type Items, route, type Service } from "./session/handler.js";
export type { CallOptions, ClientOptions } from "./settings.js";
export type { ResponseStream } from "./streaming.js";
export type { UrlSource } from "./url.js";

const enum Max {
  openDelay = 5000, // Chromium delays new WebSockets by up to this time after many have failed.
}

const PLATFORM: Platform = {
  open: (url) => new WebSocket(url, SUBPROTOCOL),
  openDelayMax: Max.openDelay,
  defer,
  nextTurn: defer,
};

function platform(): Platform {
  if (!isWorkerd()) return PLATFORM;
  // The shared channel of `defer` would run the tasks of one request as part of another.
  return { ...PLATFORM, openDelayMax: 0, defer: deferByTimer, nextTurn: deferByTimer, checkUse: bindToRequest() };
}

/**
 * Returns a client that connects at its first call. So a module can create the client at load time, even during
 * server-side rendering or an outage. Throws an `RpcError` if an option is invalid.
 *
 * `url` is a `wss://` or `ws://` URL, or in a browser a path such as `/rpc`. It can also be a function, possibly async,
 * which runs for each attempt to connect.
 *
 * In Node, a client without `services` reconnects and keeps the process running only while it has calls.
 */
export function createClient(url: UrlSource, options: ClientOptions = {}): Client {
  return Client.create(url, platform(), options);
}

/**
 * Connects to the server at a `wss://` or `ws://` URL, and stays connected until `close`. In Node, the client keeps the
 * process running. Rejects with an `RpcError` if the first attempt fails, unless `waitForReady` is set.
 */
export function connect(url: UrlSource, options: ClientOptions = {}): Promise<Client> {
  return Client.connect(url, platform(), options);
}

const deferred: (() => void)[] = [];
let channel: MessageChannel | undefined;

/** Runs a task soon. Unlike a timer, a message is not delayed in background tabs. */
function defer(task: () => void): void {
  if (!channel) {
    try {
      channel = new MessageChannel();
    } catch {
      return deferByTimer(task); // The edge runtime of Next.js has no channels.
    }
    channel.port1.onmessage = () => deferred.shift()?.();
  }
  deferred.push(task);
  channel.port2.postMessage(null);
}

function deferByTimer(task: () => void): void {
  setTimeout(task);
}
