// The codecs of Rust's primitive types and collections. They check every value, and never change one.

import { hasType, isBytes, isList, isText } from "../guards.js";
import { forms } from "./forms.js";
import type { Member } from "./index.js";
import { Float, Float32, SOME_NULL, strictUtf8 } from "./msgpack.js";
import type { Entries, Packer, Unpacker, Wire } from "./msgpack.js";
import { encodeAt, locate } from "./paths.js";

/**
 * A typed array of a message. It can be sent with any buffer, and is received with an `ArrayBuffer`, as `Blob` and
 * `fetch` require. It stands for `Uint8Array<any>`, which TypeScript before 5.7 refuses.
 */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- No other type is assignable in both directions.
export type View<A> = { readonly buffer: any; subarray(begin?: number, end?: number): View<A> } & A;
/**
 * The `Uint8Array` for Rust's `Bytes` and `Vec<u8>`. You can pass received bytes and the data of tensors to `Blob`,
 * `fetch` or `crypto.subtle` without a cast.
 */
export type Bytes = View<Uint8Array>;

/** A typed array that can be sent in place of a `number[]`. */
export type NumberArray =
  | Int8Array
  | Int16Array
  | Int32Array
  | Uint8Array
  | Uint8ClampedArray
  | Uint16Array
  | Uint32Array
  | Float32Array
  | Float64Array;
/** A typed array that can be sent in place of a `bigint[]`. */
export type BigIntArray = BigInt64Array | BigUint64Array;

/**
 * Converts between the values of a type and wire values. Both directions throw if a value does not fit.
 *
 * Codecs convert in one pass, and do not use `eval`. `flatten`, `tag`, `untagged`, sets and `unknown` need a slower
 * second pass, and so does a received struct with unknown or reordered fields.
 */
export interface Codec<T> {
  encode(value: T): Wire;
  /** With `taken`, the value is flattened: it may use only some entries of `wire`, and adds their keys to the set. */
  decode(wire: Wire, taken?: Set<Wire>): T;
  /** Does the work of `encode` without a wire value, and returns `true`. Otherwise it writes nothing. @internal */
  write?(packer: Packer, value: T, depth: number): boolean | undefined;
  /** Does the work of `decode` without a wire value. With `undefined`, it leaves the value to `decode`. @internal */
  read?(unpacker: Unpacker, depth: number): T | undefined;
  /** Is set for named fields, but not for a reference to a struct. @internal */
  isStruct?: boolean;
  /** Returns the fields of a struct, also through a reference. @internal */
  fields?(): Member[] | undefined;
}

/** Throws the error for a value that does not fit its type. It leaves out the value, which may be secret. */
export function expected(what: string): never {
  throw new TypeError(`expected ${what}`);
}

/** Adds a field, a variant or an index to the error that has occurred in it. */
export function within(place: string | number, error: unknown): never {
  locate(error, typeof place === "number" ? `[${place}]` : `.${place}`, `${place}: `);
}

/** How data is read. `strict` requires the fields that Rust requires. `rust` also makes Rust's conversions. */
type Reading = "lenient" | "strict" | "rust";
export let reading: Reading = "lenient";

/** Returns the result of `decode` with this reading, or `undefined` if the data does not fit. */
export function attempt<T>(how: Reading, decode: () => T): T | undefined {
  const outer = reading;
  try {
    reading = how;
    return decode();
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
  } finally {
    reading = outer;
  }
}

export const entriesOf = (wire: Wire): Entries => (wire instanceof Map ? wire : expected("a map"));
const isWhole = (value: number) => Number.isSafeInteger(value) && !Object.is(value, -0);

function checked<T extends Wire>(what: string, fits: (value: T) => boolean, read = (wire: Wire) => wire): Codec<T> {
  const encode = (value: T) => (fits(value) ? value : expected(what));
  return { encode, decode: (wire) => encode(read(wire) as T) };
}

function small(min: number, end: number): Codec<number> {
  const fits = (value: number) => Number.isInteger(value) && value >= min && value < end;
  return checked(`an integer from ${min} to ${end - 1}`, fits, (wire) =>
    typeof wire === "bigint" ? Number(wire) : wire,
  );
}

function big(min: bigint, end: bigint): Codec<bigint> {
  const fits = (value: bigint) => typeof value === "bigint" && value >= min && value < end;
  return checked(`a bigint from ${min} to ${end - 1n}`, fits, (wire) =>
    typeof wire === "number" ? BigInt(wire) : wire,
  );
}

