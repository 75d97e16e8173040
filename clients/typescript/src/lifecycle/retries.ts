// The retry table of docs/FAILURES.md, and the count of a call's attempts.

import type { ErrorClass, ErrorKind, Executed } from "../errors.js";

/** The facts about an error that the table needs. */
export type Failure = { kind: ErrorKind; executed: Executed; errorClass?: ErrorClass };

/** A `"retry"` counts towards the limit of attempts, and a `"resend"` does not. Both need another connection. */
export type Verdict = "resend" | "retry" | "fail";

/** The step after a failed attempt: make another one, wait for those that still run, or fail the call. */
export type Next = "start" | "wait" | "end";

const enum Max {
  attempts = 3,
  overlaps = 16, // The attempts that start beside running ones, including uncounted ones.
}

/** The limits of the pauses between the calls of a resumable stream, in milliseconds. */
export const RESUMPTION_PAUSE_MIN = 50;
export const RESUMPTION_PAUSE_MAX = 2000;

interface Row {
  /** The verdict if the handler did not run. */
  notRun: Verdict;
  /** The outcomes after which an idempotent call is retried. */
  retries: Executed[];
  resumes: boolean;
}

const LOST: Row = { notRun: "resend", retries: ["maybe", "yes"], resumes: true };
const UNAVAILABLE: Row = { notRun: "retry", retries: ["maybe", "yes"], resumes: true };
const PERMANENT: Row = { notRun: "fail", retries: [], resumes: false };

const ROWS: Partial<Record<ErrorKind, Row>> = {
  connection: LOST,
  draining: LOST,
  truncated: LOST,
  tls: { notRun: "resend", retries: ["maybe", "yes"], resumes: false },
  protocol: { notRun: "retry", retries: ["maybe"], resumes: false },
  unknownMethod: { notRun: "resend", retries: [], resumes: false },
  serialization: { notRun: "retry", retries: [], resumes: false },
  overloaded: UNAVAILABLE,
  noWorker: UNAVAILABLE, // Only a director reports it to this package, and another one may have a worker.
  resourceExhausted: { notRun: "fail", retries: [], resumes: true },
};

function rowOf({ kind, errorClass }: Failure): Row {
  if (kind === "application" && errorClass === "unavailable") return UNAVAILABLE;
  return ROWS[kind] ?? PERMANENT;
}

export function verdictOn(failure: Failure, isIdempotent: boolean): Verdict {
  const row = rowOf(failure);
  if (failure.executed === "no") return row.notRun;
  return isIdempotent && row.retries.includes(failure.executed) ? "retry" : "fail";
}

/** Returns whether a resumable stream that has started makes a new call after this failure. */
export function resumesAfter(failure: Failure): boolean {
  if (failure.kind === "unauthenticated") return failure.executed === "yes"; // The login has ended while it ran.
  return rowOf(failure).resumes;
}

/** The state machine of one call's attempts. The set contains the running ones. */
export class Attempts<T> extends Set<T> {
  /** Whether an attempt has run. */
  executed: Executed = "no";
  #retries = 0; // The counted attempts that have failed without ending the call.
  #overlapsLeft: number = Max.overlaps;
  readonly #isIdempotent: boolean;

  constructor(isIdempotent = false) {
    super();
    this.#isIdempotent = isIdempotent;
  }

  /** Whether an attempt may start beside the running ones, once they are all silent. */
  get mayStartAnother(): boolean {
    return this.#isIdempotent && this.#overlapsLeft > 0 && this.#retries + this.size < Max.attempts;
  }

  /** Whether only one counted attempt has not failed yet. */
  get isLast(): boolean {
    return this.#retries >= Max.attempts - 1;
  }

  sent(attempt: T): void {
    if (this.size > 0) {
      this.#overlapsLeft--;
      this.noteExecuted("maybe");
    }
    this.add(attempt);
  }

  /**
   * Records the failure of a running attempt. `hasConnection` says whether a further attempt would have one.
   * `isRemedied` replaces the verdict with a resend, because a further attempt avoids the cause of the failure.
   */
  failed(attempt: T, failure: Failure, hasConnection = true, isRemedied = false): Next {
    const verdict = isRemedied ? "resend" : verdictOn(failure, this.#isIdempotent);
    this.delete(attempt);
    this.noteExecuted(failure.executed);
    if (verdict === "fail") {
      if (this.size === 0 || failure.executed === "yes") return "end";
      this.#overlapsLeft = 0;
    }
    if (this.size === 0 && (!hasConnection || (verdict === "retry" && this.isLast))) return "end";
    if (verdict !== "resend") this.#retries++;
    return this.size > 0 ? "wait" : "start";
  }

  noteExecuted(executed: Executed): void {
    this.executed = this.withEarlier(executed);
  }

  /** Returns whether the call has run, given that outcome of its latest attempt. */
  withEarlier(executed: Executed): Executed {
    return executed === "no" || this.executed === "yes" ? this.executed : executed;
  }
}
