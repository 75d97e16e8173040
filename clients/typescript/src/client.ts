// The client: it keeps a connection, and repeats calls where that is safe.

import { invalid, RpcError, withExecuted } from "./errors.js";
import type { MetadataInit } from "./metadata.js";
import { decode, encode, type Method } from "./method.js";
import { Call, type CallOptions, Calls, DELAY_MAX, type Waiters } from "./session/call.js";
import { type Caller, SILENT } from "./session/caller.js";
import { Connection, type Platform, type Settings } from "./session/connection.js";
import { PART_BYTES_MAX } from "./session/frames.js";
import type { Items, Service } from "./session/handler.js";
import { type ResponseStream, StreamingCall } from "./streaming.js";

/** The settings of a client. Times are in milliseconds. */
export interface ClientOptions {
  /** The certificates that the client trusts, as PEM. Only for Node; the default is Node's list. */
  ca?: string | Uint8Array;
  /** The timeout of calls, if neither the call nor the method sets one. The default is 30 s. */
  timeout?: number;
  /** Limits each attempt to connect, and the wait of calls after a loss of the connection. The default is 10 s. */
  connectTimeout?: number;
  /** With pings unanswered, new and idempotent calls move to a new connection after this time. The default is 2 s. */
  silenceTimeout?: number;
  /** With pings unanswered, the other calls fail after this time. The default is 30 s. */
  idleTimeout?: number;
  /** The shortest and the longest delay between attempts to reconnect. The default is 20 ms and 10 s. */
  reconnectBackoff?: [number, number];
  /** Makes calls wait until their deadline while the server is unreachable, and `connect` until its timeout. */
  waitForReady?: boolean;
  /** The size of the largest message that the client accepts, in bytes. The default is 4 MiB. */
  maxMessageSize?: number;
  /** Metadata for all calls. A function is called for each attempt, so it can return a fresh token. */
  metadata?: MetadataInit | (() => MetadataInit);
  /** The services that the server can call on this client's connections. */
  services?: Service[];
  /** Receives what a handler throws, other than its application error. The default is `console.error`. */
  onHandlerError?: (error: unknown, method: string) => void;
}

/** The state of a client. Calls wait while it is `"connecting"`, and fail at once while it is `"unreachable"`. */
export type ConnectionState = "connected" | "connecting" | "unreachable" | "closed";
type Listener = (state: ConnectionState, error?: RpcError) => void;

const CLOSED = new RpcError("connection", "no", "the client was closed");
const GONE_AWAY = new RpcError("draining", "no", "the server has asked for a new connection");
const STABLE_AGE = 1000; // The age from which a connection without calls resets the backoff.

/** A connection to a server, which is replaced when it is lost. Generated clients share it. */
export class Client {
  #state: ConnectionState = "connecting";
  readonly #settings: Settings & { server: string; backoff: number[]; waitForReady?: boolean };
  readonly #calls = new Calls();
  readonly #listeners = new Set<Listener>();
  readonly #waiters: Waiters = new Set(); // The calls that wait for a connection.
  readonly #connections = new Set<Connection>(); // Including those that drain.
  #current?: Connection; // The connection for new calls, which may still be opening.
  #connectedAt?: number;
  #failures = 0; // The attempts in a row that have not led to a useful connection.
  #error?: RpcError;
  #retryTimer?: ReturnType<typeof setTimeout>;
  #limitTimer?: ReturnType<typeof setTimeout>; // Makes the client unreachable, or ends the wait of `close`.
  #closed?: Promise<void>;

