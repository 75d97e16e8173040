// The entry point `rpcnet/tensor`, which only modules with a tensor import.
// Converts between typed arrays and Rust's `Tensor<T>`, without converting single elements.

import { hasType, isBytes } from "../guards.js";
import { forms } from "./forms.js";
import type { Wire } from "./msgpack.js";
import { type BigIntArray, bytes, type Codec, entriesOf, expected, list, type NumberArray, u64 } from "./values.js";

/** An array of numbers with up to 32 dimensions. */
export interface Tensor<A extends NumberArray | BigIntArray> {
  /** The length of each dimension. It is empty for a single number. */
  shape: readonly number[];
  /** The elements in row-major order: the last index changes fastest. */
  data: A;
}

interface Arrays {
  i8: Int8Array;
  i16: Int16Array;
  i32: Int32Array;
  i64: BigInt64Array;
  u8: Uint8Array;
  u16: Uint16Array;
  u32: Uint32Array;
  u64: BigUint64Array;
  f32: Float32Array;
  f64: Float64Array;
}

/** @internal */
export const CLASSES: { [D in keyof Arrays]: { new (buffer: ArrayBuffer): Arrays[D]; BYTES_PER_ELEMENT: number } } = {
  i8: Int8Array,
  i16: Int16Array,
  i32: Int32Array,
  i64: BigInt64Array,
  u8: Uint8Array,
  u16: Uint16Array,
  u32: Uint32Array,
  u64: BigUint64Array,
  f32: Float32Array,
  f64: Float64Array,
};

const RANK_MAX = 32;
const IS_LITTLE_ENDIAN = new Uint8Array(Uint16Array.of(1).buffer)[0] === 1;

/** Returns the codec of a tensor. Received tensors have a buffer of their own. */
export function tensor<D extends keyof Arrays>(dtype: D): Codec<Tensor<Arrays[D]>> {
  const Class = CLASSES[dtype];
  const size = Class.BYTES_PER_ELEMENT;
  return {
    encode(value) {
      // Unlike `instanceof`, the tag also identifies the arrays of other frames and of Node's `vm`.
      if (!hasType(value?.data, Class.name)) expected(`a tensor: { shape, data: ${Class.name} }`);
      const { shape, data } = value;
      checkShape(shape, data.length);
      const view = new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
      return (
        forms?.write(value, dtype) ??
        new Map<Wire, Wire>([
          ["dtype", dtype],
          ["shape", [...shape]],
          ["data", swappedIfBigEndian(view, size)],
        ])
      );
    },
    decode(wire, taken) {
      const entries = entriesOf(forms?.read(wire, dtype, taken) ?? wire);
      if (entries.get("dtype") !== dtype) expected(`a tensor of ${dtype}`);
      const lengths = list(u64).decode(entries.get("shape") ?? null);
      const shape = lengths.map(Number);
      const data = entries.get("data") ?? null;
      const copy = isBytes(data) && data.length === data.buffer.byteLength ? data : bytes.decode(data);
      checkShape(shape, copy.length / size);
      taken?.add("dtype").add("shape").add("data");
      return { shape, data: new Class(swappedIfBigEndian(copy, size).buffer as ArrayBuffer) };
    },
  };
}

function checkShape(shape: readonly number[], count: number): void {
  if (!Array.isArray(shape) || shape.length > RANK_MAX) expected(`a shape with at most ${RANK_MAX} dimensions`);
  let needed = 1;
  for (const length of shape) {
    if (!Number.isSafeInteger(length) || length < 0) expected("a shape of integers from 0 to 2^53 - 1");
    needed *= length;
  }
  if (needed !== count) expected(`${needed} elements for the shape [${shape.join(", ")}], got ${count}`);
}

/** Converts elements of `size` bytes between little-endian and the platform's order. @internal */
export function swappedIfBigEndian(data: Uint8Array, size: number): Uint8Array {
  return IS_LITTLE_ENDIAN ? data : data.map((_, index) => data[index ^ (size - 1)]);
}
