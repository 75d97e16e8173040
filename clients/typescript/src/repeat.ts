// Makes the attempts of a call. This is the only place that retries.

import { type Connector, USER_CHANGED } from "./connector.js";
import { cancelled, RpcError, withExecuted } from "./errors.js";
import { ATTEMPTS_MAX, verdictOn } from "./lifecycle/retries.js";
import { Attempt, type Call } from "./session/call.js";
import type { Caller } from "./session/caller.js";
import { BudgetFull, Stopped } from "./session/statuses.js";

const KEEPS_LOSING = "the call keeps losing its server: ";
const OVERTAKEN = cancelled(); // Stops the slower attempt, whose error is discarded.

/** The steps of an attempt. */
export interface Steps<Reply, Result> {
  /** Sends the request, and waits for the reply. Two attempts may do this at the same time. */
  send(attempt: Attempt): Promise<Reply>;
  /** Handles the first reply. Throws the error that it contains. */
  accept(reply: Reply): Result;
  /** Returns `false` once the request cannot be sent again. */
  isRepeatable?(): boolean;
}

/** Makes attempts until one succeeds, or the retry table says that the call fails. */
export async function repeat<Reply, Result>(call: Call, connector: Connector, steps: Steps<Reply, Result>) {
  const { idempotent = false, requests, streamsResponses } = call.method.definition;
  const earlierAttempts = connector.started; // The user may have logged in since these were made.
  call.start();
  for (;;) {
    const first = new Attempt(call, connector.caller ?? (await connector.waitForCaller(call)));
    try {
      if (!call.accepts(first.caller)) throw USER_CHANGED;
      return steps.accept(await (idempotent && !requests ? race(first, steps.send) : steps.send(first)));
    } catch (error) {
      if (call.error || !(error instanceof RpcError)) throw error;
      const { connection, peer, limitsRequests } = call.caller ?? first.caller;
      if (error.kind === "unauthenticated" && error.executed === "no" && peer.login?.isRefused) {
        call.resetOwner();
        if (connection.number > earlierAttempts) throw error;
        connector.renew(connection);
        if (steps.isRepeatable?.() === false) throw error;
        continue;
      }
      const canWait = limitsRequests && !requests && !streamsResponses;
      // A callback must not wait for memory, which the calls that wait for it may hold.
      if (error instanceof BudgetFull && canWait && !connection.mayCallBack) {
        call.waitsForMemory = true;
        continue;
      }
      // No other call is repeated on the connection that has failed it, unless only a director's worker was lost.
      if (!(call.caller?.isDraining || error instanceof Stopped) || steps.isRepeatable?.() === false) throw error;
      const verdict = verdictOn(error, idempotent);
      if (verdict === "retry") call.retries++;
      if (verdict === "fail") throw error;
      if (call.retries >= ATTEMPTS_MAX) {
        throw error.kind === "connection" ? withExecuted(error, error.executed, KEEPS_LOSING) : error;
      }
      call.noteExecuted(error.executed);
    }
  }
}

/** Makes an attempt, and a second one if its connection is overdue and was replaced. The first reply wins. */
function race<Reply>(first: Attempt, send: (attempt: Attempt) => Promise<Reply>): Promise<Reply> {
  const { call } = first;
  const running = new Set<Attempt>();
  return new Promise((resolve, reject) => {
    const settle = (attempt: Attempt) => {
      call.onAlternative = undefined;
      call.caller = attempt.caller;
      call.interrupt = (error) => attempt.abort(error);
      running.forEach((other) => other.abort(OVERTAKEN));
      running.clear();
    };
    const run = async (attempt: Attempt) => {
      running.add(attempt);
      call.interrupt = (error) => running.forEach((each) => each.abort(error));
      try {
        const reply = await send(attempt);
        if (!running.delete(attempt)) return;
        settle(attempt);
        resolve(reply);
      } catch (error) {
        const isLast = running.delete(attempt) && running.size === 0;
        if (!isLast) return;
        settle(attempt);
        reject(error);
      }
    };
    call.onAlternative = (caller: Caller) => {
      if (call.error || first.caller.connection.health !== "overdue" || call.retries + 1 >= ATTEMPTS_MAX) return;
      if (!call.accepts(caller)) return;
      call.onAlternative = undefined;
      call.retries++;
      call.noteExecuted("maybe");
      void run(new Attempt(call, caller));
    };
    void run(first);
  });
}
