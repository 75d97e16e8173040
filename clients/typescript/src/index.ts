// The entry point for browsers, and the types for all platforms.

import { Client, type ClientOptions } from "./client.js";
import { SUBPROTOCOL } from "./session/connection.js";

export { Client, type ClientOptions, type ConnectionState } from "./client.js";
export * as codec from "./codec/index.js";
export { Float, SOME_NULL } from "./codec/msgpack.js";
export type { Codec } from "./codec/values.js";
export { ApplicationError, type ErrorClass, type ErrorKind, type Executed, RpcError } from "./errors.js";
export { Metadata, type MetadataInit } from "./metadata.js";
export { Method } from "./method.js";
export type { CallOptions } from "./session/call.js";
export { type Context, type Items, route, type Service } from "./session/handler.js";
export type { ResponseStream } from "./streaming.js";

/** Connects to the server at a `wss://` or `ws://` URL. Rejects with an `RpcError` if that fails. */
export function connect(url: string, options: ClientOptions = {}): Promise<Client> {
  return Client.connect(url, { open: () => new WebSocket(url, SUBPROTOCOL), defer }, options);
}

const deferred: (() => void)[] = [];
let channel: MessageChannel | undefined;

/** Runs a task soon. Unlike a timer, a message is not delayed in background tabs. */
function defer(task: () => void): void {
  if (!channel) (channel = new MessageChannel()).port1.onmessage = () => deferred.shift()?.();
  deferred.push(task);
  channel.port2.postMessage(null);
}
