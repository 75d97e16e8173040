// The entry point for Node.

import { HttpsProxyAgent } from "https-proxy-agent";
import { nextTick } from "node:process";
import { setImmediate } from "node:timers";
import { type Connection, type UpgradeRequest, WebSocket } from "ws";

import { identityCheckFor, refusePkcs12 } from "./certificates.js";
import { Client } from "./client.js";
import { sendDirectly } from "./direct-send.js";
import { invalid, RpcError, Violation } from "./errors.js";
import { FrameReader } from "./frame-reader.js";
import { repairMasking } from "./masking.js";
import { entriesOf } from "./metadata.js";
import { proxyFor } from "./proxy.js";
import { RECORD_BYTES_MAX } from "./qmux/wire.js";
import { SUBPROTOCOL } from "./session/socket.js";
import type { ClientOptions, Platform } from "./settings.js";
import { evaluate, isPromise } from "./source.js";
import { keepAlive } from "./timers.js";
import type { UrlSource } from "./url.js";

export * from "./index.js";

const USER_AGENT = "rpcnet/0.3.0 (Node)";
const CLOSE_TIMEOUT = 1000;
const TLS_CODES = /CERT|SSL|TLS|SIGNATURE|INVALID_(CA|PURPOSE)|PATH_LENGTH|^UNSPECIFIED$/;
const TEMPORARY_STATUSES = /^(404|408|421|425|429|[5-9]..)$/; // Proxies return these while their server restarts.
const enum HttpStatus {
  ok = 200,
  proxyAuthenticationRequired = 407,
}

/** An error of `ws`. If a proxy has refused the tunnel, `openSocket` adds its status. */
interface Failure {
  code?: unknown;
  tunnelStatus?: number;
}

/** Connects to the server at a `wss://` or `ws://` URL. Rejects with an `RpcError` if that fails. */
export async function connect(url: UrlSource, options: ClientOptions = {}): Promise<Client> {
  return Client.connect(url, platformFor(options), options);
}

/** Returns a client that connects at its first call. Throws an `RpcError` if an option is invalid. */
export function createClient(url: UrlSource, options: ClientOptions = {}): Client {
  return Client.create(url, platformFor(options), options);
}

function platformFor(options: ClientOptions): Platform {
  if (options.agent && options.proxy) throw invalid("the options agent and proxy exclude each other: remove one");
  if (!options.cert !== !options.key) throw invalid("a client certificate needs both options, cert and key");
  return {
    open: (url, onBytes) => openSocket(url, options, onBytes),
    explain,
    openDelayMax: 0,
    defer: nextTick,
    nextTurn: setImmediate,
    keepAlive: keepAlive(),
  };
}

/** Recognizes the errors of WebSocket framing, of the tunnel, of TLS and of the upgrade. */
function explain(detail: string, cause: Failure | undefined, isOpen: boolean): RpcError | undefined {
  const code = String(cause?.code);
  if (code.startsWith("WS_ERR")) return new Violation(detail);
  if (isOpen) return undefined;
  if (cause?.tunnelStatus) return tunnelError(cause.tunnelStatus, cause);
  if (TLS_CODES.test(code)) return new RpcError("tls", "no", `${detail}: check ca, cert and key`, cause);
  const status = /server response: (\d+)/.exec(detail)?.[1];
  if (!status) return undefined;
  const message = `the upgrade to WebSocket got the HTTP status ${status}`;
  if (TEMPORARY_STATUSES.test(status)) {
    return new RpcError("connection", "no", `${message}: check the URL, and that the server runs`, cause);
  }
  return new RpcError("protocol", "no", `${message}: check the URL and the options headers and proxy`, cause);
}

function tunnelError(status: number, cause: Failure): RpcError {
  const message = `the proxy refused the tunnel with the HTTP status ${status}`;
  if (TEMPORARY_STATUSES.test(String(status))) {
    return new RpcError("connection", "no", `${message}: it is overloaded, or cannot reach the server`, cause);
  }
  const advice =
    status === HttpStatus.proxyAuthenticationRequired
      ? "check the user and the password in the proxy's URL"
      : "it must permit CONNECT to this host and port; NO_PROXY or the option proxy avoid it";
  return new RpcError("protocol", "no", `${message}: ${advice}`, cause);
}

async function headersOf({ headers }: ClientOptions): Promise<object> {
  let given: unknown;
  try {
    given = await evaluate(headers);
  } catch (error) {
    throw new RpcError("connection", "no", "the headers function failed", error);
  }
  const entries = entriesOf(given);
  if ([...entries.values()].some(isPromise)) throw invalid("the value of a header is a promise: await it");
  return { "user-agent": USER_AGENT, ...Object.fromEntries(entries) };
}

/**
 * Node 26 hangs up if bytes wait on a socket that it assigns to a request, unless the socket is `connecting`. TLS in a
 * proxy's tunnel is not, so a quick answer to its handshake would fail the request.
 */
function permitQuickHandshake(request: UpgradeRequest): void {
  const assign = request.onSocket?.bind(request);
  if (!assign) return;
  request.onSocket = (socket, error) => {
    if (socket?.secureConnecting && !socket.connecting) {
      socket.connecting = true;
      request.once("socket", () => (socket.connecting = false));
    }
    assign(socket, error);
  };
}

/** Sends the request on a socket that does not keep Node running, which `keepAlive` decides instead. */
function finishRequest(request: UpgradeRequest): void {
  request.once("socket", (socket) => socket.unref?.());
  request.end();
}

async function openSocket(url: string, options: ClientOptions, onBytes: () => void) {
  const { ca, cert, key, agent } = options;
  if (url.startsWith("wss:")) refusePkcs12(options);
  const proxy = agent ? undefined : proxyFor(url, options.proxy);
  const headers = await headersOf(options);
  repairMasking();
  const tunnel = new AbortController();
  let tunnelStatus: number = HttpStatus.ok;
  const [withoutFragment] = url.split("#");
  let connection: Connection | undefined;
  const frames = new FrameReader();
  const onread = {
    buffer: () => frames.room(),
    callback(size: number) {
      const bytes = frames.read(size);
      if (bytes.length > 0) connection?.push(bytes);
      else onBytes();
    },
  };
  const socket = new WebSocket(withoutFragment, SUBPROTOCOL, {
    ca,
    cert,
    key,
    checkServerIdentity: identityCheckFor(url),
    agent: proxy === undefined ? agent : new HttpsProxyAgent(proxy, { signal: tunnel.signal }),
    headers,
    // An agent may pass its options to other sockets, or return a socket that it has opened before.
    onread: agent || proxy !== undefined ? undefined : onread,
    finishRequest(request: UpgradeRequest) {
      request.once("proxyConnect", ({ statusCode }) => (tunnelStatus = statusCode));
      request.once("socket", (assigned) => (connection = assigned));
      permitQuickHandshake(request);
      finishRequest(request);
    },
    perMessageDeflate: false,
    maxPayload: RECORD_BYTES_MAX,
    closeTimeout: CLOSE_TIMEOUT,
  });
  // The agent passes on the proxy's refusal as if it were the server's.
  socket.once("error", (error) => tunnelStatus === HttpStatus.ok || Object.assign(error, { tunnelStatus }));
  socket.once("upgrade", (response) => {
    // The stream of an agent may still refer to a chunk after its write has completed.
    if (!agent) sendDirectly(socket, response.socket);
    // A listener that is added before the socket is open would take the first bytes away from it.
    socket.once("open", () => response.socket.on("data", onBytes));
  });
  socket.once("close", () => tunnel.abort()); // The agent itself would wait forever for a proxy that does not answer.
  return socket;
}
