// The application's code around outgoing calls.

import { cancelled, type ErrorKind, invalid, RpcError } from "./errors.js";
import type { Call } from "./session/call.js";
import { handled } from "./source.js";

const ABANDONED = cancelled();

const enum State {
  new,
  running,
  failed,
  succeeded,
}

/** How a call has ended. An exception of the application's own code counts as `"cancelled"`. */
export type Outcome = "ok" | ErrorKind;

/** A call, as an interceptor sees it. */
export interface OutgoingCall {
  /** The name, as `Service.method`. */
  readonly method: string;
  /** The arguments, which are already encoded. Changing them has no effect. */
  readonly args: unknown;
  /** The entries that interceptors add. They replace entries of the client's and the call's options. */
  readonly metadata: Map<string, string | Uint8Array>;
  /** Resolves when the call has ended, including its stream. Never rejects. */
  readonly ended: Promise<Outcome>;
}

/**
 * Runs around a call with all its attempts, and around each resumption of a stream.
 *
 * `next()` resolves with the response, or when a stream has started. After a failure, calling it again repeats the call
 * within the same deadline. If the call has already taken a request from its iterable, `next()` rejects with the same
 * error instead.
 *
 * If the interceptors return or throw while `next()` is pending, the call is cancelled, and a later `next()` sends
 * nothing.
 *
 * This interceptor sends a W3C trace context with `@opentelemetry/api`, without creating a span:
 *
 * ```ts
 * const trace: Interceptor = (call, next) => {
 *   propagation.inject(context.active(), call.metadata, { set: (entries, name, value) => entries.set(name, value) });
 *   return next();
 * };
 * ```
 */
export type Interceptor = <T>(call: OutgoingCall, next: () => Promise<T>) => Promise<T>;

/** Returns an interceptor that logs a line such as `Numbers.sum: ok in 3 ms` per call, without values or metadata. */
export function logCalls(log: (line: string) => void = console.log): Interceptor {
  return (call, next) => {
    const start = performance.now();
    void call.ended.then((outcome) => log(`${call.method}: ${outcome} in ${Math.ceil(performance.now() - start)} ms`));
    return next();
  };
}

/** Runs `send` inside the client's interceptors. An interceptor that hangs does not delay an abort. @internal */
export function intercept<T>(call: Call, args: unknown, send: () => Promise<T>, isRepeatable = () => true): Promise<T> {
  const { interceptors } = call.calls.defaults;
  if (!interceptors?.length) return send();
  const { name, streamsResponses } = call.method.definition;
  const ended = call.outcome();
  call.metadata = new Map();
  const outgoing = { method: name, args, metadata: call.metadata, ended };
  let state: State = State.new;
  let latest: Promise<T>;

  async function sendOnce(): Promise<T> {
    if (!call.calls.has(call)) throw call.error ?? ABANDONED;
    state = State.running;
    try {
      const result = await send();
      state = State.succeeded;
      call.attempts.noteExecuted("yes");
      return result;
    } catch (error) {
      state = State.failed;
      if (error instanceof RpcError) call.attempts.noteExecuted(error.executed);
      throw error;
    }
  }

  const run = async (index: number): Promise<T> => {
    if (index < interceptors.length) return interceptors[index](outgoing, () => handled(run(index + 1)));
    if (state === State.new || (state === State.failed && isRepeatable())) latest = sendOnce();
    return latest;
  };

  function check(result: T): T {
    if (streamsResponses && state !== State.succeeded) throw invalid("an interceptor must return the result of next()");
    return result;
  }

  return new Promise((resolve, reject) => {
    const returned = run(0).then(check).then(resolve, reject);
    // The interceptors may have returned without waiting for `next`.
    void returned.then(() => ended).then(() => state === State.running && call.stop(ABANDONED));
    // The timer lets the error of an interrupted attempt pass through the interceptors first.
    void ended.then(() => call.error && setTimeout(reject, 0, call.error));
  });
}
