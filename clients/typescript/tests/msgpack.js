// The runtime's MessagePack, compared with that of the library @msgpack/msgpack.

import { encode } from "@msgpack/msgpack";

import { Float, Float32, pack, SOME_NULL, unpack } from "./node_modules/rpcnet/dist/codec/msgpack.js";
import { ensure, equal, pattern, range } from "./support.js";

const around = (limits) => limits.flatMap((limit) => [limit - 1, limit, limit + 1]);
const SIZES = around([1, 12, 16, 32, 256, 65_536]);

/** Returns each wire value with the library's encoding of it. */
function examples(sizes) {
  const integers = around([0, 2 ** 7, 2 ** 8, 2 ** 15, 2 ** 16, -32, -(2 ** 7), -(2 ** 15), 1 - 2 ** 31, 2 ** 32 - 2]);
  const texts = sizes.flatMap((size) => ["a".repeat(size), `${"a".repeat(size)}ß`, "🦀".repeat(size)]);
  const plain = [
    null,
    true,
    false,
    "\ufeff",
    ...integers,
    ...texts,
    ...sizes.map(pattern),
    ...sizes.map((n) => range(n)),
  ];
  const large = [2n ** 32n, 2n ** 64n - 1n, -(2n ** 31n) - 1n, -(2n ** 63n)];
  const maps = sizes.map((size) => new Map(range(size).map((index) => [`k${index}`, [index]])));
  return [
    ...plain.map((value) => [value, encode(value)]),
    ...large.map((value) => [value, encode(value, { useBigInt64: true })]),
    ...maps.map((map) => [map, encode(Object.fromEntries(map))]),
    [new Float(0.1), encode(0.1)],
    [new Float32(-1.5), encode(-1.5, { forceFloat32: true })],
  ];
}

function isRefused(convert) {
  try {
    convert();
    return false;
  } catch {
    return true;
  }
}

export function values_at_the_limits_of_each_type_match_the_library() {
  for (const [value, bytes] of examples(SIZES)) {
    equal(pack(value), bytes);
    equal(unpack(bytes), value);
  }
}

export function extensions_have_the_form_of_the_specification() {
  const zeros = (count) => Array(count).fill(0);
  for (const [value, bytes] of [
    [SOME_NULL, [0xd4, 0, 0xc0]],
    [2n ** 64n, [0xd8, 1, ...zeros(7), 1, ...zeros(8)]],
    [-(2n ** 64n), [0xd8, 2, ...Array(8).fill(0xff), ...zeros(8)]],
  ]) {
    equal([...pack(value)], bytes);
    equal(unpack(Uint8Array.from(bytes)), value);
  }
  equal(unpack(Uint8Array.of(0xc7, 1, 0, 0xc0)), SOME_NULL);
}

export function truncated_messages_are_refused() {
  for (const [, bytes] of examples([0, 1, 16, 32])) {
    const accepted = range(bytes.length).filter((length) => !isRefused(() => unpack(bytes.subarray(0, length))));
    equal(accepted, []);
  }
}

export function values_nest_up_to_1024_levels() {
  const nested = (levels) => range(levels).reduce((inner) => [inner], 0);
  const encoded = (levels) => Uint8Array.of(...Array(levels).fill(0x91), 0);
  equal([pack(nested(1024)), pack(unpack(encoded(1024)))], [encoded(1024), encoded(1024)]);
  ensure(isRefused(() => pack(nested(1025))) && isRefused(() => unpack(encoded(1025))), "1025 levels were accepted");
}
