// Converts JavaScript's own types to the forms that Rust's common types have on the wire, and back.

import { type Codec, expected, list, string } from "./values.js";

/** The codec of a native type, which recognizes its values. */
export interface Conversion<T> extends Codec<T> {
  has(value: unknown): value is T;
}

/** Returns a codec that receives the values of `plain`, and also sends native ones. */
export const accepting = <N, P>(native: Conversion<N>, plain: Codec<P>): Codec<P> => ({
  encode: (value) => (native.has(value) ? native.encode(value) : plain.encode(value)),
  decode: plain.decode,
  read: plain.read,
  write: (packer, value, depth) =>
    native.has(value) ? native.write?.(packer, value, depth) : plain.write?.(packer, value, depth),
});

/** Returns a codec that receives native values, and also sends those of `plain`. */
export const receiving = <N, P>(native: Conversion<N>, plain: Codec<P>): Codec<N> => ({
  ...(accepting(native, plain) as Codec<unknown>),
  decode: native.decode,
  read: native.read,
});

/** Platforms escape some characters differently than Rust, so a URL that was received is sent on with its own text. */
const receivedUrls = new WeakMap<URL, { href: string; wire: string }>();

export const url: Conversion<URL> = {
  has: (value) => value instanceof URL,
  encode(value) {
    const original = receivedUrls.get(value);
    return original?.href === value.href ? original.wire : value.href;
  },
  decode(wire) {
    const text = string.decode(wire);
    try {
      const value = new URL(text);
      receivedUrls.set(value, { href: value.href, wire: text });
      return value;
    } catch {
      return expected("a URL"); // The platform's error contains the text, which may be secret.
    }
  },
};

export function set<T>(item: Codec<T>): Conversion<Set<T>> {
  const items = list(item);
  return {
    has: (value) => value instanceof Set,
    encode: (value) => items.encode([...value]),
    decode: (wire) => new Set(items.decode(wire)),
    write: (packer, value, depth) => items.write!(packer, [...value], depth),
  };
}
