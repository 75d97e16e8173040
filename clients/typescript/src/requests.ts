// Sends the stream of requests of an outgoing call.

import type { Codec } from "./codec/values.js";
import { messageOf, RpcError, tooLarge } from "./errors.js";
import { encode } from "./method.js";
import type { Call } from "./session/call.js";
import type { Exchange } from "./session/exchange.js";
import { PART_BYTES_MAX } from "./session/frames.js";
import { type Items, iteratorOf } from "./session/handler.js";
import { ItemWriter } from "./session/items.js";

/** The parts of a `Blob` or `File` that a call uses. */
type BlobLike = { size: number; slice(start: number, end: number): { arrayBuffer(): Promise<ArrayBuffer> } };
/**
 * A stream of requests that are bytes. A `Blob` or `File` is sent in chunks of 64 KiB.
 *
 * To send a file as a plain argument, pass `await file.arrayBuffer()`. In a field of a struct, or through an interface
 * such as `FilesApi`, pass `new Uint8Array(await file.arrayBuffer())`.
 */
export type Chunks = Items<Uint8Array | ArrayBuffer> | BlobLike;

async function* chunksOf(blob: BlobLike): AsyncGenerator<ArrayBuffer> {
  for (let start = 0; start < blob.size; start += PART_BYTES_MAX)
    yield blob.slice(start, start + PART_BYTES_MAX).arrayBuffer();
}

/** @internal */
export class Requests {
  /** Whether an attempt has taken a request, so that no other attempt can follow. */
  hasStarted = false;
  readonly #codec: Codec<unknown>;
  #source?: AsyncIterator<unknown> | Iterator<unknown>;
  #next?: Promise<IteratorResult<unknown>> | IteratorResult<unknown>; // It passes to the next attempt.

  constructor(codec: Codec<unknown>, items: unknown) {
    this.#codec = codec;
    this.#source = iteratorOf(items instanceof Blob ? chunksOf(items) : items);
  }

  /** Writes requests until there are no more, or the stream has ended. Aborts the call if the source fails. */
  async send(call: Call, { stream, caller }: Exchange): Promise<void> {
    const writer = new ItemWriter(stream, caller.connection.settings.platform);
    try {
      await stream.writable();
      while (!stream.end && this.#source) {
        this.#next ??= this.#source.next();
        const { done, value } = await this.#next;
        if (done || stream.end) return;
        this.#next = undefined;
        this.hasStarted = true;
        const message = encode(this.#codec, value, "no", caller.peer.maxMessageSize);
        if (message.length > caller.peer.maxMessageSize) throw tooLarge(caller.peer.maxMessageSize, "no");
        caller.credits.announce(stream, message.length);
        const flushing = writer.put(message);
        if (flushing) await flushing;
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
