// The metadata of requests and responses.

import { ByteQueue, lossyUtf8, Reader, utf8 } from "./bytes.js";
import { invalid } from "./errors.js";

/** Metadata to send: up to 64 entries and 8 KiB. Names have 1 to 64 characters of `a-z 0-9 - _ .`. */
export type MetadataInit = Record<string, string | Uint8Array> | Map<string, string | Uint8Array>;

/** Metadata that has arrived. */
export class Metadata extends Map<string, Uint8Array> {
  text(name: string): string | undefined {
    return this.has(name) ? lossyUtf8.decode(this.get(name)) : undefined;
  }
}

const [NAME, ENTRIES_MAX, BYTES_MAX] = [/^[a-z0-9._-]{1,64}$/, 64, 8 * 1024];

/** Encodes the entries of all `sources`. Later ones replace earlier ones. */
export function encodeMetadata(...sources: (MetadataInit | undefined)[]): Uint8Array {
  const entries = new Map(sources.flatMap((init) => (init instanceof Map ? [...init] : Object.entries(init ?? {}))));
  const out = new ByteQueue();
  for (const [name, given] of [...entries].sort(([left], [right]) => (left < right ? -1 : 1))) {
    const value = typeof given === "string" && !/\p{Surrogate}/u.test(given) ? utf8.encode(given) : given;
    if (!NAME.test(name)) throw invalid("the names of metadata must have 1 to 64 characters of a-z 0-9 - _ .");
    if (!(value instanceof Uint8Array)) throw invalid(`the metadata ${name} must be valid text or a Uint8Array`);
    out.uint(name.length, 1).push(utf8.encode(name)).uint(value.length, 2).push(value);
  }
  if (entries.size > ENTRIES_MAX || out.length > BYTES_MAX) throw invalid("the metadata exceeds 64 entries or 8 KiB");
  return out.take();
}

/** Returns `undefined` for invalid metadata. */
export function decodeMetadata(bytes: Uint8Array): Metadata | undefined {
  const [reader, metadata] = [new Reader(bytes), new Metadata()];
  for (let previous = "", name; reader.left > 0; previous = name) {
    const length = reader.uint(1) & 0x7f; // Bit 7 marks a propagated entry.
    if (length + 2 > reader.left) return undefined;
    name = lossyUtf8.decode(reader.take(length));
    const size = reader.uint(2);
    if (size > reader.left || !NAME.test(name) || name <= previous) return undefined;
    metadata.set(name, new Uint8Array(reader.take(size)));
  }
  return metadata.size <= ENTRIES_MAX && bytes.length <= BYTES_MAX ? metadata : undefined;
}
