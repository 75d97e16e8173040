// The retry table of docs/FAILURES.md.

import type { ErrorClass, ErrorKind, Executed } from "../errors.js";

/** The facts about an error that the table needs. */
export type Failure = { kind: ErrorKind; executed: Executed; errorClass?: ErrorClass };

/** A `"retry"` counts towards `ATTEMPTS_MAX`, and a `"resend"` does not. Both need another connection. */
export type Verdict = "resend" | "retry" | "fail";

export const ATTEMPTS_MAX = 3;

/** The limits of the pauses between the calls of a resumable stream, in milliseconds. */
export const RESUMPTION_PAUSE_MIN = 50;
export const RESUMPTION_PAUSE_MAX = 2000;

interface Row {
  /** The verdict if the handler did not run. */
  notRun: Verdict;
  /** The outcomes after which an idempotent call is retried. */
  retriedIfIdempotent: Executed[];
  resumes: boolean;
}

const LOST: Row = { notRun: "resend", retriedIfIdempotent: ["maybe", "yes"], resumes: true };
const UNAVAILABLE: Row = { notRun: "retry", retriedIfIdempotent: ["maybe", "yes"], resumes: true };
const PERMANENT: Row = { notRun: "fail", retriedIfIdempotent: [], resumes: false };

const ROWS: Partial<Record<ErrorKind, Row>> = {
  connection: LOST,
  draining: LOST,
  truncated: LOST,
  tls: { notRun: "resend", retriedIfIdempotent: ["maybe", "yes"], resumes: false },
  protocol: { notRun: "retry", retriedIfIdempotent: ["maybe"], resumes: false },
  unknownMethod: { notRun: "resend", retriedIfIdempotent: [], resumes: false },
  serialization: { notRun: "retry", retriedIfIdempotent: [], resumes: false },
  overloaded: UNAVAILABLE,
  resourceExhausted: { notRun: "fail", retriedIfIdempotent: [], resumes: true },
};

function rowOf({ kind, errorClass }: Failure): Row {
  if (kind === "application" && errorClass === "unavailable") return UNAVAILABLE;
  return ROWS[kind] ?? PERMANENT;
}

export function verdictOn(failure: Failure, isIdempotent: boolean): Verdict {
  const row = rowOf(failure);
  if (failure.executed === "no") return row.notRun;
  return isIdempotent && row.retriedIfIdempotent.includes(failure.executed) ? "retry" : "fail";
}

/** Returns whether a resumable stream that has started makes a new call after this failure. */
export function resumesAfter(failure: Failure): boolean {
  if (failure.kind === "unauthenticated") return failure.executed === "yes"; // The login has ended while it ran.
  return rowOf(failure).resumes;
}
