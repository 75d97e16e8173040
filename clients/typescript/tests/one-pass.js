// Codecs that write and read directly agree with those that use wire values, and read rows.

import { codec, Float } from "rpcnet";

import { ArraysClient, RowCodec } from "./generated/arrays.js";
import { Lists, pack, unpack } from "./node_modules/rpcnet/dist/codec/msgpack.js";
import { ensure, equal, open, range } from "./support.js";

const { external, f32, f64, lazy, list, option, string, struct, tuple, u8, u64 } = codec;
const map = (object) => new Map(Object.entries(object));
const point = struct([{ name: "x", codec: u8 }]);
const FIELDS = [
  { name: "id", codec: u64, aliases: ["key"] },
  { name: "note", codec: option(string), optional: true, writtenAs: "remark" },
  { name: "size", codec: tuple(f32, f64), omitted: true },
  { name: "points", codec: codec.map(string, list(point)) },
  { name: "shape", codec: external([{ name: "None" }, { name: "Dot", codec: point }], true) },
];
const TYPES = [undefined, "denied", "arguments"].map((unknown) => struct(FIELDS, unknown));
const DOT = { tag: "Dot", value: { x: 2 } };
const VALUE = { id: 2n ** 60n, note: "ß", size: [0.5, 2], points: map({ a: [{ x: 1 }] }), shape: DOT };

const ROW = 0xc1;
const names = (...all) => [ROW, 0xff, ...pack(all)];
const row = (number, ...values) => [ROW, number, ...values.flatMap((value) => [...pack(value)])];
const message = (...parts) => Uint8Array.from(parts.flat());

function outcome(convert) {
  try {
    return { value: convert() };
  } catch (error) {
    return { error: error.message };
  }
}

function refuses(convert, reason) {
  const { error } = outcome(convert);
  ensure(error?.includes(reason), `expected "${reason}", got "${error}"`);
}

export function writing_yields_the_same_bytes_and_errors() {
  const texts = ["\ud800", ...[0, 31, 32, 64, 65].flatMap((size) => ["a".repeat(size), `${"a".repeat(size)}é`])];
  const lists = [[], [1e300, 1], [1, "1"], [NaN, -0], Float32Array.of(1, 2)];
  const others = [undefined, null, 1, -1n, {}, { tag: "None" }, { tag: "Dot" }, map({ a: [{ x: 1 }, { x: 256 }] })];
  for (const { name } of FIELDS) {
    for (const item of [...texts, ...lists, ...others]) {
      const value = { ...VALUE, [name]: item };
      const expected = outcome(() => pack(TYPES[0].encode(value)));
      equal(
        outcome(() => pack(value, TYPES[0])),
        expected,
      );
    }
  }
}

export function reading_agrees_after_any_change_of_one_byte() {
  const wire = TYPES[0].encode(VALUE);
  const keys = FIELDS.map(({ name, writtenAs }) => writtenAs ?? name);
  const asMap = pack(new Map([...wire.values()].map((item, index) => [keys[index], item])));
  for (const original of [asMap, message(names(...keys), row(0, ...wire.values()))]) {
    equal(unpack(original, TYPES[0]), VALUE);
    for (const position of range(original.length)) {
      for (const byte of [0, 0x7f, 0x80, 0x81, 0x86, 0x91, 0xa1, ...range(32, 0xc0), 0xff]) {
        const bytes = original.with(position, byte);
        equal(outcome(() => unpack(bytes, TYPES[0])).value, outcome(() => TYPES[0].decode(unpack(bytes))).value);
      }
    }
  }
}

export function fields_may_be_missing_unknown_or_in_another_order() {
  const entries = [...TYPES[0].encode({ ...VALUE, note: undefined })];
  const missing = entries.map((_, index) => entries.toSpliced(index, 1));
  const wrong = entries.map(([key], index) => entries.with(index, [key, map({ a: [map({ x: -1 })] })]));
  const others = [entries.toReversed(), [...entries, ["new", 1]], entries.with(0, ["key", 1])];
  for (const wire of [...missing, ...wrong, ...others].map((each) => new Map(each))) {
    for (const type of TYPES) {
      const expected = outcome(() => type.decode(wire));
      equal(
        outcome(() => unpack(pack(wire), type)),
        expected,
      );
      equal(
        outcome(() => unpack(message(names(...wire.keys()), row(0, ...wire.values())), type)),
        expected,
      );
    }
  }
}

