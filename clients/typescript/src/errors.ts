// The errors of calls.

import { shareClass } from "./copies.js";
import type { StatusKind } from "./session/statuses.js";

/** The classes of application errors, in the order of their numbers on the wire. */
export const CLASSES = ["invalid", "notFound", "conflict", "denied", "unavailable", "internal"] as const;
export type ErrorClass = (typeof CLASSES)[number];

/**
 * What has failed. The kinds match Rust's `ErrorKind`, in camel case.
 *
 * A call fails as `serialization` if a value does not fit its type, as `unknownMethod` if it would lose data because
 * the server has another version of the service, and as `noWorker`, without having run, if a director has no worker for
 * it.
 */
export type ErrorKind = StatusKind | "application" | "configuration" | "tls" | "truncated";

/** Whether the handler of a failed call has run. A call with `"no"` is always safe to repeat. */
export type Executed = "no" | "maybe" | "yes";

/** A value that the client or a type on the server has rejected. The error has the kind `serialization`. */
export interface InvalidArgument {
  /** The path of the value, such as `form.lines[2].email`: the argument, and then the fields as serde names them. */
  readonly field: string;
  /** Why the value was rejected, such as `must contain an @`. */
  readonly reason: string;
}

/**
 * The failure of a call or of a connection.
 *
 * The stack names the function that made the call, also for a stream. If the server or a proxy has closed the
 * connection, the message includes the close code and reason.
 */
export class RpcError extends Error {
  override name = "RpcError";

  constructor(
    readonly kind: ErrorKind,
    readonly executed: Executed,
    message: string,
    cause?: unknown,
    /** The value that the client or the server has refused, if that is the cause. */
    readonly invalidArgument?: InvalidArgument,
  ) {
    super(message, cause === undefined ? undefined : { cause });
  }
}
shareClass(RpcError, "RpcError");

/** The error that the handler of `method` has returned. */
export class ApplicationError<E = unknown> extends RpcError {
  override name = "ApplicationError";

  constructor(
    readonly method: string,
    readonly value: E,
    readonly errorClass?: ErrorClass,
  ) {
    super("application", "yes", `${method} failed${typeof value === "string" ? `: ${value}` : ""}`);
  }
}
shareClass(ApplicationError, "ApplicationError");

/** Input that violates the protocol. It closes the connection. */
export class Violation extends RpcError {
  constructor(what: string) {
    super("protocol", "maybe", `the peer violated the protocol: ${what}`);
  }
}

export const tooLarge = (limit: number, executed: Executed) =>
  new RpcError("messageTooLarge", executed, `a message exceeds ${limit} bytes: use a stream, or raise the limit`);
export const withExecuted = (error: RpcError, executed: Executed, prefix = "") =>
  new RpcError(error.kind, executed, prefix + error.message, error.cause, error.invalidArgument);
export const cancelled = (cause?: unknown) => new RpcError("cancelled", "no", "the call was cancelled", cause);
export const invalid = (message: string) => new RpcError("configuration", "no", message);
export const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));
