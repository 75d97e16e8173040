// The client's public interface: its calls, its state, and closing.

/// <reference lib="esnext.disposable" preserve="true" />

import { Connector, Demand } from "./connector.js";
import { shareClass } from "./copies.js";
import type { RpcError } from "./errors.js";
import { intercept } from "./interceptors.js";
import type { State } from "./lifecycle/states.js";
import { decode, type Method } from "./method.js";
import { repeat, type Steps } from "./repeat.js";
import { Call, Calls } from "./session/call.js";
import { PART_BYTES_MAX, type Response } from "./session/frames.js";
import type { Items } from "./session/handler.js";
import { type CallOptions, type ClientOptions, type Platform, type Settings, settingsOf } from "./settings.js";
import { type ResponseStream, StreamingCall } from "./streaming.js";
import { DELAY_MAX, Patience, type Timer } from "./timers.js";
import type { UrlSource } from "./url.js";

/**
 * The state of a client's connection.
 *
 * - `"connected"`: the server responds, and new calls are sent.
 * - `"connecting"`: the client is new, or the connection was lost, is draining or is silent. New calls wait.
 * - `"unreachable"`: attempts to connect have failed, or were refused for `connectTimeout`. Browsers hide the reason of
 *   a failure, so each failure counts as a refusal there. New calls wait for one more attempt, or with `waitForReady`
 *   until their deadline.
 * - `"closed"`: `close` has finished. New calls fail.
 */
export type ConnectionState = "connected" | "connecting" | "unreachable" | "closed";
/** The state of a client, with `"unauthenticated"` in place of `"connected"` if the server has refused the login. */
export type ClientStatus = ConnectionState | "unauthenticated";
type Listener = (state: ConnectionState, error?: RpcError) => void;

const PUBLIC_STATES: Record<State, ClientStatus> = {
  connecting: "connecting",
  ready: "connected",
  unauthenticated: "unauthenticated",
  silent: "connecting",
  down: "unreachable",
  closed: "closed",
};
const enum Default {
  closeTimeout = 10_000,
}

/** The part of a `Client` that generated clients use. A client in Vue's `ref` has this type, too. */
export type Channel = Pick<Client, "call" | "stream">;

/**
 * A connection to a server, which is replaced when it is lost. Generated clients share it.
 *
 * Errors, retries, deadlines, backpressure and the resumption of streams follow the rules of the Rust client. There is
 * no compression, and no load balancing over several servers.
 *
 * A call encodes its arguments when it starts, so changing them later has no effect. Waiting calls share one copy of a
 * byte array of 8 KiB or more while its content stays the same. Each call has its own copy of other values, and of the
 * arguments of a resumable stream.
 *
 * A call belongs to the user who started it, and is never sent as another user. When `user` changes, the previous
 * user's calls and streams fail as `unauthenticated`.
 *
 * In Cloudflare's workerd, a client belongs to the request or Durable Object that uses it first. In any other request,
 * calls, `connect`, `reconnect` and `close` fail with the kind `configuration`.
 */
export class Client {
  #state: ClientStatus | "idle" = "idle";
  #demand: Demand = Demand.none;
  #reconnects = 0; // The calls of `reconnect` that wait for their result.
  readonly #settings: Settings;
  readonly #calls: Calls;
  readonly #connector: Connector;
  readonly #listeners = new Set<Listener>();
  #closed?: Promise<void>;
  #closeTimer?: Timer;
  /** In a public member, `this` may be a `Proxy`, such as Vue's `ref`, which lacks the fields with `#`. */
  private readonly self = () => this;

