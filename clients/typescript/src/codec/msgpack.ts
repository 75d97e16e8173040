// Converts between MessagePack and wire values, which keep the distinctions that JavaScript's values lose.

import { ByteQueue, utf8 } from "../bytes.js";

/** A float. In values of type `unknown`, it distinguishes a whole float, such as 1.0, from an integer. */
export class Float extends Number {}
export class Float32 extends Float {}

/** Rust's `Some(None)` or `Some(())`, in values of type `unknown`. */
export const SOME_NULL = Symbol("Some(null)");

/** An array whose items are all floats of one size. It needs no object for each item. */
export type Floats = Float32Array | Float64Array;
export const isFloats = (value: unknown): value is Floats =>
  value instanceof Float32Array || value instanceof Float64Array;

/** A MessagePack value. A `number` is an integer of up to 32 bits. */
export type Wire = Scalar | Floats | Wire[] | Entries;
type Scalar = null | boolean | number | bigint | string | Uint8Array | Float | typeof SOME_NULL;
export type Entries = Map<Wire, Wire>;

/** Shorter arrays are not worth the allocation of a typed array. */
export const BULK_ITEMS_MIN = 32;
const DEPTH_MAX = 128;
/** @internal */
export const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The first bytes of values. The types with `fix` add a small value or size to it. */
const Type = {
  fixMap: 0x80,
  fixArray: 0x90,
  fixString: 0xa0,
  nil: 0xc0,
  false: 0xc2,
  true: 0xc3,
  binary8: 0xc4,
  binary16: 0xc5,
  binary32: 0xc6,
  extension8: 0xc7,
  extension16: 0xc8,
  extension32: 0xc9,
  float32: 0xca,
  float64: 0xcb,
  uint8: 0xcc,
  uint16: 0xcd,
  uint32: 0xce,
  uint64: 0xcf,
  int8: 0xd0,
  int16: 0xd1,
  int32: 0xd2,
  int64: 0xd3,
  extensionOf1: 0xd4,
  extensionOf16: 0xd8,
  string8: 0xd9,
  string16: 0xda,
  string32: 0xdb,
  array16: 0xdc,
  array32: 0xdd,
  map16: 0xde,
  map32: 0xdf,
  fixNegative: 0xe0,
};
const Extension = { someNull: 0, positive: 1, negative: 2 };
const FIX_ITEMS_MAX = 15;
const FIX_STRING_MAX = 31;
const FIX_INTEGER_MIN = -32;
const ASCII_MAX = 0x7f;
const SHORT_TEXT_MAX = 12; // Up to this length, a loop is faster than `TextDecoder`.
const FIRST_BUFFER_BYTES = 2048;

/** Writes values with their shortest encoding. It reuses its buffer. */
class Packer {
  #bytes = new Uint8Array(FIRST_BUFFER_BYTES);
  #view = new DataView(this.#bytes.buffer);
  #length = 0;

  /** Returns bytes that the next call overwrites. */
  pack(value: Wire): Uint8Array {
    this.#length = 0;
    this.#value(value, 0);
    return this.#bytes.subarray(0, this.#length);
  }