  private constructor(url: string, platform: Platform, options: ClientOptions) {
    const { timeout = 30_000, connectTimeout = 10_000, idleTimeout = 30_000, maxMessageSize = 4 << 20 } = options;
    const { reconnectBackoff: backoff = [20, 10_000], onHandlerError = console.error, waitForReady } = options;
    const { silenceTimeout = 2000 } = options;
    const limits = { timeout, connectTimeout, silenceTimeout, idleTimeout, maxMessageSize };
    for (const [name, value] of [...Object.entries(limits), ...[0, 1].map((at) => ["reconnectBackoff", backoff[at]])]) {
      if (typeof value !== "number" || !(value >= 1 && value <= DELAY_MAX))
        throw invalid(`${name} must be 1 to 2^31 - 1`);
    }
    const server = /^wss?:\/\/(?:[^/?#]*@)?([^/?#]+)/i.exec(url)?.[1]; // The rest of a URL may be secret.
    if (!server) throw invalid("the URL must start with ws:// or wss://");
    const list = options.services?.flat();
    const routes = list && new Map(list.map((route) => [route.method.definition.id, route]));
    if (routes?.size !== list?.length) throw invalid("a service is listed twice");
    this.#settings = { ...limits, platform, routes, onHandlerError, server, backoff, waitForReady };
    this.#calls.defaults = { timeout, metadata: options.metadata };
  }

  /** @internal */
  static connect(url: string, platform: Platform, options: ClientOptions): Promise<Client> {
    return new Promise((resolve, reject) => {
      const client = new Client(url, platform, options);
      const stop = client.watch((state, error) => {
        if (state === "connecting" && options.waitForReady && error?.kind === "connection") return;
        stop();
        if (state === "connected") return resolve(client);
        reject(client.#unreachable());
        void client.close(0);
      });
      client.#startConnecting();
    });
  }

  get state(): ConnectionState {
    return this.#state;
  }

  /** Calls `listener` when the state changes or an attempt to connect fails. Returns a function that stops this. */
  watch(listener: Listener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Completes the calls in flight of both directions, and closes. Calls that outlast `timeout` fail. */
  close(timeout = 10_000): Promise<void> {
    if (this.#closed) return this.#closed;
    this.#closed = new Promise((resolve) => this.watch((state) => state === "closed" && resolve()));
    [this.#retryTimer, this.#limitTimer].forEach((timer) => clearTimeout(timer));
    const cut = () => this.#connections.forEach((connection) => connection.close(withExecuted(CLOSED, "maybe")));
    this.#limitTimer = setTimeout(cut, (timeout = Math.max(1, Math.min(timeout, DELAY_MAX))));
    this.#waiters.forEach((wake) => wake(CLOSED));
    this.#connections.forEach((connection) => connection.shutDown(timeout));
    this.#finishClosing();
    return this.#closed;
  }

  /** Calls a method that returns one value. Generated clients call this. */
  async call<A, R, E, Q>(method: Method<A, R, E, Q>, args: A, options: CallOptions = {}, items?: Items<Q>): Promise<R> {
    if (method.definition.requests) return this.stream(method, args, options, items).started as Promise<R>;
    const call = new Call(this.#calls, method, options);
    try {
      for (const message = encode(method.definition.args, args, "no"); message.length <= PART_BYTES_MAX;) {
        const caller = this.#current?.caller ?? (await this.#caller(call));
        try {
          return decode(method.definition.response, call.check(await caller.unary(call, message)));
        } catch (error) {
          if (!call.mayRetry(error)) throw error;
        }
      }
    } catch (error) {
      throw call.explain(error);
    } finally {
      call.end();
    }
    return this.stream(method, args, options).started as Promise<R>; // A large request needs a stream of its own.
  }

  /** Calls a method that returns a stream. Generated clients call this. */
  stream<A, R, E, Q>(method: Method<A, R, E, Q>, args: A, options: CallOptions = {}, items?: Items<Q>) {
    const call = new Call(this.#calls, method, options);
    return new StreamingCall<R>(call, () => this.#caller(call), args, items) as ResponseStream<R>;
  }

  /** Waits for a connection that accepts calls. */
  async #caller(call: Call): Promise<Caller> {
    while (!this.#current?.caller) {
      if (this.#closed) throw CLOSED;
      if (this.#state === "unreachable" && !this.#settings.waitForReady) throw this.#unreachable();
      await call.wait(this.#waiters);
    }
    return this.#current.caller;
  }

  #unreachable(): RpcError {
    const error = this.#error ?? new RpcError("connection", "no", "the server did not respond in time");
    return withExecuted(error, "no", `cannot connect to ${this.#settings.server}: `);
  }

  #startConnecting(): void {
    this.#limitTimer = setTimeout(() => this.#setState("unreachable"), this.#settings.connectTimeout);
    this.#retry();
  }

  /** Opens a connection, after a delay that doubles with each failure. Its random part spreads the clients. */
  #retry(): void {
    const [min, max] = this.#settings.backoff;
    const delay = Math.min(min * 2 ** this.#failures * (1 + Math.random()), 2 * max) / 2;
    if (this.#failures++ === 0) this.#open();
    else this.#retryTimer = setTimeout(() => this.#open(), delay);
  }

  #open(): void {
    try {
      const connection: Connection = new Connection(this.#settings, () => this.#update(connection));
      this.#connections.add((this.#current = connection));
    } catch {
      this.#error = invalid("the URL is invalid, or the page may not open it"); // The cause would repeat the URL.
      this.#setState("unreachable");
    }
  }

  #update(connection: Connection): void {
    const [{ caller, mux }, connectedAt] = [connection, this.#connectedAt];
    if (mux.error) this.#connections.delete(connection);
    if (connection === this.#current && (mux.error || caller?.isDraining)) {
      [this.#current, this.#connectedAt] = [undefined, undefined];
      this.#error = mux.error ?? (connection.isSilent ? SILENT : GONE_AWAY);
      if (caller?.hasServed || performance.now() - (connectedAt ?? Infinity) >= STABLE_AGE) this.#failures = 0;
      if (this.#closed) return this.#finishClosing();
      this.#setState(connectedAt === undefined ? this.#state : "connecting");
      return connectedAt === undefined ? this.#retry() : this.#startConnecting();
    }
    if (this.#closed) return this.#finishClosing();
    if (connection.isSilent && this.#current?.caller) this.#calls.forEach((call) => call.move?.());
    if (connection !== this.#current || !caller || connectedAt !== undefined) return;
    [this.#connectedAt, this.#error] = [performance.now(), undefined];
    clearTimeout(this.#limitTimer);
    this.#calls.forEach((call) => call.move?.());
    this.#setState("connected");
  }

  #finishClosing(): void {
    if (this.#connections.size > 0 || this.#state === "closed") return;
    clearTimeout(this.#limitTimer);
    this.#setState("closed");
  }

  #setState(state: ConnectionState, error = state === "closed" ? undefined : this.#error): void {
    this.#state = state;
    this.#waiters.forEach((wake) => wake());
    // A listener that throws, or that closes the client, must not interrupt the change.
    this.#listeners.forEach((listener) =>
      queueMicrotask(() => this.#listeners.has(listener) && listener(state, error)),
    );
  }
}
