// Tensors keep their bits, and typed arrays can be sent as lists.

import { codec, Float } from "rpcnet";
import { tensor } from "rpcnet/tensor";

import { ArraysClient } from "./generated/arrays.js";
import { Float32, pack, unpack } from "./node_modules/rpcnet/dist/codec/msgpack.js";
import { ensure, equal, fails, open, range } from "./support.js";

const connect = async ({ arrays }) => new ArraysClient(await open(arrays.ws));
const bits = ({ shape, data }) => [shape, data.constructor.name, new Uint8Array(data.slice().buffer)];
const LONG = 100;

/** Returns the values of `Arrays.limits`. */
function limits() {
  const small = (Class, min, max) => Class.of(min, max, 0, 1, 2, max - 1);
  const big = (Class, min, max) => Class.of(min, max, 0n, 1n, 2n, max - 1n);
  const arrays = {
    i8: small(Int8Array, -128, 127),
    i16: small(Int16Array, -32768, 32767),
    i32: small(Int32Array, -(2 ** 31), 2 ** 31 - 1),
    i64: big(BigInt64Array, -(2n ** 63n), 2n ** 63n - 1n),
    u8: small(Uint8Array, 0, 255),
    u16: small(Uint16Array, 0, 65535),
    u32: small(Uint32Array, 0, 2 ** 32 - 1),
    u64: big(BigUint64Array, 0n, 2n ** 64n - 1n),
    f32: Float32Array.of(NaN, -0, -Infinity, 2 ** 128 - 2 ** 104, 2 ** -149, 0.1),
    f64: Float64Array.of(NaN, -0, -Infinity, Number.MAX_VALUE, Number.MIN_VALUE, 0.1),
  };
  new Uint32Array(arrays.f32.buffer)[0] = 0x7f80_0123;
  new BigUint64Array(arrays.f64.buffer)[0] = 0x7ff0_0000_0000_0123n;
  return Object.fromEntries(Object.entries(arrays).map(([dtype, data]) => [dtype, { shape: [2, 3], data }]));
}

function throws(convert, reason) {
  try {
    convert();
  } catch (error) {
    return ensure(error.message.includes(reason), error.message);
  }
  throw new Error(`expected the error "${reason}"`);
}

export async function every_element_type_has_the_bits_of_rust(settings) {
  const client = await connect(settings);
  const value = limits();
  equal(Object.values(await client.limits()).map(bits), Object.values(value).map(bits));
  await client.checkLimits({ value });
  value.f32.data[1] = 0;
  await fails(client.checkLimits({ value }), "application");
}

export async function views_and_unusual_shapes_arrive_unchanged(settings) {
  const client = await connect(settings);
  const image = Float32Array.from(range(3 * 224 * 224));
  for (const value of [
    { shape: [3, 224, 224], data: image },
    { shape: [2, 2], data: image.subarray(3, 7) },
    { shape: [], data: image.subarray(5, 6) },
    { shape: Array(32).fill(1), data: image.subarray(1, 2) },
    { shape: [2 ** 40, 0], data: new Float32Array() },
  ]) {
    const received = await client.tensor({ value });
    equal(bits(received), bits(value));
    equal(received.data.buffer.byteLength, value.data.byteLength);
  }
}

export async function a_tensor_may_be_changed_once_its_call_has_started(settings) {
  const client = await connect(settings);
  const data = Float32Array.of(1);
  const call = client.tensor({ value: { shape: [1], data } });
  data[0] = 2;
  equal([...(await call).data], [1]);
}

export async function tensors_pass_through_tag_flatten_and_untagged(settings) {
  const client = await connect(settings);
  const { f32, f64, i16, i32, u8 } = limits();
  for (const value of [
    { type: "Field", layers: [f32, f32], mask: u8 },
    { type: "Direct", value: i16 },
    { type: "Flat", tensor: f64, extra: new Map([["unit", "m"]]) },
    { type: "Either", signal: { tag: "Floats", value: f32 } },
    { type: "Either", signal: { tag: "Integers", value: i32 } },
  ]) {
    equal(await client.buffered({ value }), value);
  }
}

export function invalid_tensors_are_refused_in_both_directions() {
  const { encode, decode } = tensor("f32");
  const data = new Float32Array(1);
  const wire = (changes) => new Map(Object.entries({ dtype: "f32", shape: [1], data: new Uint8Array(4), ...changes }));
  for (const [shape, reason] of [
    [[2, 3], "6 elements for the shape [2, 3], got 1"],
    [[-1, -1], "from 0 to"],
    [Array(33).fill(1), "at most 32 dimensions"],
  ]) {
    throws(() => encode({ shape, data }), reason);
    throws(() => decode(wire({ shape })), reason);
  }
  for (const value of [null, data, { shape: [1], data: [1] }, { shape: [1], data: new Int32Array(1) }]) {
    throws(() => encode(value), "{ shape, data: Float32Array }");
  }
  throws(() => encode({ shape: [0.5, 2], data }), "integers");
  throws(() => decode(wire({ dtype: "i32" })), "a tensor of f32");
  throws(() => decode(wire({ data: new Uint8Array(5) })), "for the shape [1]");
  throws(() => decode(wire({ shape: [2n ** 60n, 0], data: [] })), "integers");
}

export async function typed_arrays_are_sent_as_lists(settings) {
  const client = await connect(settings);
  for (const length of [0, 3, LONG]) {
    for (const Class of [Float32Array, Float64Array, Int16Array]) {
      const value = Class.from([7, -0, NaN, Infinity, ...range(LONG, 0.5)]).subarray(1, 1 + length);
      equal(await client.floats({ value }), [...value]);
      equal(await client.matrix({ value: [value, [...value]] }), [[...value], [...value]]);
    }
  }
  const value = limits().i64.data;
  equal(await client.integers({ value }), [...value]);
}

export function long_lists_and_typed_arrays_are_checked_like_short_lists() {
  const { f32, list, u16 } = codec;
  throws(() => list(f32).encode([...range(LONG), true]), "100: expected a number");
  throws(() => list(f32).encode(Float64Array.of(...range(LONG), 1e300)), "100: expected a number in the range");
  throws(() => list(f32).encode(new DataView(new ArrayBuffer(4))), "an array");
  throws(() => list(f32, LONG + 1).encode(range(LONG)), "101 items");
  throws(() => list(u16).encode(Int16Array.of(-1)), "an integer");
  const message = pack(list(f32).encode(range(LONG)));
  throws(() => list(u16).decode(unpack(message)), "an integer");
  throws(() => list(f32, LONG + 1).decode(unpack(message)), "101 items");
  throws(() => unpack(message.subarray(0, -1)), "exceeds the message");
}

export function long_lists_have_the_encoding_of_their_items() {
  for (const element of [codec.f32, codec.f64]) {
    const message = pack(codec.list(element).encode(range(LONG)));
    equal(message, pack(range(LONG).map(element.encode)));
    equal(codec.list(element).decode(unpack(message)), range(LONG));
    equal(pack(codec.opaque.encode(codec.opaque.decode(unpack(message)))), message);
  }
  const mixed = [...range(LONG).map((item) => new Float32(item)), new Float(0.1), 7];
  equal(codec.list(codec.f64).decode(unpack(pack(mixed))), [...range(LONG), 0.1, 7]);
}
