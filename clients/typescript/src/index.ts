// The entry point for browsers, and the types for all platforms.

import { Client } from "./client.js";
import { SUBPROTOCOL } from "./session/socket.js";
import type { ClientOptions } from "./settings.js";

export { Client, type ConnectionState } from "./client.js";
export * as codec from "./codec/index.js";
export { Float, SOME_NULL } from "./codec/msgpack.js";
export type { Tensor } from "./codec/tensor.js";
export type { BigIntArray, Codec, NumberArray } from "./codec/values.js";
export { ApplicationError, type ErrorClass, type ErrorKind, type Executed, RpcError } from "./errors.js";
export { Metadata, type MetadataInit } from "./metadata.js";
export { Method, type Schema } from "./method.js";
export { type Context, type Items, route, type Service } from "./session/handler.js";
export type { CallOptions, ClientOptions } from "./settings.js";
export type { ResponseStream } from "./streaming.js";

const OPEN_DELAY_MAX = 5000; // Chromium delays new WebSockets by up to this time after many have failed.

/** Connects to the server at a `wss://` or `ws://` URL. Rejects with an `RpcError` if that fails. */
export function connect(url: string, options: ClientOptions = {}): Promise<Client> {
  const open = () => new WebSocket(url, SUBPROTOCOL);
  return Client.connect(url, { open, openDelayMax: OPEN_DELAY_MAX, defer }, options);
}

const deferred: (() => void)[] = [];
let channel: MessageChannel | undefined;

/** Runs a task soon. Unlike a timer, a message is not delayed in background tabs. */
function defer(task: () => void): void {
  if (!channel) {
    channel = new MessageChannel();
    channel.port1.onmessage = () => deferred.shift()?.();
  }
  deferred.push(task);
  channel.port2.postMessage(null);
}