export const unit = checked<null>("null", (value) => value === null);
export const bool = checked<boolean>("a boolean", (value) => typeof value === "boolean");
export const string: Codec<string> = {
  ...checked<string>(
    "a string",
    (value) => typeof value === "string" && (isText(value) || expected("valid Unicode")),
    (wire) => (reading === "rust" && isBytes(wire) ? strictUtf8.decode(wire) : wire),
  ),
  write: (packer, value) => typeof value === "string" && packer.shortAscii(value),
  read: (unpacker) => unpacker.string(),
};
export const char = checked<string>("one character", (value) => isText(value) && /^.$/su.test(value));
export const u8 = small(0, 2 ** 8);
export const u16 = small(0, 2 ** 16);
export const u32 = small(0, 2 ** 32);
export const i8 = small(-(2 ** 7), 2 ** 7);
export const i16 = small(-(2 ** 15), 2 ** 15);
export const i32 = small(-(2 ** 31), 2 ** 31);
export const u64 = big(0n, 2n ** 64n);
export const u128 = big(0n, 2n ** 128n);
export const i64 = big(-(2n ** 63n), 2n ** 63n);
export const i128 = big(-(2n ** 127n), 2n ** 127n);

/** Returns the codec of an enum that is encoded as an integer. */
export const oneOf = <const T extends number>(values: T[]): Codec<T> =>
  checked<T>(`one of ${values.join(", ")}`, (value) => values.includes(value), i32.decode);

const NUMBER_KEY = "$serde_json::private::Number";

/** Returns the text in the map as which Rust sends a number that a float would change, such as 19.90. */
function numberText(wire: Wire): string | undefined {
  const text = wire instanceof Map && wire.size === 1 && wire.get(NUMBER_KEY);
  return typeof text === "string" && Number.isFinite(parseFloat(text)) ? text : undefined;
}

/** Returns the digits of a number without its exponent, and without leading and trailing zeros. */
const significantDigits = (text: string) => /[1-9](\d*[1-9])?/.exec(text.replace(/e.*|\D/gi, ""))?.[0];

/** Returns whether a number has the value of the text, and is not sent on as a float in place of an integer. */
const fitsNumber = (text: string) =>
  significantDigits(text) === significantDigits(String(Number(text))) &&
  (/[.e]/i.test(text) || Number.isSafeInteger(Number(text)));

export const f64: Codec<number> = {
  encode: (value) => (typeof value === "number" ? new Float(value) : expected("a number")),
  decode(wire) {
    const text = numberText(wire);
    if (text) return Number(text);
    const fits = wire instanceof Float || isWhole(Number(i128.decode(wire))) || reading === "rust";
    return fits ? Number(wire) : expected("a float");
  },
  write: (packer, value) => typeof value === "number" && packer.float(value, 8),
  read: (unpacker) => unpacker.float(),
};
const overflowsF32 = (value: number) => Number.isFinite(value) && !Number.isFinite(Math.fround(value));
export const f32: Codec<number> = {
  ...f64,
  // A number of JSON has fewer digits than the `f32` that it stands for.
  decode: (wire) => f64.decode((wire as { single?: Float } | null)?.single ?? wire),
  encode: (value) => (overflowsF32(value) ? expected("a number in the range of f32") : new Float32(f64.encode(value))),
  write: (packer, value) => typeof value === "number" && !overflowsF32(value) && packer.float(value, 4),
};
/** The codec of a decimal in the modules of rpcnet 0.2.5 and earlier. */
export const stringOrNumber: Codec<string | number> = {
  encode: (value) => (typeof value === "string" ? string.encode(value) : opaque.encode(value)),
  decode: string.decode,
};
export const bytes: Codec<Bytes> = {
  encode(value) {
    if (hasType(value, "ArrayBuffer")) return new Uint8Array(value);
    return isBytes(value)
      ? value
      : expected("a Uint8Array: for a Blob or File, use new Uint8Array(await file.arrayBuffer())");
  },
  decode: (wire) => new Uint8Array(isBytes(wire) ? wire : list(u8).decode(wire)),
  read: (unpacker) => unpacker.binary(),
};
/** The codec of `Bytes` and other buffers. Unlike for a `Vec<u8>`, Rust also reads a string as one. */
export const buffer: Codec<Bytes> = {
  ...bytes,
  decode: (wire) => bytes.decode(reading === "rust" && typeof wire === "string" ? [] : wire),
};