  #value(value: Wire, depth: number): void {
    if (depth > DEPTH_MAX) throw tooDeep();
    if (typeof value === "string") this.#string(value);
    else if (typeof value === "number") this.#number(value);
    else if (typeof value === "bigint") this.#bigint(value);
    else if (typeof value === "boolean") this.#head(value ? Type.true : Type.false);
    else if (value === null || value === undefined) this.#head(Type.nil);
    else if (value === SOME_NULL) this.#head(Type.extensionOf1, 2, (Extension.someNull << 8) | Type.nil);
    else if (value instanceof Float) this.#float(value);
    else if (value instanceof Map) this.#map(value, depth);
    else if (Array.isArray(value)) this.#array(value, depth);
    else if (isFloats(value)) this.#floats(value, depth);
    else if (ArrayBuffer.isView(value)) this.#sized(Type.binary8, value);
    else throw new Error("a value has no form in MessagePack");
  }

  #string(text: string): void {
    if (text.length <= FIX_STRING_MAX && this.#shortAscii(text)) return;
    const bytes = utf8.encode(text);
    if (bytes.length > FIX_STRING_MAX) return this.#sized(Type.string8, bytes);
    this.#head(Type.fixString + bytes.length);
    this.#append(bytes);
  }

  /** Writes a short text without `TextEncoder`, whose calls are slow. Returns `false` if it is not ASCII. */
  #shortAscii(text: string): boolean {
    const start = this.#reserve(1 + text.length);
    this.#bytes[start] = Type.fixString + text.length;
    for (let index = 0; index < text.length; index++) {
      const code = text.charCodeAt(index);
      if (code > ASCII_MAX) {
        this.#length = start;
        return false;
      }
      this.#bytes[start + 1 + index] = code;
    }
    return true;
  }

  #number(value: number): void {
    if (!Number.isSafeInteger(value)) this.#float(new Float(value));
    else if (value < -(2 ** 31) || value >= 2 ** 32) this.#bigint(BigInt(value));
    else if (value >= Type.fixMap) this.#unsigned(Type.uint8, value);
    else if (value >= FIX_INTEGER_MIN) this.#head(value);
    else if (value >= -(2 ** 7)) this.#head(Type.int8, 1, value);
    else if (value >= -(2 ** 15)) this.#head(Type.int16, 2, value);
    else this.#head(Type.int32, 4, value);
  }

  #bigint(value: bigint): void {
    if (value >= -(2 ** 31) && value < 2 ** 32) return this.#number(Number(value));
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

  #float(value: Float): void {
    const isSingle = value instanceof Float32;
    this.#head(isSingle ? Type.float32 : Type.float64);
    const start = this.#reserve(isSingle ? 4 : 8);
    if (isSingle) this.#view.setFloat32(start, value.valueOf());
    else this.#view.setFloat64(start, value.valueOf());
  }

  #floats(items: Floats, depth: number): void {
    if (depth === DEPTH_MAX) throw tooDeep();
    this.#count(Type.fixArray, Type.array16, items.length);
    const isSingle = items instanceof Float32Array;
    const step = 1 + items.BYTES_PER_ELEMENT;
    const start = this.#reserve(step * items.length);
    for (let index = 0; index < items.length; index++) {
      const position = start + step * index;
      this.#bytes[position] = isSingle ? Type.float32 : Type.float64;
      if (isSingle) this.#view.setFloat32(position + 1, items[index]);
      else this.#view.setFloat64(position + 1, items[index]);
    }
  }

  #array(items: Wire[], depth: number): void {
    this.#count(Type.fixArray, Type.array16, items.length);
    for (const item of items) this.#value(item, depth + 1);
  }

  #map(entries: Entries, depth: number): void {
    this.#count(Type.fixMap, Type.map16, entries.size);
    for (const [key, value] of entries) {
      this.#value(key, depth + 1);
      this.#value(value, depth + 1);
    }
  }

  #count(fixType: number, type16: number, count: number): void {
    if (count <= FIX_ITEMS_MAX) this.#head(fixType + count);
    else if (count < 2 ** 16) this.#head(type16, 2, count);
    else this.#head(type16 + 1, 4, count);
  }

  #sized(type8: number, bytes: Uint8Array): void {
    this.#unsigned(type8, bytes.length);
    this.#append(bytes);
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

  #append(bytes: Uint8Array): void {
    const start = this.#reserve(bytes.length);
    this.#bytes.set(bytes, start);
  }

  /** Makes room, which may replace the buffer. Returns its position. */
  #reserve(size: number): number {
    const start = this.#length;
    this.#length += size;
    if (this.#length > this.#bytes.length) {
      const larger = new Uint8Array(2 * this.#length);
      larger.set(this.#bytes.subarray(0, start));
      this.#bytes = larger;
      this.#view = new DataView(larger.buffer);
    }
    return start;
  }
}

