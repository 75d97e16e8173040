// The errors for the statuses of responses.

import { type Executed, RpcError } from "../errors.js";
import { Failed, Refused } from "./frames.js";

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
export type StatusKind = (typeof STATUSES)[KnownStatus][0];
const INVALID_ARGUMENT = /^invalid argument `([^`]*)`: (.*)/s;

/** Returns the error for a response whose status is neither success nor an application error. */
export function statusError(status: number, detail: string): RpcError {
  const [kind, text] = STATUSES[status as KnownStatus] ?? ["protocol", `the response has the unknown status ${status}`];
  const [, field, reason] = INVALID_ARGUMENT.exec(detail) ?? [];
  if (status === Refused.malformed && field) return new RpcError(kind, "no", detail, undefined, { field, reason });
  return new RpcError(kind, executedOf(status), detail ? `${text} (${detail})` : text);
}

function executedOf(status: number): Executed {
  if (status === Failed.stopped) return "maybe"; // The call is treated like one whose connection was lost.
  if (status >= 0x10 && status < 0x20) return "no";
  return status >= 0x20 && status < 0x30 ? "yes" : "maybe";
}