/** Returns the codec of the result of a method without one. It discards what a handler returns. */
export const nothing: Codec<void> = { encode: () => null, decode: (wire) => void unit.decode(wire) };

/** Returns the codec of an `Option` whose content is never null. */
export const option = <T>(content: Codec<T>): Codec<T | null> => ({
  encode: (value) => (value === null || value === undefined ? null : content.encode(value)),
  decode(wire, taken) {
    if (!taken) return wire === null ? null : content.decode(wire);
    const own = new Set<Wire>();
    const value = attempt(reading, () => content.decode(wire, own));
    if (value === undefined) return null;
    own.forEach((key) => taken.add(key));
    return value;
  },
  write: (packer, value, depth) => value !== null && value !== undefined && content.write?.(packer, value, depth),
  read: (unpacker, depth) => content.read?.(unpacker, depth), // It leaves null to `decode`.
});

/** Returns the codec of a "double option", for which Rust may write `Some(None)` in place of null. */
export const clearable = <T>(single: Codec<T | null>): Codec<T | null> => ({
  ...single,
  decode: (wire) => (wire === SOME_NULL ? null : single.decode(wire)),
});

/** Returns the codec of an `Option` whose content can be null. `Some(value)` is `{ some: value }`. */
export const nestedOption = <T>(content: Codec<T>): Codec<{ some: T } | null> =>
  option({
    encode(value) {
      const wire = "some" in Object(value) ? content.encode(value.some) : expected("null or { some: value }");
      return wire === SOME_NULL ? expected("at most one Some around null") : (wire ?? SOME_NULL);
    },
    decode: (wire, taken) => ({ some: content.decode(wire === SOME_NULL ? null : wire, taken) }),
  });

/** Returns the results of `convert` for each index. An error gets the index at which it has occurred. */
function collect<T>(count: number, convert: (index: number) => T): T[] {
  const items: T[] = [];
  try {
    while (items.length < count) items.push(convert(items.length));
  } catch (error) {
    within(items.length, error);
  }
  return items;
}

function sequence<T extends unknown[]>(at: (index: number) => Codec<unknown>, length?: number): Codec<T> {
  const countOf = (items: unknown) =>
    isList(items) && items.length === (length ?? items.length)
      ? items.length
      : expected(`an array of ${length ?? "any"} items`);
  return {
    encode: (value) => collect(countOf(value), (index) => at(index).encode(value[index])),
    decode: (wire) => collect(countOf(wire), (index) => at(index).decode((wire as Wire[])[index])) as T,
    write(packer, value, depth) {
      const count = countOf(value);
      packer.arrayHead(count);
      for (let index = 0; index < count; index++) {
        try {
          packer.write(at(index), value[index], depth + 1);
        } catch (error) {
          within(index, error);
        }
      }
      return true;
    },
    read(unpacker, depth) {
      const count = unpacker.arrayHead();
      if (count === undefined || count !== (length ?? count)) return undefined;
      return collect(count, (index) => unpacker.read(at(index), depth + 1)) as T;
    },
  };
}

/** Returns the codec of a sequence, or of an array with a fixed `length`. It also sends typed arrays. */
export const list = <T>(element: Codec<T>, length?: number): Codec<T[]> => sequence(() => element, length);

export const tuple = <T extends unknown[]>(...elements: { [I in keyof T]: Codec<T[I]> }): Codec<T> =>
  sequence((index) => elements[index], elements.length);

export function map<K, V>(keys: Codec<K>, values: Codec<V>): Codec<Map<K, V>> {
  /** Returns the function that encodes the keys of this map. Keys can only become equal if they are converted. */
  function keyEncoder(value: Map<K, V>): (key: K) => Wire {
    if (!(value instanceof Map)) expected("a Map");
    const converted = new Set<Wire>();
    return (key) => {
      const wire = keys.encode(key);
      const isRepeated = wire !== key && (value.has(wire as K) || converted.size === converted.add(wire).size);
      return isRepeated ? expected("a Map without equal keys") : wire;
    };
  }
  return {
    encode(value) {
      const encodeKey = keyEncoder(value);
      const entries: Entries = new Map();
      for (const [key, item] of value) {
        const wire = encodeKey(key);
        entries.set(wire, encodeAt(wire, values, item));
      }
      return entries;
    },
    decode: (wire) =>
      new Map(
        Array.from(entriesOf(wire), ([key, item]) => [keys.decode(forms?.key(key, keys) ?? key), values.decode(item)]),
      ),
    write: (packer, value, depth) => packer.map(values, value, depth, keyEncoder(value)),
    read(unpacker, depth) {
      const entries = unpacker.map(values, depth);
      if (!entries || [...entries.keys()].every((key) => keys.decode(key) === key)) return entries as Map<K, V>;
      return new Map(Array.from(entries, ([key, item]) => [keys.decode(key), item]));
    },
  };
}

