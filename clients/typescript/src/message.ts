// Lets calls that wait share their large arrays of bytes. A program may change an array after it has started a call, so
// the calls share a copy, and each call checks that it still equals the array.

/** Smaller arrays are copied for each use. */
export const SHARED_BYTES_MIN = 8 * 1024;
const WORD_BYTES = 4;

/** An encoded message. Its bytes never change. */
export type Message = Uint8Array | { readonly length: number; readonly parts: Uint8Array[] };

/** Stands for a message whose encoding has stopped at the receiver's limit. */
export const OVERSIZED: Message = { length: Infinity, parts: [] };

export const partsOf = (message: Message): Uint8Array[] => ("parts" in message ? message.parts : [message]);

/** Returns the bytes of a message in one array. Several parts are copied to the start of `buffer`, or to a new one. */
export function join(message: Message, buffer?: Uint8Array): Uint8Array {
  const parts = partsOf(message);
  if (parts.length === 1) return parts[0];
  buffer ??= new Uint8Array(message.length);
  let length = 0;
  for (const part of parts) {
    buffer.set(part, length);
    length += part.length;
  }
  return buffer.subarray(0, length);
}

// The latest copy from each buffer, for as long as a call refers to it.
const snapshots = new WeakMap<ArrayBufferLike, WeakRef<Uint8Array>>();

/** Returns a copy of the bytes, which other calls may have as well. */
export function snapshot(bytes: Uint8Array): Uint8Array {
  const latest = snapshots.get(bytes.buffer)?.deref();
  if (latest && areEqual(latest, bytes)) return latest;
  const copy = new Uint8Array(bytes);
  if (typeof WeakRef === "function") snapshots.set(bytes.buffer, new WeakRef(copy)); // workerd may lack it.
  return copy;
}

function areEqual(first: Uint8Array, second: Uint8Array): boolean {
  const { length } = first;
  if (length !== second.length) return false;
  const firstView = new DataView(first.buffer, first.byteOffset);
  const secondView = new DataView(second.buffer, second.byteOffset);
  const last = length - WORD_BYTES; // This word may overlap the previous one.
  for (let at = 0; at < last; at += WORD_BYTES) {
    if (firstView.getInt32(at, true) !== secondView.getInt32(at, true)) return false;
  }
  return firstView.getInt32(last) === secondView.getInt32(last);
}
