// Converts between MessagePack and wire values, which keep the distinctions that JavaScript's values lose.

import { Decoder, Encoder } from "@msgpack/msgpack";

import { ByteQueue } from "../bytes.js";

/** A float. In values of type `unknown`, it distinguishes a whole float, such as 1.0, from an integer. */
export class Float extends Number {}
export class Float32 extends Float {}

/** Rust's `Some(None)` or `Some(())`, in values of type `unknown`. */
export const SOME_NULL = Symbol("Some(null)");

/** A MessagePack value. A `number` is an integer of up to 32 bits. */
export type Wire = null | boolean | number | bigint | string | Uint8Array | Float | typeof SOME_NULL | Wire[] | Entries;
export type Entries = Map<Wire, Wire>;

const DEPTH_MAX = 128;
/** @internal */
export const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

class WireEncoder extends Encoder {
  protected override encodeObject(value: unknown, depth: number): void {
    if (value instanceof Map) {
      this.writeU8(value.size < 16 ? 0x80 + value.size : value.size < 0x10000 ? 0xde : 0xdf);
      if (value.size >= 16) this[value.size < 0x10000 ? "writeU16" : "writeU32"](value.size);
      for (const entry of value) for (const part of entry) this.doEncode(part, depth + 1);
    } else if (value instanceof Float) {
      this.writeU8(value instanceof Float32 ? 0xca : 0xcb);
      this[value instanceof Float32 ? "writeF32" : "writeF64"](value.valueOf());
    } else if (value === SOME_NULL) this.encodeExtension({ type: 0, data: Uint8Array.of(0xc0) });
    else if (typeof value !== "bigint") super.encodeObject(value, depth);
    else if (value >= -(2 ** 31) && value < 2 ** 32) this.doEncode(Number(value), depth);
    else if (value >= -(2 ** 63) && value < 2 ** 64) this.encodeBigInt64(value);
    else {
      const data = new Uint8Array(16).map((_, index) => Number((value >> BigInt(120 - 8 * index)) & 0xffn));
      this.encodeExtension({ type: value < 0 ? 2 : 1, data });
    }
  }
}

/** The keys and values of a map, alternating. The library's own maps are objects, which cannot have all keys. */
class MapItems extends Array<unknown> {}

class WireDecoder extends Decoder {
  #valuesLeft = 0; // Bounds the memory that the lengths in a message can claim.

  override decode(bytes: Uint8Array): Wire {
    this.#valuesLeft = bytes.length;
    return withMaps(super.decode(bytes));
  }
  protected override pushArrayState(size: number): void {
    if ((this.#valuesLeft -= size) < 0) throw new Error("a length exceeds the message");
    if (this.stack.length >= DEPTH_MAX) throw new Error(`values nest more than ${DEPTH_MAX} levels deep`);
    super.pushArrayState(size);
  }
  protected override pushMapState(size: number): void {
    this.pushArrayState(2 * size);
    this.stack.top().array = new MapItems();
  }
  // The library drops a byte order mark, and accepts invalid UTF-8.
  protected override decodeUtf8String = (size: number, at: number) => strictUtf8.decode(this.decodeBinary(size, at));
  protected override readF32 = () => new Float32(super.readF32());
  protected override readF64 = () => new Float(super.readF64());
}

function decodeExtension(data: Uint8Array, type: number): Wire {
  if (type === 0 && data.length === 1 && data[0] === 0xc0) return SOME_NULL;
  if ((type !== 1 && type !== 2) || data.length !== 16) throw new Error(`unknown MessagePack extension ${type}`);
  const value = data.reduce((high, byte) => (high << 8n) | BigInt(byte), 0n);
  return type === 1 ? value : BigInt.asIntN(128, value);
}

function withMaps(value: unknown): Wire {
  // The library returns an empty map as a plain object.
  if (!Array.isArray(value)) return value?.constructor === Object ? new Map() : (value as Wire);
  if (!(value instanceof MapItems)) return value.map(withMaps);
  const map: Entries = new Map();
  for (let index = 0; index < value.length; index += 2) map.set(withMaps(value[index]), withMaps(value[index + 1]));
  if (2 * map.size < value.length) throw new Error("a map repeats a key");
  return map;
}

const encoder = new WireEncoder({ maxDepth: DEPTH_MAX + 1 });
const decoder = new WireDecoder({ useBigInt64: true, extensionCodec: { decode: decodeExtension } });
const messages = new ByteQueue(); // Small messages share buffers, because each allocation is slow.
export const pack = (value: Wire): Uint8Array => messages.push(encoder.encodeSharedRef(value)).take();
export const unpack = (bytes: Uint8Array): Wire => decoder.decode(bytes);
