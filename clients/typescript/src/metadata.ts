// The metadata of requests and responses.

import { ByteQueue, lossyUtf8, Reader, utf8 } from "./bytes.js";
import type { Bytes } from "./codec/values.js";
import { shareClass } from "./copies.js";
import { invalid } from "./errors.js";
import { hasType, isBytes, isText } from "./guards.js";

type Value = string | Uint8Array;

/** The forms that `fetch` accepts as headers: an object, `Headers`, or pairs such as those of a `Map`. No iterator. */
export type Entries<V> = Record<string, V> | Iterable<readonly [string, V] | string[]>;

/** Metadata to send: up to 64 entries and 8 KiB. Names have 1 to 64 characters of `a-z 0-9 - _ .`, in any case. */
export type MetadataInit = Entries<Value>;

/** Metadata that has arrived. */
export class Metadata extends Map<string, Bytes> {
  text(name: string): string | undefined {
    return this.has(name) ? lossyUtf8.decode(this.get(name)) : undefined;
  }
}
shareClass(Metadata, "Metadata");

const NAME = /^[a-z0-9._-]{1,64}$/;
const enum Max {
  entries = 64,
  bytes = 8 * 1024,
}
const enum Mask {
  nameLength = 0x7f, // Bit 7 marks a propagated entry.
}
const WRONG_FORM = "metadata and headers must be an object, Headers or an array of pairs";

/** Reads `Entries` as `fetch` does: names are in lower case, and the texts of a repeated name are joined. */
export function entriesOf(init: unknown): Map<string, unknown> {
  const entries = new Map<string, unknown>();
  if (!init) return entries;
  const isIterable = Symbol.iterator in Object(init);
  if (!isIterable && !hasType(init, "Object")) throw invalid(WRONG_FORM);
  if (isIterable && "next" in Object(init)) throw invalid(WRONG_FORM); // An iterator is empty at its second use.
  for (const pair of isIterable ? (init as Iterable<unknown>) : Object.entries(init)) {
    if (!Array.isArray(pair) || pair.length !== 2 || typeof pair[0] !== "string") throw invalid(WRONG_FORM);
    const name = pair[0].toLowerCase();
    const value = pair[1];
    const earlier = entries.get(name);
    entries.set(name, typeof earlier === "string" && typeof value === "string" ? `${earlier}, ${value}` : value);
  }
  return entries;
}

function bytesOf(name: string, value: unknown): Uint8Array {
  if (isText(value)) return utf8.encode(value);
  if (isBytes(value)) return value;
  throw invalid(`the metadata ${name} must be valid text or a Uint8Array`);
}

/** A value with the flags of its entry on the wire. `fit` shortens baggage to the free bytes. @internal */
export type Flagged = Uint8Array & { flags?: number; fit?: (free: number) => Flagged | undefined };

/** Checks and encodes the entries of all `sources`. Later ones replace earlier ones. */
export function encodeMetadata(...sources: unknown[]): Uint8Array {
  const entries = new Map(sources.flatMap((init) => [...entriesOf(init)]));
  const fit = (entries.get("baggage") as Flagged | undefined)?.fit;
  if (fit) {
    entries.delete("baggage");
    const baggage = entries.size < Max.entries && fit(Max.bytes - encodeMetadata(entries).length);
    if (baggage) entries.set("baggage", baggage);
  }
  const out = new ByteQueue();
  for (const name of [...entries.keys()].sort()) {
    if (!NAME.test(name)) throw invalid("the names of metadata must have 1 to 64 characters of a-z 0-9 - _ .");
    const value = bytesOf(name, entries.get(name));
    const flags = (entries.get(name) as Flagged).flags ?? 0;
    out
      .uint(name.length | flags, 1)
      .push(utf8.encode(name))
      .uint(value.length, 2)
      .push(value);
  }
  if (entries.size > Max.entries || out.length > Max.bytes) throw invalid("the metadata exceeds 64 entries or 8 KiB");
  return out.take();
}

/** Returns `undefined` for invalid metadata. */
export function decodeMetadata(bytes: Uint8Array): Metadata | undefined {
  const reader = new Reader(bytes);
  const metadata = new Metadata();
  let previous = "";
  while (reader.left > 0) {
    const length = reader.uint(1) & Mask.nameLength;
    if (length + 2 > reader.left) return undefined;
    const name = lossyUtf8.decode(reader.take(length));
    const size = reader.uint(2);
    if (size > reader.left || !NAME.test(name) || name <= previous) return undefined;
    metadata.set(name, new Uint8Array(reader.take(size)));
    previous = name;
  }
  return metadata.size <= Max.entries && bytes.length <= Max.bytes ? metadata : undefined;
}
