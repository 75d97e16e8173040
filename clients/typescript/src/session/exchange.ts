// An attempt on a stream of its own, and how it ends.

import type { Lists } from "../codec/msgpack.js";
import { type RpcError, withExecuted } from "../errors.js";
import type { Stream } from "../qmux/stream.js";
import type { Caller } from "./caller.js";
import { type Frame, PART_BYTES_MAX, readMessage, readResponse, type Response, Status } from "./frames.js";

/** The handler cannot start before the offset `end` was sent. It is `WITHHELD` while the message waits for memory. */
export type Exchange = { caller: Caller; stream: Stream; end: number; lists: Lists; close(error?: RpcError): void };

export const WITHHELD = Infinity;

/** Reads the message that follows the head of a response, and closes the stream. */
export async function readLast(exchange: Exchange, { payload }: Frame): Promise<Response> {
  const { stream, caller } = exchange;
  const response = readResponse(payload);
  const limit = response.status > Status.application ? PART_BYTES_MAX : caller.connection.settings.maxMessageSize;
  response.message = await readMessage(stream, limit);
  if (stream.unsent === 0) stream.finish();
  caller.observe(response);
  exchange.close();
  return response;
}

/** Closes the stream of an attempt that has failed. Returns the error, which says whether the request was sent. */
export function closeAfter(error: unknown, exchange: Exchange): unknown {
  const { caller, stream, end } = exchange;
  const failure = caller.connection.check(error);
  const isUnsent = end === WITHHELD || (error === caller.connection.mux.error && stream.sent < end);
  exchange.close();
  return isUnsent ? withExecuted(failure, "no") : error;
}