export function a_row_stands_for_any_map() {
  const bytes = Uint8Array.of(0xc1, 0xff, 0x91, 0xa1, 0x78, 0x92, 0xc1, 0, 1, 0xc1, 0, 2); // From the specification.
  for (const type of [list(point), codec.opaque]) equal(unpack(bytes, type), [{ x: 1 }, { x: 2 }]);
  equal(unpack(bytes, list(codec.map(string, u8))), [map({ x: 1 }), map({ x: 2 })]);
}

export function invalid_lists_of_names_are_refused() {
  const many = (count) => range(count).flatMap(() => names("x"));
  equal(unpack(message(many(255), row(254, 1)), point), { x: 1 });
  for (const lists of [[], many(256), names(1), names("x".repeat(65)), [ROW, 0xff, 0xdd, 0xff, 0xff, 0xff, 0xff]]) {
    refuses(() => unpack(message(lists, row(0, 1)), point), "list of names");
  }
  refuses(() => unpack(message(names("x", "x"), row(0, 1, 1)), point), "repeats a key");
}

export function items_share_their_lists_until_these_exceed_8_kib() {
  const lists = new Lists();
  const read = (...parts) => unpack(message(...parts, row(0, 1)), point, lists);
  read(names("x"), names(...Array(4095).fill("y")));
  equal(read(), { x: 1 });
  equal(read(names("")), { x: 1 });
  refuses(read, "list of names");
}

export function recursive_types_nest_up_to_1024_levels() {
  const chain = lazy(() => struct([{ name: "next", codec: option(chain) }]));
  const nested = (levels) => range(levels).reduce((next) => ({ next }), null);
  const deepest = pack(nested(1024), chain);
  equal(pack(unpack(deepest, chain), chain), deepest);
  refuses(() => pack(nested(1025), chain), "1024 levels");
  refuses(() => unpack(message(0x81, ...pack("next"), ...deepest), chain), "1024 levels");
}

export function a_getter_may_encode_another_message() {
  const value = Object.defineProperty({}, "x", { get: () => pack("abc").length });
  equal(unpack(pack([value], list(point)), list(point)), [{ x: 4 }]);
}

export function json_has_plain_floats_and_exact_integers() {
  const bytes = pack(map({ floats: [new Float(19.5), new Float(0), new Float(2)], id: 2n ** 53n + 1n }));
  equal(unpack(bytes, codec.json), { floats: [19.5, 0, 2], id: 2n ** 53n + 1n });
  equal(unpack(bytes, codec.opaque).floats, [19.5, new Float(0), new Float(2)]);
}

export async function the_server_responds_with_rows({ arrays }) {
  const rest = { name: "a", city: "b", age: 1, score: 0.5, weight: 2, active: true, created: 1n, kind: "c", note: "d" };
  const value = range(2000).map((id) => ({ id: BigInt(id), ...rest }));
  const maxMessageSize = pack(value, list(RowCodec)).length - 1; // Maps would not fit.
  const client = new ArraysClient(await open(arrays.ws, { maxMessageSize }));
  equal(await client.rows({ value }), value);
}

export function unknown_fields_at_each_level_take_linear_time() {
  const levels = range(100);
  let decoded = 0;
  function decode(wire) {
    decoded++;
    return wire;
  }
  const chain = lazy(() =>
    struct([
      { name: "id", codec: { decode } },
      { name: "next", codec: option(chain) },
    ]),
  );
  const wire = levels.reduce((next, id) => map({ id, next, added: 1 }), null);
  const expected = levels.reduce((next, id) => ({ id, next }), null);
  equal(unpack(pack(wire), chain), expected);
  ensure(decoded <= 4 * levels.length, `${decoded} values were decoded`);
}
