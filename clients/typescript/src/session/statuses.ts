// The errors for the statuses of responses.

import { RpcError } from "../errors.js";
import { Failed, Forwarded, Refused } from "./frames.js";

const STATUSES = {
  0x10: ["unknownMethod", "the server does not have the method: compare the versions of the service"],
  0x11: ["overloaded", "the server is overloaded: retry later"],
  0x12: ["draining", "the server is shutting down"],
  0x13: ["messageTooLarge", "the request is too large"],
  0x14: ["serialization", "the server refused the request"],
  0x15: ["deadlineExceeded", "the deadline passed before the handler started"],
  0x16: ["protocol", "the server does not support the request"],
  0x17: ["cancelled", "the call was cancelled before the handler started"],
  0x18: ["unauthenticated", "the server does not accept the credentials"],
  0x19: ["permissionDenied", "the server does not permit the call"],
  0x1a: ["resourceExhausted", "the caller exceeds a limit: retry later"],
  0x20: ["internal", "the handler failed: see the log of the server"],
  0x21: ["cancelled", "the call was cancelled and the handler was stopped"],
  0x22: ["deadlineExceeded", "the deadline passed and the handler was stopped"],
  0x23: ["messageTooLarge", "the response is too large"],
  0x24: ["connection", "the server stopped before the handler ended"],
  0x25: ["overloaded", "the server discarded the response: the client reads too slowly"],
  0x26: ["unauthenticated", "the login ended and the handler was stopped"],
} as const;
const NO_WORKER = ["noWorker", "the director has no worker for the call"] as const;
/** The first status of each range. */
const enum Range {
  refused = 0x10,
  failed = 0x20,
  end = 0x30,
}
type KnownStatus = keyof typeof STATUSES;
export type StatusKind = (typeof STATUSES)[KnownStatus][0] | "noWorker";
const INVALID_ARGUMENT = /^invalid argument `([^`]*)`: (.*)/s;
const BUDGET_FULL = "memory budget full: see `with_memory_budget`";

/** A server has refused the call for lack of memory. A unary call can be repeated to wait for it. */
export class BudgetFull extends RpcError {}

/** A server has stopped the call, or a director has lost its worker. In both cases, a retry takes another way. */
export class Stopped extends RpcError {}

/** Returns the error for a response whose status is neither success nor an application error. */
export function statusError(status: number, detail: string, forwarded = 0): RpcError {
  const lacksWorker = status === Refused.overloaded && forwarded & Forwarded.noWorker;
  const known = lacksWorker ? NO_WORKER : STATUSES[status as KnownStatus];
  const [kind, text] = known ?? ["protocol", `unknown status ${status}`];
  const [, field, reason] = INVALID_ARGUMENT.exec(detail) ?? [];
  if (status === Refused.malformed && field) return new RpcError(kind, "no", detail, undefined, { field, reason });
  const message = detail ? `${text} (${detail})` : text;
  if (status === Failed.stopped) return new Stopped(kind, "maybe", message);
  const isUnknown = forwarded & Forwarded.uncertain || status < Range.refused || status >= Range.end;
  if (status === Refused.overloaded && detail === BUDGET_FULL && !isUnknown) return new BudgetFull(kind, "no", message);
  return new RpcError(kind, isUnknown ? "maybe" : status < Range.failed ? "no" : "yes", message);
}