  private constructor(settings: Settings) {
    this.#settings = settings;
    this.#calls = new Calls(settings, () => this.#onUse());
    this.#connector = new Connector(settings, this.#calls, {
      demand: () => this.#currentDemand(),
      onState: (state, error) => this.#setState(PUBLIC_STATES[state], error),
      onClosed: () => this.#finishClosing(),
    });
  }

  /** @internal */
  static create(url: UrlSource, platform: Platform, options: ClientOptions): Client {
    return new Client(settingsOf(url, platform, options));
  }

  /** @internal */
  static async connect(url: UrlSource, platform: Platform, options: ClientOptions): Promise<Client> {
    const settings = settingsOf(url, platform, options);
    const client = new Client(settings);
    const waitsLikeCall = settings.waitForReady && !options.connectTimeout;
    const timeout = Math.max(settings.connectTimeout, waitsLikeCall ? settings.timeout : 0);
    if (await client.#start(timeout)) return client;
    const error = client.#connector.unreachable();
    void client.close(0);
    throw error;
  }

  /** Makes the first attempts to connect. Returns whether one has succeeded. */
  #start(timeout: number): Promise<boolean> {
    const { waitForReady } = this.#settings;
    this.connect();
    this.#demand = Demand.urgent;
    return new Promise((resolve) => {
      const finish = (isConnected: boolean) => {
        this.#demand = Demand.background;
        patience.stop();
        stopWatching();
        resolve(isConnected);
      };
      const patience = new Patience(timeout, () => finish(false));
      const stopWatching = this.watch((state, error) => {
        const keepsWaiting = waitForReady && (error?.kind === "connection" || error?.kind === "draining");
        if (!keepsWaiting) finish(state === "connected");
      });
    });
  }

  /**
   * Starts to connect without a call, for example to receive calls. The client then stays connected, and keeps Node
   * running, until `close`. `watch` reports the result.
   */
  connect(): void {
    const self = this.self();
    if (self.#closed) return;
    self.#settings.platform.checkUse?.();
    self.#demand = Demand.background;
    self.#onUse();
    self.#connector.start();
  }

  /**
   * Drains the connection and opens a new one, for example after a login or a logout. Resolves when the next attempt
   * has a result, which `status` and `user` show. Never rejects, except in another request of workerd.
   *
   * Calls that were started without a user before `reconnect` are never sent with a user. So an interceptor that renews
   * a cookie must only call `next()` again: `reconnect` would make the interceptor's own call fail.
   */
  async reconnect(): Promise<void> {
    const self = this.self();
    if (self.#closed) return;
    self.#settings.platform.checkUse?.();
    self.#reconnects++;
    self.#onUse();
    self.#connector.reconnect();
    await new Promise<void>((resolve) => {
      const stopWatching = this.watch(() => {
        stopWatching();
        resolve();
      });
    });
    self.#reconnects--;
    self.#onUse();
  }

  #currentDemand(): Demand {
    if (this.#reconnects > 0) return Demand.urgent;
    return this.#calls.size > 0 && this.#demand === Demand.none ? Demand.background : this.#demand;
  }

  /** Reacts to `connect`, and to the start or the end of a call or of `reconnect`. */
  #onUse(): void {
    const { platform, routes } = this.#settings;
    if (this.#state === "closed") return;
    if (this.#state === "idle") {
      // Only a process that serves nothing is left to exit between its calls.
      if (routes || !platform.keepAlive) this.#demand = Demand.background;
      this.#state = "connecting";
    }
    platform.keepAlive?.(this.#currentDemand() !== Demand.none);
  }

  /** The state of the connection. `watch` reports changes. */
  get state(): ConnectionState {
    return this.status === "unauthenticated" ? "connected" : this.status;
  }

  /**
   * Equals `state`, but is `"unauthenticated"` if the server has refused the connection's credentials. `state` is then
   * `"connected"`, `watch` reports an error of the kind `unauthenticated`, and calls of protected methods fail without
   * waiting for a login.
   */
  get status(): ClientStatus {
    const self = this.self();
    return self.#state === "idle" ? "connecting" : self.#state;
  }

  /**
   * The id of the latest connection's user, who owns new calls. An outage keeps it, and `reconnect` clears it. A token
   * in `metadata` does not set it.
   */
  get user(): string | undefined {
    return this.self().#calls.user;
  }

  /** Calls `listener` when the state changes or an attempt to connect fails. Returns a function that stops this. */
  watch(listener: Listener): () => void {
    const self = this.self();
    self.#listeners.add(listener);
    return () => self.#listeners.delete(listener);
  }

  /**
   * Waits for the calls in flight of both directions, and closes. Handlers can still make calls meanwhile. Calls that
   * outlast `timeout` fail; the default is 10 s. `await using client = createClient(url)` also closes the client.
   */
  close(timeout: number = Default.closeTimeout): Promise<void> {
    const self = this.self();
    if (self.#closed) return self.#closed;
    self.#settings.platform.checkUse?.();
    self.#closed = new Promise((resolve) => this.watch((state) => state === "closed" && resolve()));
    const timeLeft = Math.max(1, Math.min(timeout, DELAY_MAX));
    self.#closeTimer = setTimeout(() => self.#connector.cut(), timeLeft);
    self.#connector.close(timeLeft);
    self.#calls.paused.forEach((wake) => wake());
    return self.#closed;
  }

  /** Closes the client at the end of `await using`. Without the symbol, a browser gets a member named `undefined`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Calls a method that returns one value. Generated clients call this. */
  async call<A, R, E, Q>(method: Method<A, R, E, Q>, args: A, options: CallOptions = {}, items?: Items<Q>): Promise<R> {
    const self = this.self();
    self.#settings.platform.checkUse?.();
    const { definition } = method;
    if (definition.requests) return this.stream(method, args, options, items).started as Promise<R>;
    const call = new Call(self.#calls, method, options);
    try {
      const message = self.#connector.encode(method, args);
      const steps: Steps<Response, R> = {
        send: (attempt) =>
          message.length > PART_BYTES_MAX || call.waitsForMemory
            ? attempt.caller.unaryOnStream(attempt, message)
            : attempt.caller.unary(attempt, message),
        accept: (response) => decode(definition.response, call.check(response)),
      };
      return await intercept(call, args, () => repeat(call, self.#connector, steps));
    } catch (error) {
      call.end(error);
      throw call.explain(error, new Error());
    } finally {
      call.end();
    }
  }

  /** Calls a method that returns a stream. Generated clients call this. */
  stream<A, R, E, Q>(method: Method<A, R, E, Q>, args: A, options: CallOptions = {}, items?: Items<Q>) {
    const self = this.self();
    self.#settings.platform.checkUse?.();
    const call = new Call(self.#calls, method, options);
    return new StreamingCall<R>(call, self.#connector, args, items) as ResponseStream<R>;
  }

  #finishClosing(): void {
    if (this.#state === "closed") return;
    clearTimeout(this.#closeTimer);
    this.#settings.platform.keepAlive?.(false);
    this.#setState("closed");
  }

  #setState(status: ClientStatus, error?: RpcError): void {
    this.#state = status;
    const { state } = this;
    for (const listener of this.#listeners) {
      // A listener that throws, or that closes the client, must not interrupt the change.
      queueMicrotask(() => this.#listeners.has(listener) && listener(state, error));
    }
  }
}
shareClass(Client, "Client");
