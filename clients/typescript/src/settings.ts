// The options of clients and calls, and the checked form of a client's.

import { invalid, type RpcError } from "./errors.js";
import { logHandlerError } from "./handler-log.js";
import type { Interceptor } from "./interceptors.js";
import type { LivenessSettings } from "./lifecycle/liveness.js";
import type { LifecycleSettings } from "./lifecycle/states.js";
import type { Entries, Metadata, MetadataInit } from "./metadata.js";
import { Pacer } from "./pacer.js";
import type { Route, Service } from "./session/handler.js";
import { handled, type Source } from "./source.js";
import { DELAY_MAX } from "./timers.js";
import type { UrlSource } from "./url.js";

/** The settings of a client. Times are in milliseconds. Browsers and workerd ignore the options for Node. */
export interface ClientOptions {
  /** The certificates that the client trusts, as PEM. Only for Node; the default is Node's list. */
  ca?: string | Uint8Array;
  /** The client's certificate chain, as PEM. Only for Node. */
  cert?: string | Uint8Array;
  /** The private key of `cert`, as PEM. Only for Node. */
  key?: string | Uint8Array;
  /** An `http.Agent` that opens the connections, in place of any proxy. Only for Node. */
  agent?: object;
  /**
   * Headers for the HTTP request that opens a connection, in the same forms as `metadata`. Only for Node; the default
   * is a `User-Agent`. A function is called for each request.
   */
  headers?: Source<Entries<string>>;
  /** The URL of an HTTP proxy, or `false` for none. Only for Node; the default comes from `HTTPS_PROXY` and its kin. */
  proxy?: string | false;
  /**
   * The timeout of calls, if neither the call nor the method sets one. The default is 30 s. With a stream of requests,
   * it counts from the last request that was sent or that the handler has read. It does not limit a stream of responses
   * that has started.
   */
  timeout?: number;
  /** Limits each attempt to connect, and the wait of calls after a loss of the connection. The default is 10 s. */
  connectTimeout?: number;
  /**
   * How long the server may be silent before running calls give up on it. Idempotent calls then also start on a new
   * connection; the others fail, but not before 30 s. By default, idempotent calls wait for about 2 s, and the others
   * for the server's silence timeout, which also limits this one.
   */
  silenceTimeout?: number;
  /** Ends a connection on which nothing has arrived for this time, even below 30 s. It is unset by default. */
  idleTimeout?: number;
  /**
   * The shortest and the longest delay between attempts to reconnect, also while earlier ones have no answer. The
   * default is 20 ms and 10 s.
   */
  reconnectBackoff?: [number, number];
  /**
   * Makes calls wait until their deadline while the server is unreachable. The default is `false`. With this option,
   * `connect` keeps trying for `connectTimeout` if that is set, and otherwise for `timeout`, but at least 10 s.
   */
  waitForReady?: boolean;
  /** The size of the largest message that the client accepts, in bytes. The default is 4 MiB. */
  maxMessageSize?: number;
  /**
   * Metadata for all calls: an object, `Headers`, an array of pairs, or a function that returns one of these. Values
   * are strings or `Uint8Array`s. Anything else, including an iterator, fails the call with the kind `configuration`.
   *
   * The function may be async, counts towards the call's timeout, and must not call the same client. It runs for each
   * attempt. Once the client knows that the server has authentication, the function runs only at the start of a call,
   * of an interceptor's `next()` and of a stream's resumption, so that a waiting call cannot get the next user's token.
   */
  metadata?: Source<MetadataInit | undefined>;
  /** Functions that run around each call. The first one is the outermost. */
  interceptors?: Interceptor[];
  /** The services that the server can call on this client's connections. */
  services?: Service[];
  /**
   * Receives what a handler throws, other than its application error, and the calls that `allow` has refused. By
   * default, they go to the console. If the exception is a server's refusal of a value, the default logs only the
   * argument and the kind of mistake, because the rest can quote the value. Your own function gets the whole exception.
   */
  onHandlerError?: (error: unknown, method: string) => void;
}