/** Reads one message. It allocates nothing for a length before the values have been read. */
class Unpacker {
  readonly #bytes: Uint8Array;
  #position = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  unpack(): Wire {
    const value = this.#value(0);
    if (this.#position < this.#bytes.length) throw new Error("bytes follow the value");
    return value;
  }

  #value(depth: number): Wire {
    if (depth > DEPTH_MAX) throw tooDeep();
    const type = this.#unsigned(1);
    if (type < Type.fixMap) return type;
    if (type < Type.fixArray) return this.#map(type - Type.fixMap, depth);
    if (type < Type.fixString) return this.#array(type - Type.fixArray, depth);
    if (type < Type.nil) return this.#string(type - Type.fixString);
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
      case Type.binary8:
      case Type.binary16:
      case Type.binary32:
        return this.#take(this.#inFamily(type, Type.binary8));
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
      case Type.string8:
      case Type.string16:
      case Type.string32:
        return this.#string(this.#inFamily(type, Type.string8));
      case Type.array16:
      case Type.array32:
        return this.#array(this.#unsigned(type === Type.array16 ? 2 : 4), depth);
      case Type.map16:
      case Type.map32:
        return this.#map(this.#unsigned(type === Type.map16 ? 2 : 4), depth);
      default:
        throw new Error(`unknown MessagePack type ${type}`);
    }
  }

  /** Reads the items of an array if they are all floats of one size. */
  #floats(count: number): Floats | undefined {
    const start = this.#position;
    const type = this.#bytes[start];
    if (type !== Type.float32 && type !== Type.float64) return undefined;
    const isSingle = type === Type.float32;
    const Class = isSingle ? Float32Array : Float64Array;
    const step = 1 + Class.BYTES_PER_ELEMENT;
    for (let index = 1; index < count; index++) {
      if (this.#bytes[start + step * index] !== type) return undefined;
    }
    this.#advance(step * count);
    const view = new DataView(this.#bytes.buffer, this.#bytes.byteOffset + start + 1);
    const items = new Class(count);
    for (let index = 0; index < count; index++) {
      items[index] = isSingle ? view.getFloat32(step * index) : view.getFloat64(step * index);
    }
    return items;
  }

  #array(count: number, depth: number): Wire[] | Floats {
    const floats = count >= BULK_ITEMS_MIN && depth < DEPTH_MAX && this.#floats(count);
    if (floats) return floats;
    const items = [];
    while (items.length < count) items.push(this.#value(depth + 1));
    return items;
  }

  #map(count: number, depth: number): Entries {
    const entries: Entries = new Map();
    for (let index = 0; index < count; index++) {
      const key = this.#value(depth + 1);
      entries.set(key, this.#value(depth + 1));
    }
    if (entries.size < count) throw new Error("a map repeats a key");
    return entries;
  }

  #string(size: number): string {
    const start = this.#advance(size);
    const ascii = size <= SHORT_TEXT_MAX ? this.#asciiFrom(start) : undefined;
    return ascii ?? strictUtf8.decode(this.#bytes.subarray(start, this.#position));
  }

  #asciiFrom(start: number): string | undefined {
    let text = "";
    for (let index = start; index < this.#position; index++) {
      if (this.#bytes[index] > ASCII_MAX) return undefined;
      text += String.fromCharCode(this.#bytes[index]);
    }
    return text;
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

const tooDeep = () => new Error(`values nest more than ${DEPTH_MAX} levels deep`);
const scalar = new DataView(new ArrayBuffer(8));
const packer = new Packer();
const messages = new ByteQueue(); // Small messages share buffers, because each allocation is slow.
export const pack = (value: Wire): Uint8Array => messages.push(packer.pack(value)).take();
export const unpack = (bytes: Uint8Array): Wire => new Unpacker(bytes).unpack();
