// The codecs from which generated code builds those of its types. This file has the structs and enums.

import { isList } from "../guards.js";
import { type Entries, pack, type Wire } from "./msgpack.js";
import { encodeAt, locate } from "./paths.js";
import { attempt, type Codec, entriesOf, expected, reading, string, unit, within } from "./values.js";

export * from "./native.js";
export * from "./times.js";
export type { View, Bytes, NumberArray, BigIntArray, Codec } from "./values.js";
export {
  unit,
  bool,
  string,
  char,
  u8,
  u16,
  u32,
  i8,
  i16,
  i32,
  u64,
  u128,
  i64,
  i128,
  oneOf,
  f64,
  f32,
  stringOrNumber,
  bytes,
  buffer,
  nothing,
  option,
  clearable,
  nestedOption,
  list,
  tuple,
  map,
  lazy,
  opaque,
  json,
} from "./values.js";

/** A variant or a field. `name` is the name in TypeScript, and the one that Rust reads. */
export interface Member {
  name: string;
  codec?: Codec<unknown>; // Missing for a variant without data.
  writtenAs?: string; // The name that Rust writes, if it differs.
  aliases?: string[]; // Further names that Rust reads.
  optional?: boolean; // Rust accepts a value without the field.
  omitted?: boolean; // Rust may write a value without the field.
  flattened?: boolean; // The entries of the field stand beside those of its struct.
}
type Field = Member & { codec: Codec<unknown> };
type Properties = Record<string, unknown>;

function checkObject(value: unknown): asserts value is object {
  if (typeof value !== "object" || value === null) expected("an object");
}

/** Returns a property, unless all objects inherit it, such as `constructor`. */
function get(object: unknown, name: string): unknown {
  checkObject(object);
  return name in Object.prototype && !Object.hasOwn(object, name) ? undefined : (object as Properties)[name];
}

const hasKey = ({ name, writtenAs, aliases, flattened }: Field, key: Wire) =>
  !flattened && typeof key === "string" && (key === name || key === writtenAs || aliases?.includes(key));

/** Adds the entries of a flattened value. A variant without data is its name with a null. */
function merge(entries: Entries, wire: Wire, fields: Field[] = []): Entries {
  for (const [key, item] of typeof wire === "string" ? [[wire, null]] : entriesOf(wire ?? new Map())) {
    const isTaken = entries.has(key) || fields.some((field) => hasKey(field, key));
    entries.set(isTaken ? expected("flattened keys that differ from all other fields") : key, item);
  }
  return entries;
}

const without = (entries: Entries, keys: Set<Wire>) => new Map([...entries].filter(([key]) => !keys.has(key)));

const isOrdinary = ({ name, flattened }: Field) => !flattened && !(name in Object.prototype);

/** Writes and reads a struct directly. Fields that are unknown, missing or in another order are left to `decode`. */
function inOnePass<T>(fields: Field[]): Pick<Codec<T>, "write" | "read"> {
  const steps = fields.map(({ name, codec, writtenAs = name, optional, omitted }) => {
    return { name, codec, writtenAs, optional, omitted, sent: [...pack(name)], received: [...pack(writtenAs)] };
  });
  return {
    write(packer, value, depth) {
      checkObject(value);
      const items = steps.map(({ name }) => (value as Properties)[name]);
      packer.objectHead(items);
      for (let index = 0; index < steps.length; index++) {
        const { name, codec, optional, sent } = steps[index];
        try {
          const item = items[index];
          if (item === undefined && !optional) expected("a value");
          if (item === undefined) continue;
          packer.key(sent);
          packer.write(codec, item, depth + 1);
        } catch (error) {
          within(name, error);
        }
      }
      return true;
    },
    read(unpacker, depth) {
      const names = unpacker.rowHead();
      const count = names?.length ?? unpacker.mapHead();
      if (count === undefined) return undefined;
      const value: Properties = {};
      let index = 0;
      for (const { name, codec, writtenAs, optional, omitted, received } of steps) {
        const isNext = index < count && (names ? names[index] === writtenAs : unpacker.skip(received));
        if (!isNext && !optional && !omitted) return undefined;
        if (!isNext) continue;
        index++;
        try {
          value[name] = unpacker.read(codec, depth + 1);
        } catch (error) {
          within(name, error);
        }
      }
      return index === count ? (value as T) : undefined;
    },
  };
}

/** Returns the field or variant whose position a key is. */
const memberAt = (members: Member[], key: unknown) =>
  typeof key === "number" || typeof key === "bigint" ? members[Number(key)] : undefined;

