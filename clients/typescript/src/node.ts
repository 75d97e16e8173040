// The entry point for Node.

import { HttpsProxyAgent } from "https-proxy-agent";
import { nextTick } from "node:process";
import { WebSocket } from "ws";

import { Client } from "./client.js";
import { proxyFor } from "./proxy.js";
import { RECORD_BYTES_MAX } from "./qmux/wire.js";
import { SUBPROTOCOL } from "./session/socket.js";
import type { ClientOptions } from "./settings.js";

export * from "./index.js";

const USER_AGENT = "rpcnet/0.2.0 (Node)";
const CLOSE_TIMEOUT = 1000;

/** Connects to the server at a `wss://` or `ws://` URL. Rejects with an `RpcError` if that fails. */
export async function connect(url: string, options: ClientOptions = {}): Promise<Client> {
  const proxy = proxyFor(url, options.proxy);
  const open = (onBytes: () => void) => openSocket(url, options, proxy, onBytes);
  return Client.connect(url, { open, openDelayMax: 0, defer: nextTick }, options);
}

function openSocket(url: string, { ca, headers }: ClientOptions, proxy: string | undefined, onBytes: () => void) {
  const tunnel = new AbortController();
  const socket = new WebSocket(url, SUBPROTOCOL, {
    ca,
    agent: proxy === undefined ? undefined : new HttpsProxyAgent(proxy, { signal: tunnel.signal }),
    headers: { "User-Agent": USER_AGENT, ...(typeof headers === "function" ? headers() : headers) },
    perMessageDeflate: false,
    maxPayload: RECORD_BYTES_MAX,
    closeTimeout: CLOSE_TIMEOUT,
  });
  // A listener that is added before the socket is open would take the first bytes away from it.
  socket.once("upgrade", (response) => socket.once("open", () => response.socket.on("data", onBytes)));
  socket.once("close", () => tunnel.abort()); // The agent itself would wait forever for a proxy that does not answer.
  return socket;
}
