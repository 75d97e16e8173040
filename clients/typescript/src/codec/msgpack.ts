// Writes and reads MessagePack. Codecs do so directly, or through wire values, which keep the distinctions that
// JavaScript's values lose.

import { ByteQueue, EMPTY, utf8 } from "../bytes.js";
import { shareClass } from "../copies.js";
import { join, type Message, OVERSIZED, SHARED_BYTES_MIN, snapshot } from "../message.js";
import { locate } from "./paths.js";
import type { Codec } from "./values.js";

/**
 * A float. In a value of type `unknown`, a whole number is sent as an integer, and `new Float(2)` is sent as 2.0.
 * Received floats are plain numbers.
 */
export class Float extends Number {}
export class Float32 extends Float {}
shareClass(Float, "Float");
shareClass(Float32, "Float32");

/** Rust's `Some(None)` or `Some(())`, in values of type `unknown`. */
export const SOME_NULL = Symbol.for("Some(null)"); // Other copies of the package have the same symbol.

/** A MessagePack value. A `number` is an integer of up to 32 bits. */
export type Wire = Scalar | Wire[] | Entries;
type Scalar = null | boolean | number | bigint | string | Uint8Array | Float | typeof SOME_NULL;
export type Entries = Map<Wire, Wire>;

/** The lists of field names that rows refer to, and the size of their encoded names. A stream's items share them. */
export class Lists {
  names: string[][] = [];
  bytes = 0;
}

/** @internal */
export const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The first bytes of values. The types with `fix` add a small value or size to it. */
const enum Type {
  fixMap = 0x80,
  fixArray = 0x90,
  fixString = 0xa0,
  nil = 0xc0,
  row = 0xc1,
  false = 0xc2,
  true = 0xc3,
  binary8 = 0xc4,
  binary16 = 0xc5,
  binary32 = 0xc6,
  extension8 = 0xc7,
  extension16 = 0xc8,
  extension32 = 0xc9,
  float32 = 0xca,
  float64 = 0xcb,
  uint8 = 0xcc,
  uint16 = 0xcd,
  uint32 = 0xce,
  uint64 = 0xcf,
  int8 = 0xd0,
  int16 = 0xd1,
  int32 = 0xd2,
  int64 = 0xd3,
  extensionOf1 = 0xd4,
  extensionOf16 = 0xd8,
  string8 = 0xd9,
  string16 = 0xda,
  string32 = 0xdb,
  array16 = 0xdc,
  array32 = 0xdd,
  map16 = 0xde,
  map32 = 0xdf,
  fixNegative = 0xe0,
}
const enum Extension {
  someNull = 0,
  positive = 1,
  negative = 2,
}
/** The largest sizes and values. */
const enum Max {
  depth = 1024,
  fixItems = 15,
  fixString = 31,
  ascii = 0x7f,
  shortText = 64, // Up to this length, a loop is faster than `TextEncoder` and `TextDecoder`.
  bytesPerCodeUnit = 3,
  headBytes = 5,
  lists = 0xff, // In place of a list's number, it starts a new list.
  encodedNameBytes = 2 + 64,
  keptListBytes = 8 * 1024,
  spareBytes = 4 * 1024 * 1024,
}
const enum Min {
  fixInteger = -32,
  bufferBytes = 2048,
}
const LIST_START = [Type.row, Max.lists];
const START_OVER = new Error(); // It never leaves `Unpacker`.
const NO_ROOM = new Error(); // It never leaves `Packer`.

/** Bytes that belong at an offset of the written ones. */
type Gap = [offset: number, bytes: Uint8Array];

/** Writes values with their shortest encoding. It reuses its buffer. */
export class Packer {
  #bytes = new Uint8Array(Min.bufferBytes);
  #view = new DataView(this.#bytes.buffer);
  #length = 0;
  #room = 0; // The limit of the message, without the bytes of its gaps.
  #gaps: Gap[] = [];

