// The entry point for Node.

import { nextTick } from "node:process";
import { WebSocket } from "ws";

import { Client, type ClientOptions } from "./client.js";
import { RECORD_BYTES_MAX } from "./qmux/mux.js";
import { SUBPROTOCOL } from "./session/connection.js";

export * from "./index.js";

/** Connects to the server at a `wss://` or `ws://` URL. Rejects with an `RpcError` if that fails. */
export function connect(url: string, options: ClientOptions = {}): Promise<Client> {
  const settings = { ca: options.ca, perMessageDeflate: false, maxPayload: RECORD_BYTES_MAX, closeTimeout: 1000 };
  return Client.connect(url, { open: () => new WebSocket(url, SUBPROTOCOL, settings), defer: nextTick }, options);
}