/** Returns the entries in which Rust finds the fields. It also takes them by position, from a list or from keys. */
function byPosition(fields: Field[], wire: Wire): Entries {
  // Only Rust knows whether an `Option` has a default, without which a list must contain it.
  const hasDefault = ({ codec, optional }: Field) => optional && !attempt(reading, () => [codec.decode(null)]);
  const isSequence = isList(wire) && wire.length <= fields.length && fields.slice(wire.length).every(hasDefault);
  const entries: Iterable<[Wire, Wire]> = isSequence ? (wire as Wire[]).entries() : entriesOf(wire);
  return new Map(Array.from(entries, ([key, item]) => [memberAt(fields, key)?.name ?? key, item]));
}

/** Returns the codec of a struct. Flattened fields must be the last ones, and a map the last of these. */
export const struct = <T>(fields: Field[], unknown?: "denied" | "arguments"): Codec<T> => ({
  isStruct: true,
  fields: () => fields,
  encode(value) {
    const entries: Entries = new Map();
    checkObject(value);
    for (const { name, codec, optional, flattened } of fields) {
      try {
        const item = get(value, name);
        if (item === undefined && !optional) expected("a value");
        if (item === undefined) continue;
        if (flattened) merge(entries, codec.encode(item), fields);
        else entries.set(name, codec.encode(item));
      } catch (error) {
        locate(error, flattened ? "" : `.${name}`, `${name}: `);
      }
    }
    return entries;
  },
  decode(wire, outer) {
    const hasPositions = reading === "rust" && !fields.some((field) => field.flattened);
    const entries = hasPositions ? byPosition(fields, wire) : entriesOf(wire);
    const taken = outer ?? new Set<Wire>();
    const properties: [string, unknown][] = [];
    for (const { name, codec, writtenAs = name, aliases, optional, omitted, flattened } of fields) {
      try {
        const key = entries.has(writtenAs) ? writtenAs : (aliases?.find((alias) => entries.has(alias)) ?? name);
        if (flattened) properties.push([name, codec.decode(without(entries, taken), taken)]);
        else if (entries.has(key) && taken.add(key)) properties.push([name, codec.decode(entries.get(key) as Wire)]);
        else if (!optional && !(omitted && reading === "lenient")) expected("a value");
      } catch (error) {
        within(name, error);
      }
    }
    if (unknown === "denied" && !outer && taken.size < entries.size) expected("no unknown fields");
    // An unknown argument may be a missing one that was renamed.
    if (unknown === "arguments" && properties.length < fields.length) {
      if ([...without(entries, taken).values()].some((item) => item !== null)) expected("known arguments");
    }
    return Object.fromEntries(properties) as T; // This creates even a property named `__proto__`.
  },
  ...(fields.every(isOrdinary) && inOnePass<T>(fields)),
});

/** The tag of variants that were added to an enum with `#[serde(other)]` after the code was generated. */
export const UNKNOWN = "(unknown)";

/** Returns functions that find a variant by its tag, and by its name on the wire. */
function finders(variants: Member[], acceptsOther = false): ((name: unknown) => Member)[] {
  const tags = new Map<unknown, Member>(variants.map((variant) => [variant.name, variant]));
  const names = new Map([...tags, ...variants.map((variant) => [variant.writtenAs ?? variant.name, variant] as const)]);
  const fail = () => expected(`one of the variants ${[...tags.keys()].join(", ")}`);
  const other = (name: unknown) => (acceptsOther && typeof name === "string" ? { name: UNKNOWN } : fail());
  const atPosition = (name: unknown) => (reading === "rust" ? memberAt(variants, name) : undefined);
  return [(tag) => tags.get(tag) ?? fail(), (name) => names.get(name) ?? atPosition(name) ?? other(name)];
}

const tagged = <T>(
  { name, codec }: Member,
  data: Wire | undefined,
  tag = "tag",
  content = "value",
  taken?: Set<Wire>,
) => (codec ? { [tag]: name, [content]: codec.decode(data ?? null, taken) } : { [tag]: name }) as T;

/** Returns the codec of an enum with serde's default representation. Without any data, its values are strings. */
export function external<T>(variants: Member[], acceptsOther?: boolean): Codec<T> {
  const [byTag, byName] = finders(variants, acceptsOther);
  const hasData = variants.some((variant) => variant.codec);
  const isVariant = ([key]: Wire[]) => variants.some(({ name, writtenAs }) => key === (writtenAs ?? name));
  return {
    encode(value) {
      const { name, codec } = byTag(hasData ? get(value, "tag") : value);
      return codec ? new Map([[name, encodeAt(name, codec, get(value, "value"))]]) : name;
    },
    decode(wire, taken) {
      const entries: Wire[][] = wire instanceof Map ? [...wire] : [[wire]];
      const [name, data] =
        (taken ? entries.find(isVariant) : entries.length === 1 && entries[0]) || expected("a variant");
      taken?.add(name);
      return hasData ? tagged(byName(name), data) : (byName(name).name as T);
    },
    write(packer, value, depth) {
      const { name, codec } = byTag(hasData ? get(value, "tag") : value);
      return codec && packer.map(codec, new Map([[name, get(value, "value")]]), depth);
    },
    read(unpacker, depth) {
      if (unpacker.mapHead() !== 1) return undefined;
      const { name, codec } = byName(unpacker.string());
      return codec && ({ tag: name, value: unpacker.read(codec, depth + 1) } as T);
    },
  };
}