  pack(value: unknown, codec: Codec<unknown>, limit: number): Message {
    this.#length = 0;
    this.#room = limit;
    try {
      this.write(codec, value, 0);
      const outline = messages.push(this.#bytes.subarray(0, this.#length)).take();
      if (this.#gaps.length === 0) return outline;
      const parts = [];
      let { length } = outline;
      let start = 0;
      for (const [offset, bytes] of this.#gaps) {
        parts.push(outline.subarray(start, offset), bytes);
        length += bytes.length;
        start = offset;
      }
      return { length, parts: [...parts, outline.subarray(start)] };
    } catch (error) {
      if (error === NO_ROOM) return OVERSIZED;
      throw error;
    } finally {
      this.#gaps = []; // An idle packer must not keep the bytes.
      idlePackers.push(this);
    }
  }

  /** Stops the encoding if the message has no room for `size` further bytes. */
  #need(size: number): void {
    if (this.#length + size > this.#room) throw NO_ROOM;
  }

  /** Writes a value directly if its codec can, and otherwise as a wire value. */
  write<T>(codec: Codec<T>, value: T, depth: number): void {
    if (depth > Max.depth) throw tooDeep();
    this.#need(1);
    if (!codec.write?.(this, value, depth)) this.#value(codec.encode(value), depth);
  }

  #value(value: Wire, depth: number): void {
    if (typeof value === "number") this.number(value);
    else if (typeof value === "string") this.#string(value);
    else if (typeof value === "bigint") this.#bigint(value);
    else if (typeof value === "boolean") this.#head(value ? Type.true : Type.false);
    else if (value === null || value === undefined) this.#head(Type.nil);
    else if (value === SOME_NULL) this.#head(Type.extensionOf1, 2, (Extension.someNull << 8) | Type.nil);
    else if (value instanceof Float) this.float(Number(value), value instanceof Float32 ? 4 : 8);
    else if (value instanceof Map) this.map(wire, value, depth);
    else if (Array.isArray(value)) this.#array(value, depth);
    else if (ArrayBuffer.isView(value)) this.#binary(value);
    else throw new Error("a value has no form in MessagePack");
  }

  /** The size of the head depends on that of the text, which is therefore encoded first, and then moved. */
  #string(text: string): void {
    if (this.shortAscii(text)) return;
    const before = this.#reserve(Max.headBytes + Max.bytesPerCodeUnit * text.length);
    const start = before + Max.headBytes;
    const { written } = utf8.encodeInto(text, this.#bytes.subarray(start));
    this.#length = before;
    this.#stringHead(written);
    if (this.#length < start) this.#bytes.copyWithin(this.#length, start, start + written);
    this.#length += written;
  }

  #stringHead(size: number): void {
    if (size > Max.fixString) this.#unsigned(Type.string8, size);
    else this.#head(Type.fixString + size);
  }

  /** Writes a text if it is short and ASCII, and returns whether it did. */
  shortAscii(text: string): boolean {
    const size = text.length;
    this.#need(size); // This precedes the check of a text, which reads all of it.
    if (size > Max.shortText) return false;
    const before = this.#length;
    this.#stringHead(size);
    const start = this.#reserve(size);
    const bytes = this.#bytes;
    for (let index = 0; index < size; index++) {
      const code = text.charCodeAt(index);
      if (code > Max.ascii) {
        this.#length = before;
        return false;
      }
      bytes[start + index] = code;
    }
    return true;
  }

  /** Writes the encoded name of a field. For so few bytes, a loop is faster than `set`. */
  key(key: number[]): void {
    const start = this.#reserve(key.length);
    const bytes = this.#bytes;
    for (let index = 0; index < key.length; index++) bytes[start + index] = key[index];
  }

  number(value: number): true {
    if (!Number.isSafeInteger(value)) this.float(value, 8);
    else if (value < -(2 ** 31) || value >= 2 ** 32) this.#bigint(BigInt(value));
    else if (value >= Type.fixMap) this.#unsigned(Type.uint8, value);
    else if (value >= Min.fixInteger) this.#head(value);
    else if (value >= -(2 ** 7)) this.#head(Type.int8, 1, value);
    else if (value >= -(2 ** 15)) this.#head(Type.int16, 2, value);
    else this.#head(Type.int32, 4, value);
    return true;
  }

  #bigint(value: bigint): void {
    if (value >= -(2 ** 31) && value < 2 ** 32) return void this.number(Number(value));
    if (value >= -(2 ** 63) && value < 2 ** 64) {
      this.#head(value < 0 ? Type.int64 : Type.uint64);
    } else {
      this.#head(Type.extensionOf16, 1, value < 0 ? Extension.negative : Extension.positive);
      this.#low64Bits(value >> 64n);
    }
    this.#low64Bits(value);
  }

