// The description of a method, and the encoding of its messages.

import { type Lists, packShared, unpack } from "./codec/msgpack.js";
import type { Mismatch } from "./codec/paths.js";
import type { Codec } from "./codec/values.js";
import { shareClass } from "./copies.js";
import { ApplicationError, type ErrorClass, type Executed, messageOf, RpcError } from "./errors.js";
import type { Message } from "./message.js";

/** The version of a service that a module was generated from. */
export interface Schema {
  service: bigint;
  fingerprint: bigint;
  description: { name: string; [part: string]: unknown };
}

/** The properties of a method with arguments `A`, a value or items `R`, an error `E`, and requests `Q`. */
export interface Definition<A, R, E, Q> {
  name: string; // `Service.method`
  id: bigint;
  args: Codec<A>;
  requests?: Codec<Q>;
  response: Codec<R>;
  error: Codec<E>;
  streamsResponses?: boolean;
  idempotent?: boolean;
  timeout?: number; // In milliseconds.
  resume?(args: A, item: R): A; // Returns the arguments with which a stream continues after an item.
  noCancel?: boolean; // Whether a handler that has started runs to its end.
  allow?: string[]; // The names of the peers that may call a handler. Without it, all may.
  schema?: Schema;
}

/** A method of a service, as generated code describes it. */
export class Method<A = unknown, R = unknown, E = unknown, Q = unknown> {
  readonly idBytes = new Uint8Array(8);

  constructor(readonly definition: Definition<A, R, E, Q>) {
    new DataView(this.idBytes.buffer).setBigUint64(0, definition.id, true);
  }

  /** Returns whether a call of this method has failed with the handler's own error. */
  isError(error: unknown): error is ApplicationError<E> {
    return error instanceof ApplicationError && error.method === this.definition.name;
  }

  /** Returns an error for the handler of this method to throw. */
  error(value: E, errorClass?: ErrorClass): ApplicationError<E> {
    return new ApplicationError(this.definition.name, value, errorClass);
  }
}
shareClass(Method, "Method");

/** Encodes a message. The caller must compare its length with the receiver's `limit`, beyond which it is incomplete. */
export function encode<T>(codec: Codec<T>, value: T, executed: Executed, limit?: number): Message {
  try {
    return packShared(value, codec, limit);
  } catch (error) {
    const { path, reason = "" }: Mismatch = Object(error);
    const argument = path && executed === "no" ? { field: path.replace(/^\./, ""), reason } : undefined;
    throw new RpcError("serialization", executed, `cannot encode a message: ${messageOf(error)}`, undefined, argument);
  }
}

export function decode<T>(codec: Codec<T>, message: Message, lists?: Lists): T {
  try {
    return unpack(message, codec, lists);
  } catch (error) {
    throw new RpcError("serialization", "yes", `cannot decode a message: ${messageOf(error)}`);
  }
}
