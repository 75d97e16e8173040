// The errors of calls, and their statuses on the wire.

const STATUSES = {
  0x10: ["unknownMethod", "the server does not have this method: compare the versions of the service"],
  0x11: ["overloaded", "the server is overloaded: retry later"],
  0x12: ["draining", "the server is shutting down"],
  0x13: ["messageTooLarge", "the request is too large for the server"],
  0x14: ["serialization", "the server cannot decode the request: compare the versions of the service"],
  0x15: ["deadlineExceeded", "the deadline had passed before the handler started"],
  0x16: ["protocol", "the server does not support a feature of the request"],
  0x17: ["cancelled", "the call was cancelled before its handler ran"],
  0x18: ["unauthenticated", "the server does not accept the caller's credentials"],
  0x19: ["permissionDenied", "the server does not permit this call"],
  0x1a: ["resourceExhausted", "the caller has exceeded a limit: retry later"],
  0x20: ["internal", "the handler failed: see the log of the server"],
  0x21: ["cancelled", "the call was cancelled and its handler stopped"],
  0x22: ["deadlineExceeded", "the deadline passed and the handler was stopped"],
  0x23: ["messageTooLarge", "the response is too large"],
  0x24: ["connection", "the server stopped before the handler had finished"],
  0x25: ["overloaded", "the server discarded the response: the client reads too slowly"],
  0x26: ["unauthenticated", "the login ended and the handler was stopped"],
} as const;
type KnownStatus = keyof typeof STATUSES;
const SERVER_STOPPED = 0x24;

/** The classes of application errors, in the order of their numbers on the wire. */
export const CLASSES = ["invalid", "notFound", "conflict", "denied", "unavailable", "internal"] as const;
export type ErrorClass = (typeof CLASSES)[number];

/** What has failed. The kinds match Rust's `ErrorKind`. */
export type ErrorKind = (typeof STATUSES)[KnownStatus][0] | "application" | "configuration" | "tls" | "truncated";

/** Whether the handler of a failed call has run. A call with `"no"` is always safe to repeat. */
export type Executed = "no" | "maybe" | "yes";

/** The failure of a call or of a connection. */
export class RpcError extends Error {
  override name = "RpcError";

  constructor(
    readonly kind: ErrorKind,
    readonly executed: Executed,
    message: string,
    cause?: unknown,
  ) {
    super(message, cause === undefined ? undefined : { cause });
  }
}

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

/** Input that violates the protocol. It closes the connection. */
export class Violation extends RpcError {
  constructor(what: string) {
    super("protocol", "maybe", `the peer violated the protocol: ${what}`);
  }
}

/** Returns the error for a response whose status is neither success nor an application error. */
export function statusError(status: number, detail: string): RpcError {
  const [kind, text] = STATUSES[status as KnownStatus] ?? ["protocol", `the response has the unknown status ${status}`];
  return new RpcError(kind, executedOf(status), detail ? `${text} (${detail})` : text);
}

function executedOf(status: number): Executed {
  if (status === SERVER_STOPPED) return "maybe"; // The call is treated like one whose connection was lost.
  if (status >= 0x10 && status < 0x20) return "no";
  return status >= 0x20 && status < 0x30 ? "yes" : "maybe";
}

export const tooLarge = (limit: number, executed: Executed) =>
  new RpcError("messageTooLarge", executed, `a message exceeds ${limit} bytes: use a stream, or raise the limit`);
export const withExecuted = (error: RpcError, executed: Executed, prefix = "") =>
  new RpcError(error.kind, executed, prefix + error.message, error.cause);
export const invalid = (message: string) => new RpcError("configuration", "no", message);
export const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));