/** Returns a codec that is created at its first use, so that types can refer to each other. */
export const lazy = <T>(create: () => Codec<T>, codec?: Codec<T>): Codec<T> => ({
  encode: (value) => (codec ??= create()).encode(value),
  decode: (wire, taken) => (codec ??= create()).decode(wire, taken),
  write: (packer, value, depth) => (codec ??= create()).write?.(packer, value, depth),
  read: (unpacker, depth) => (codec ??= create()).read?.(unpacker, depth),
  fields: () => (codec ??= create()).fields?.(),
});

const isPlain = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" &&
  value !== null &&
  (Object.getPrototypeOf(value) ?? Object.prototype) === Object.prototype;

/** Returns a codec for types without a description. A float arrives as a `Float` if `staysFloat` says so. */
function undescribed(staysFloat: (float: number) => boolean): Codec<unknown> {
  const any: Codec<unknown> = {
    encode(value) {
      if (value === null || value === SOME_NULL || typeof value === "boolean") return value;
      if (typeof value === "string") return string.encode(value);
      if (typeof value === "bigint") return (value < 0 ? i128 : u128).encode(value);
      if (typeof value === "number") return isWhole(value) ? BigInt(value) : new Float(value);
      if (value instanceof Float || isBytes(value)) return value;
      if (Array.isArray(value)) return lists.encode(value);
      if (value instanceof Map) return maps.encode(value);
      if (!isPlain(value)) expected("plain data");
      return maps.encode(new Map(Object.entries(value).filter((entry) => entry[1] !== undefined)));
    },
    decode(wire) {
      if (typeof wire === "bigint" && isWhole(Number(wire))) return Number(wire);
      if (typeof wire !== "object" || wire === null) return wire;
      if (wire instanceof Float) return staysFloat(Number(wire)) ? wire : Number(wire);
      if (isBytes(wire)) return bytes.decode(wire);
      if (isList(wire)) return lists.decode(wire);
      const text = numberText(wire);
      if (text && fitsNumber(text)) return any.decode(new Float(Number(text)));
      const entries = maps.decode(wire);
      return [...entries.keys()].every((key) => typeof key === "string") ? Object.fromEntries(entries) : entries;
    },
    write(packer, value, depth) {
      if (typeof value === "string") return packer.shortAscii(value);
      if (typeof value === "number") return isWhole(value) ? packer.number(value) : packer.float(value, 8);
      if (Array.isArray(value)) return lists.write!(packer, value, depth);
      if (!isPlain(value)) return value instanceof Map && maps.write!(packer, value, depth);
      const keys = Object.keys(value);
      const items = keys.map((key) => value[key]);
      packer.objectHead(items);
      for (let index = 0; index < keys.length; index++) {
        if (items[index] === undefined) continue;
        packer.write(string, keys[index], depth + 1);
        packer.writeAt(keys[index], any, items[index], depth + 1);
      }
      return true;
    },
    read(unpacker, depth) {
      const float = unpacker.float();
      if (float !== undefined) return staysFloat(float) ? undefined : float;
      const value = unpacker.string() ?? unpacker.binary() ?? lists.read!(unpacker, depth);
      if (value !== undefined) return value;
      const names = unpacker.rowHead();
      const count = names?.length ?? unpacker.mapHead();
      if (count === undefined) return undefined;
      const object: Record<string, unknown> = {};
      for (let index = 0; index < count; index++) {
        const key = names ? names[index] : unpacker.string();
        // A key that is repeated, or inherited like `__proto__`, is left to `decode`.
        if (key === undefined || key in object || key === NUMBER_KEY) return undefined;
        object[key] = unpacker.read(any, depth + 1);
      }
      return object;
    },
  };
  const lists = list(any);
  const maps = map(any, any);
  return any;
}

/** Its values are JSON's, as far as these are exact: a whole float stays a `Float`. */
export const opaque = undescribed(isWhole);
/** Like `opaque`, but every float arrives as a number. */
export const json = undescribed(() => false);
