// Makes the attempts of a call. This is the only place that retries.

import { type Connector, USER_CHANGED } from "./connector.js";
import { cancelled, RpcError, withExecuted } from "./errors.js";
import { Attempt, type Call } from "./session/call.js";
import type { Caller } from "./session/caller.js";
import { BudgetFull, Stopped } from "./session/statuses.js";

const KEEPS_LOSING = "the call keeps losing its server: ";
const OVERTAKEN = cancelled(); // Stops the slower attempts, whose errors are discarded.

/** The steps of an attempt. */
export interface Steps<Reply, Result> {
  /** Sends the request, and waits for the reply. Several attempts may do this at the same time. */
  send(attempt: Attempt): Promise<Reply>;
  /** Handles a reply. Throws the error that it contains. */
  accept(reply: Reply): Result;
  /** Returns `false` once the request cannot be sent again. */
  isRepeatable?(): boolean;
}

/** Makes attempts until one succeeds, or the retry table says that the call fails. */
export function repeat<Reply, Result>(call: Call, connector: Connector, steps: Steps<Reply, Result>): Promise<Result> {
  const { attempts } = call;
  const { requests, streamsResponses } = call.method.definition;
  const earlierAttempts = connector.started; // The user may have logged in since these were made.
  let avoided: Caller | undefined; // It has failed the call, but may still accept other calls.
  call.start();

  return new Promise((resolve, reject) => {
    function stopOthers(): void {
      if (call.onAlternative === startBeside) call.onAlternative = undefined;
      attempts.forEach((other) => other.abort(OVERTAKEN));
      attempts.clear();
    }

    function fail(error: unknown): void {
      stopOthers();
      reject(error);
    }

    /** Starts a further attempt if the connections of all running ones are overdue. */
    function startBeside(caller?: Caller): void {
      const isDue = attempts.size > 0 && [...attempts].every((each) => each.caller.connection.health === "overdue");
      if (!isDue || !attempts.mayStartAnother || requests || call.error) return;
      if (caller && caller !== avoided && call.accepts(caller)) run(caller).catch(fail);
    }

    /** Returns whether a further attempt avoids the cause of this error, after preparing for that. */
    function remedy(error: RpcError, { connection, peer, limitsRequests }: Caller): boolean {
      if (error.kind === "unauthenticated" && error.executed === "no" && peer.login?.isRefused) {
        call.resetOwner();
        if (connection.number > earlierAttempts) return false;
        connector.renew(connection);
        return true;
      }
      const canWait = limitsRequests && !requests && !streamsResponses;
      // A callback must not wait for memory, which the calls that wait for it may hold.
      if (!(error instanceof BudgetFull && canWait && !connection.mayCallBack)) return false;
      call.waitsForMemory = true;
      return true;
    }

    /** Makes an attempt, and further ones while no other runs. Throws the error of the call. */
    async function run(caller?: Caller): Promise<void> {
      for (; ; caller = connector.caller) {
        caller ??= await connector.waitForCaller(call);
        const attempt = new Attempt(call, caller);
        let reply: Reply | undefined;
        call.onAlternative = startBeside;
        try {
          if (!call.accepts(caller)) throw USER_CHANGED;
          reply = await steps.send(attempt);
          if (!attempts.has(attempt)) return;
          resolve(steps.accept(reply));
          attempts.delete(attempt);
          return stopOthers();
        } catch (error) {
          if (!attempts.has(attempt)) return;
          const isOwn = error instanceof RpcError;
          if (call.error || (reply && !isOwn)) throw error;
          // An exception of the application's code before the reply counts as a refusal.
          const failure = isOwn ? error : OVERTAKEN;
          const isRemedied = remedy(failure, caller);
          // No other call is repeated on the connection that has failed it, unless only a director's worker was lost.
          if (!(isRemedied || caller.isDraining || error instanceof Stopped)) avoided = caller;
          const hasConnection = steps.isRepeatable?.() !== false && avoided?.isDraining !== false;
          const next = attempts.failed(attempt, failure, hasConnection, isRemedied);
          if (next === "wait") return startBeside(connector.caller);
          if (next === "end") {
            const keepsLosing = failure.kind === "connection" && attempts.isLast;
            throw keepsLosing ? withExecuted(failure, failure.executed, KEEPS_LOSING) : error;
          }
        }
      }
    }

    run(connector.caller).catch(fail);
  });
}