  #low64Bits(value: bigint): void {
    const start = this.#reserve(8);
    this.#view.setBigUint64(start, value);
  }

  float(value: number, size: 4 | 8): true {
    const start = this.#reserve(1 + size);
    this.#bytes[start] = size === 4 ? Type.float32 : Type.float64;
    if (size === 4) this.#view.setFloat32(start + 1, value);
    else this.#view.setFloat64(start + 1, value);
    return true;
  }

  #array(items: Wire[], depth: number): void {
    this.arrayHead(items.length);
    for (const item of items) this.write(wire, item, depth + 1);
  }

  map<K, T>(values: Codec<T>, entries: Map<K, T>, depth: number, encodeKey = (key: K) => key as Wire): true {
    let left = entries.size;
    this.#count(Type.fixMap, Type.map16, left);
    for (const [key, value] of entries) {
      const encoded = encodeKey(key);
      this.write(wire, encoded, depth + 1);
      this.writeAt(encoded, values, value, depth + 1);
      left--;
    }
    if (left !== 0) throw new Error("a getter has changed a Map");
    return true;
  }

  /** Writes the value of a map. The key stays out of an error's message, because it may be secret. */
  writeAt<T>(key: Wire, codec: Codec<T>, value: T, depth: number): void {
    try {
      this.write(codec, value, depth);
    } catch (error) {
      locate(error, `.${String(key)}`);
    }
  }

  arrayHead(count: number): void {
    this.#count(Type.fixArray, Type.array16, count);
  }

  /** Starts the map of an object with these values. It leaves out the undefined ones. */
  objectHead(values: unknown[]): void {
    const count = values.reduce((count: number, value) => (value === undefined ? count : count + 1), 0);
    this.#count(Type.fixMap, Type.map16, count);
  }

  #count(fixType: number, type16: number, count: number): void {
    this.#need(count);
    if (count <= Max.fixItems) this.#head(fixType + count);
    else if (count < 2 ** 16) this.#head(type16, 2, count);
    else this.#head(type16 + 1, 4, count);
  }

  #binary(bytes: Uint8Array): void {
    const size = bytes.length;
    this.#need(size);
    this.#unsigned(Type.binary8, size);
    if (size < SHARED_BYTES_MIN) {
      const start = this.#reserve(size);
      this.#bytes.set(bytes, start);
    } else {
      this.#room -= size;
      this.#gaps.push([this.#length, snapshot(bytes)]);
    }
  }

  /** Writes a number with `type8`, or with the types for 16 and 32 bits that follow it. */
  #unsigned(type8: number, value: number): void {
    if (value < 2 ** 8) this.#head(type8, 1, value);
    else if (value < 2 ** 16) this.#head(type8 + 1, 2, value);
    else this.#head(type8 + 2, 4, value);
  }

  /** Writes a type, and then `value` as a big-endian integer of `size` bytes. */
  #head(type: number, size = 0, value = 0): void {
    const start = this.#reserve(1 + size);
    this.#bytes[start] = type;
    for (let index = 0; index < size; index++) this.#bytes[start + size - index] = value >> (8 * index);
  }

  /** Makes room, which may replace the buffer. Returns its position. */
  #reserve(size: number): number {
    const start = this.#length;
    this.#length += size;
    if (this.#length > this.#bytes.length) {
      const larger = new Uint8Array(this.#length + this.#bytes.length);
      larger.set(this.#bytes.subarray(0, start));
      this.#bytes = larger;
      this.#view = new DataView(larger.buffer);
    }
    return start;
  }
}

/** Reads one message. It allocates nothing for a length before the values have been read. */
export class Unpacker {
  readonly #bytes: Uint8Array;
  readonly #lists: Lists;
  #position = 0;
  #wasted = 0; // The bytes that codecs have read directly before they gave up.

  constructor(bytes: Uint8Array, lists: Lists) {
    this.#bytes = bytes;
    this.#lists = lists;
  }

