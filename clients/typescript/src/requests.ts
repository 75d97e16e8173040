// Sends the stream of requests of an outgoing call.

import type { Codec } from "./codec/values.js";
import { messageOf, RpcError, tooLarge } from "./errors.js";
import { encode } from "./method.js";
import type { Call } from "./session/call.js";
import type { Exchange } from "./session/caller.js";
import { putMessage } from "./session/frames.js";
import { iteratorOf } from "./session/handler.js";

export class Requests {
  /** Whether an attempt has taken a request, so that no other attempt can follow. */
  isTouched = false;
  readonly #codec: Codec<unknown>;
  #source?: AsyncIterator<unknown> | Iterator<unknown>;
  #next?: Promise<IteratorResult<unknown>> | IteratorResult<unknown>; // It passes to the next attempt.

  constructor(codec: Codec<unknown>, items: unknown) {
    this.#codec = codec;
    this.#source = iteratorOf(items);
  }

  /** Writes requests until there are no more, or the stream has ended. Aborts the call if the source fails. */
  async send(call: Call, { stream, caller }: Exchange): Promise<void> {
    try {
      while ((await stream.writable()) && this.#source) {
        this.#next ??= this.#source.next();
        const { done, value } = await this.#next;
        if (done || stream.end) return;
        this.#next = undefined;
        this.isTouched = true;
        const message = encode(this.#codec, value, "no");
        if (message.length > caller.peer.messageBytesMax) throw tooLarge(caller.peer.messageBytesMax, "no");
        putMessage(stream, message);
      }
    } catch (error) {
      // The server must not take a part of the requests for all of them.
      const isOwn = error instanceof RpcError && (error.kind === "serialization" || error.kind === "messageTooLarge");
      call.abort(isOwn ? error : new RpcError("cancelled", "no", `the requests failed: ${messageOf(error)}`, error));
    }
  }

  /** Releases the source. Its failure no longer affects the call. */
  release(): void {
    const source = this.#source;
    this.#source = undefined;
    (async () => source?.return?.())().catch(() => {});
  }
}