/** Returns the codec of an enum with `#[serde(tag)]`, whose variants are structs, or with a `content` as well. */
export function withTag<T>([tag, content]: string[], variants: Member[], acceptsOther?: boolean): Codec<T> {
  const [byTag, byName] = finders(variants, acceptsOther);
  const names = new Map<unknown, Member>(variants.map((variant) => [variant.writtenAs ?? variant.name, variant]));
  const structs = new Map<Member, Partial<Codec<T>>>();
  /** Treats a variant as a struct whose first field is the tag, if it can be written and read in one pass. */
  function asStruct(variant: Member): Partial<Codec<T>> {
    if (!structs.has(variant)) {
      const { name, codec } = variant;
      const first: Field = { name: tag, codec: { ...string, read: (unpacker) => (unpacker.string(), name) } };
      const fields = codec ? content === undefined && (codec.fields?.() as Field[] | undefined) : [];
      const fits = fields && [first, ...fields].every(isOrdinary) && !fields.some((field) => hasKey(field, tag));
      structs.set(variant, fits ? inOnePass([first, ...fields]) : {});
    }
    return structs.get(variant)!;
  }
  return {
    write(packer, value, depth) {
      const variant = byTag(get(value, tag));
      if (!variant.codec || content === undefined) return asStruct(variant).write?.(packer, value, depth);
      packer.objectHead([tag, content]);
      for (const text of [tag, variant.name, content]) packer.write(string, text, depth + 1);
      packer.writeAt(content, variant.codec, get(value, content), depth + 1);
      return true;
    },
    read(unpacker, depth) {
      const variant = names.get(unpacker.peekTag());
      return variant && asStruct(variant).read?.(unpacker, depth);
    },
    encode(value) {
      const { name, codec } = byTag(get(value, tag));
      const entries: Entries = new Map([[tag, name]]);
      if (!codec) return entries;
      return content === undefined
        ? merge(entries, codec.encode(value))
        : entries.set(content, encodeAt(content, codec, get(value, content)));
    },
    decode(wire, taken) {
      // Rust also reads a list that starts with the tag.
      if (reading === "rust" && isList(wire)) {
        const [name, ...data] = wire as Wire[];
        const variant = byName(name);
        const length = content === undefined ? (variant.codec ? data.length : 0) : 1;
        return data.length === length ? tagged(variant, content === undefined ? data : data[0]) : expected("a map");
      }
      const entries = entriesOf(wire);
      const variant = byName(entries.get(tag));
      taken?.add(tag).add(content ?? tag);
      if (content !== undefined) return tagged(variant, entries.get(content), tag, content);
      return {
        [tag]: variant.name,
        ...(variant.codec?.decode(without(entries, new Set([tag])), taken) as object),
      } as T;
    },
  };
}

/** Returns the codec of an enum with `#[serde(untagged)]`. Like serde, it decodes the first variant that fits. */
export function untagged<T>(variants: Member[]): Codec<T> {
  const [byTag] = finders(variants);
  /** Returns the first variant that fits, or all of them if the reading is lenient. */
  function fitting(candidates: Member[], wire: Wire, how: typeof reading, outer?: Set<Wire>) {
    const found = [];
    for (const variant of candidates) {
      // Unlike a struct, a variant with named fields does not accept a list.
      if (variant.codec?.isStruct && isList(wire)) continue;
      const keys = outer && new Set<Wire>();
      const read = () => tagged<T>(variant, variant.codec ? wire : unit.decode(wire), "tag", "value", keys);
      const value = attempt(how, read);
      if (value && found.push({ ...variant, value, keys }) && how !== "lenient") break;
    }
    return found;
  }
  return {
    encode(value) {
      const variant = byTag(get(value, "tag"));
      const wire = variant.codec?.encode(get(value, "value")) ?? null;
      const [earlier] = fitting(variants.slice(0, variants.indexOf(variant)), wire, "rust");
      return earlier ? expected(`a ${variant.name} that the receiver would not read as ${earlier.name}`) : wire;
    },
    decode(wire, taken) {
      let found = fitting(variants, wire, reading === "lenient" ? "strict" : reading, taken);
      // Rust may have left out a field that it requires itself. Its order of the variants then decides nothing.
      if (found.length === 0 && reading === "lenient") found = fitting(variants, wire, reading, taken);
      if (found.length !== 1) expected("a value that fits exactly one of the untagged variants");
      found[0].keys?.forEach((key) => taken?.add(key));
      return found[0].value;
    },
  };
}