/** The settings of a call. */
export interface CallOptions {
  /** Cancels the call. */
  signal?: AbortSignal;
  /** Limits the whole call, including retries and all of a stream, in milliseconds. */
  timeout?: number;
  /** Metadata for this call, in the same forms as the client's `metadata`. */
  metadata?: Source<MetadataInit | undefined>;
  /** Receives the metadata of the response, if there is any, when a stream starts and when a call ends. */
  onMetadata?: (metadata: Metadata) => void;
}

/** What differs between browsers and Node. @internal */
export interface Platform {
  /** Opens a WebSocket. Calls `onBytes` for the parts of messages, if the platform shows them. */
  open(url: string, onBytes: () => void): WebSocket | Promise<WebSocket>;
  /** Returns the error for a failure of a WebSocket whose cause it recognizes. Pages do not have this. */
  explain?(detail: string, cause: object | undefined, isOpen: boolean): RpcError | undefined;
  /** Keeps the process running, or lets it exit. Pages do not have this. */
  keepAlive?(isOn: boolean): void;
  /** Throws if the running code cannot use the client's sockets and timers. Only workerd has this. */
  checkUse?(): void;
  /** The time for which the platform may hold back an attempt to connect. */
  openDelayMax: number;
  /** Runs a task after all pending promise callbacks. */
  defer(task: () => void): void;
  /** Runs a task after the event loop has had a turn for its timers and sockets. */
  nextTurn(task: () => void): void;
}

/** @internal */
export interface Settings extends LifecycleSettings {
  platform: Platform;
  pacer: Pacer;
  url: UrlSource;
  interceptors: Interceptor[];
  server: string; // The host and port of the latest attempt. The rest of a URL may be secret.
  timeout: number;
  tolerance?: number;
  idleTimeout?: number; // The server is told this timeout.
  waitForReady: boolean;
  maxMessageSize: number;
  metadata?: Source<MetadataInit | undefined>;
  routes?: Map<bigint, Route>;
  onHandlerError(error: unknown, method: string): void;
}

const enum Default {
  timeout = 30_000,
  connectTimeout = 10_000,
  idleTimeout = timeout,
  maxMessageSize = 4 * 1024 * 1024,
}
const BACKOFF = [20, 10_000];

/** Checks the options, and adds the defaults. @internal */
export function settingsOf(url: UrlSource, platform: Platform, options: ClientOptions): Settings {
  [url, options.metadata, options.headers].forEach(handled);
  const optional = (name: keyof ClientOptions) =>
    options[name] === undefined ? undefined : limit(name, options[name]);
  const tolerance = optional("silenceTimeout");
  const backoff = options.reconnectBackoff ?? BACKOFF;
  return {
    platform,
    pacer: new Pacer((task) => platform.nextTurn(task)),
    url,
    interceptors: [...(options.interceptors ?? [])],
    server: "the server",
    timeout: optional("timeout") ?? Default.timeout,
    connectTimeout: optional("connectTimeout") ?? Default.connectTimeout,
    tolerance,
    idleTimeout: optional("idleTimeout") ?? (tolerance && Math.max(tolerance, Default.idleTimeout)),
    backoffMin: limit("reconnectBackoff", backoff[0]),
    backoffMax: limit("reconnectBackoff", backoff[1]),
    waitForReady: Boolean(options.waitForReady),
    maxMessageSize: optional("maxMessageSize") ?? Default.maxMessageSize,
    metadata: options.metadata,
    routes: options.services && routesOf(options.services),
    onHandlerError: options.onHandlerError ?? logHandlerError,
  };
}

/** Combines the client's timeouts with the server's idle timeout, where 0 means none. @internal */
export function livenessSettings({ idleTimeout, tolerance }: Settings, ofServer: number): LivenessSettings {
  const shorter = Math.min(idleTimeout ?? Infinity, ofServer || Infinity);
  return { timeout: shorter === Infinity ? Default.idleTimeout : shorter, tolerance };
}

function limit(name: string, value: unknown): number {
  if (typeof value === "number" && value >= 1 && value <= DELAY_MAX) return value;
  throw invalid(`${name} must be 1 to 2^31 - 1`);
}

function routesOf(services: Service[]): Map<bigint, Route> {
  const list = services.flat();
  const routes = new Map(list.map((route) => [route.method.definition.id, route]));
  if (routes.size !== list.length) throw invalid("a service is listed twice");
  return routes;
}