  unpack<T>(codec: Codec<T>): T {
    while (this.skip(LIST_START)) this.#list();
    const value = this.#root(codec);
    if (this.#position < this.#bytes.length) throw new Error("bytes follow the value");
    if (this.#lists.bytes > Max.keptListBytes) Object.assign(this.#lists, new Lists());
    return value;
  }

  /** Nested codecs that give up would read the same bytes at each level. The message then becomes one wire value. */
  #root<T>(codec: Codec<T>): T {
    const start = this.#position;
    try {
      return this.read(codec, 0);
    } catch (error) {
      if (error !== START_OVER) throw error;
    }
    this.#wasted = 0;
    this.#position = start;
    return codec.decode(this.#value(0));
  }

  /** Reads a value directly if its codec can, and otherwise as a wire value. */
  read<T>(codec: Codec<T>, depth: number): T {
    if (depth > Max.depth) throw tooDeep();
    const start = this.#position;
    const value = codec.read?.(this, depth);
    if (value !== undefined) return value;
    this.#wasted += this.#position - start;
    if (this.#wasted > this.#bytes.length) throw START_OVER;
    this.#position = start;
    return codec.decode(this.#value(depth));
  }

  /** Skips `bytes` if they come next, and returns whether it did. */
  skip(bytes: number[]): boolean {
    for (let index = 0; index < bytes.length; index++) {
      if (this.#bytes[this.#position + index] !== bytes[index]) return false;
    }
    this.#position += bytes.length;
    return true;
  }

  /** Skips a type if it comes next, and returns whether it did. */
  #skipType(type: number): boolean {
    if (this.#bytes[this.#position] !== type) return false;
    this.#position++;
    return true;
  }

  // The methods for one kind of value return `undefined`, and read nothing, if another kind comes next.

  float(): number | undefined {
    if (this.#skipType(Type.float64)) return this.#scalar(8).getFloat64(0);
    if (this.#skipType(Type.float32)) return this.#scalar(4).getFloat32(0);
  }

  string(): string | undefined {
    const size = this.#skipType(Type.string8)
      ? this.#unsigned(1)
      : this.#count(Type.fixString, Max.fixString, Type.string16);
    if (size === undefined) return undefined;
    const start = this.#advance(size);
    return this.#shortAscii(start, size) ?? strictUtf8.decode(this.#bytes.subarray(start, this.#position));
  }

  /** Returns a copy. */
  binary(): Uint8Array | undefined {
    const type = this.#bytes[this.#position];
    if (!(type >= Type.binary8 && type <= Type.binary32)) return undefined;
    this.#position++;
    return new Uint8Array(this.#take(this.#inFamily(type, Type.binary8)));
  }

  arrayHead(): number | undefined {
    return this.#count(Type.fixArray, Max.fixItems, Type.array16);
  }

  mapHead(): number | undefined {
    return this.#count(Type.fixMap, Max.fixItems, Type.map16);
  }

  /** Returns the names of the values that follow. */
  rowHead(): string[] | undefined {
    if (this.#skipType(Type.row)) return this.#lists.names[this.#unsigned(1)] ?? invalidList();
  }

  /** Returns the first value of a map or a row if it is a text, and reads nothing. */
  peekTag(): string | undefined {
    const start = this.#position;
    const tag = this.rowHead()?.length || (this.mapHead() && this.string()) ? this.string() : undefined;
    this.#position = start;
    return tag;
  }

  /** Reads a map or a row. */
  map<T>(values: Codec<T>, depth: number): Map<Wire, T> | undefined {
    const names = this.rowHead();
    const count = names?.length ?? this.mapHead();
    if (count === undefined) return undefined;
    const entries = new Map<Wire, T>();
    for (let index = 0; index < count; index++) {
      const key = names ? names[index] : this.read(wire, depth + 1);
      entries.set(key, this.read(values, depth + 1));
    }
    if (entries.size < count) throw new Error("a map repeats a key");
    return entries;
  }

  #array(depth: number): Wire[] | undefined {
    const count = this.arrayHead();
    if (count === undefined) return undefined;
    const items = [];
    while (items.length < count) items.push(this.read(wire, depth + 1));
    return items;
  }

  #count(fixType: number, fixMax: number, type16: number): number | undefined {
    const count = this.#bytes[this.#position] - fixType;
    if (count >= 0 && count <= fixMax) {
      this.#position++;
      return count;
    }
    if (this.#skipType(type16)) return this.#unsigned(2);
    if (this.#skipType(type16 + 1)) return this.#unsigned(4);
  }

  #list(): void {
    const count = this.arrayHead() ?? invalidList();
    const names = [];
    while (names.length < count) {
      const start = this.#position;
      names.push(this.string() ?? invalidList());
      const size = this.#position - start;
      if (size > Max.encodedNameBytes) invalidList();
      this.#lists.bytes += size;
    }
    if (this.#lists.names.length === Max.lists) invalidList();
    this.#lists.names.push(names);
  }

  #value(depth: number): Wire {
    const type = this.#bytes[this.#advance(1)];
    if (type < Type.fixMap) return type;
    if (type >= Type.fixNegative) return type - 2 ** 8;
    if (type >= Type.extensionOf1 && type <= Type.extensionOf16)
      return this.#extension(1 << (type - Type.extensionOf1));
    switch (type) {
      case Type.nil:
        return null;
      case Type.false:
        return false;
      case Type.true:
        return true;
      case Type.extension8:
      case Type.extension16:
      case Type.extension32:
        return this.#extension(this.#inFamily(type, Type.extension8));
      case Type.float32:
        return new Float32(this.#scalar(4).getFloat32(0));
      case Type.float64:
        return new Float(this.#scalar(8).getFloat64(0));
      case Type.uint8:
      case Type.uint16:
      case Type.uint32:
        return this.#inFamily(type, Type.uint8);
      case Type.uint64:
        return this.#scalar(8).getBigUint64(0);
      case Type.int8:
        return this.#scalar(1).getInt8(0);
      case Type.int16:
        return this.#scalar(2).getInt16(0);
      case Type.int32:
        return this.#scalar(4).getInt32(0);
      case Type.int64:
        return this.#scalar(8).getBigInt64(0);
      default:
        this.#position--;
        return this.string() ?? this.binary() ?? this.#array(depth) ?? this.map(wire, depth)!; // There is no other type.
    }
  }

  #shortAscii(start: number, size: number): string | undefined {
    if (size > Max.shortText) return undefined;
    const bytes = this.#bytes;
    const codes = codesBySize[size];
    for (let index = 0; index < size; index++) {
      const code = bytes[start + index];
      if (code > Max.ascii) return undefined;
      codes[index] = code;
    }
    return String.fromCharCode(...codes);
  }

  #extension(size: number): Wire {
    const type = this.#unsigned(1);
    const data = this.#take(size);
    if (type === Extension.someNull && size === 1 && data[0] === Type.nil) return SOME_NULL;
    const isInteger = (type === Extension.positive || type === Extension.negative) && size === 16;
    if (!isInteger) throw new Error(`unknown MessagePack extension ${type}`);
    const value = data.reduce((high, byte) => (high << 8n) | BigInt(byte), 0n);
    return type === Extension.positive ? value : BigInt.asIntN(128, value);
  }

  /** Reads the number after `type8`, or after the types for 16 and 32 bits that follow it. */
  #inFamily(type: number, type8: number): number {
    return this.#unsigned(1 << (type - type8));
  }

  #unsigned(size: number): number {
    let value = 0;
    for (let index = this.#advance(size); index < this.#position; index++) value = value * 256 + this.#bytes[index];
    return value;
  }

  /** Returns a view that starts with the next bytes. It is shared, because creating one is slow. */
  #scalar(size: number): DataView {
    const start = this.#advance(size);
    for (let index = 0; index < size; index++) scalar.setUint8(index, this.#bytes[start + index]);
    return scalar;
  }

  #take(size: number): Uint8Array {
    const start = this.#advance(size);
    return this.#bytes.subarray(start, this.#position);
  }

  /** Skips bytes, and returns their position. */
  #advance(size: number): number {
    const start = this.#position;
    if (size > this.#bytes.length - start) throw new Error("a length exceeds the message");
    this.#position += size;
    return start;
  }
}

const tooDeep = () => new Error(`values nest more than ${Max.depth} levels deep`);
const codesBySize = Array.from({ length: Max.shortText + 1 }, (): number[] => []); // Reused for all short texts.
const messages = new ByteQueue(); // Small messages share buffers, because each allocation is slow.
const scalar = new DataView(new ArrayBuffer(8));
let spare = EMPTY; // The buffer in which the parts of a message are joined. No value refers to it.
const idlePackers: Packer[] = []; // A getter of a value may make a call, which needs a packer of its own.

/** The codec of wire values themselves. */
const wire: Codec<Wire> = { encode: (value) => value, decode: (value) => value };

function invalidList(): never {
  throw new Error("a row has no valid list of names");
}

/**
 * Returns a message that shares its large arrays of bytes with other messages. Stops soon after `limit` bytes, so the
 * result may still exceed it.
 */
export const packShared = <T>(value: T, codec: Codec<T>, limit = Infinity): Message =>
  (idlePackers.pop() ?? new Packer()).pack(value, codec, limit);

export const pack = <T = Wire>(value: T, codec = wire as Codec<T>): Uint8Array => join(packShared(value, codec));

export function unpack<T = Wire>(message: Message, codec = wire as Codec<T>, lists = new Lists()): T {
  const buffer = "parts" in message && message.length > spare.length ? new Uint8Array(message.length) : spare;
  spare = EMPTY;
  const value = new Unpacker(join(message, buffer), lists).unpack(codec);
  if (buffer.length <= Max.spareBytes) spare = buffer;
  return value;
}
