// Documents, maps and tagged enums that are written and read directly agree with their wire values.

import { codec, Float, SOME_NULL } from "rpcnet";

import { Float32, pack, unpack } from "./node_modules/rpcnet/dist/codec/msgpack.js";
import { ensure, equal, range } from "./support.js";

const { f64, json, lazy, list, opaque, option, string, struct, u8, u64, withTag } = codec;
const map = (object) => new Map(Object.entries(object));
const BYTES = [0, 0x7f, 0x80, 0x81, 0x82, 0x91, 0xa0, 0xa1, 0x61, 0x62, ...range(32, 0xc0), 0xff];

function outcome(convert) {
  try {
    return { value: convert() };
  } catch ({ message, path }) {
    return { message, path };
  }
}

function writesAlike(type, value) {
  const direct = outcome(() => pack(value, type));
  equal(
    direct,
    outcome(() => pack(type.encode(value))),
  );
  return direct;
}

/** Compares both readings of a message, and of each change of one byte. */
function readsAlike(type, original) {
  const changed = range(original.length).flatMap((position) => BYTES.map((byte) => original.with(position, byte)));
  for (const bytes of [original, ...changed]) {
    const [direct, indirect] = [outcome(() => unpack(bytes, type)), outcome(() => type.decode(unpack(bytes)))];
    equal(direct.value, indirect.value);
    // This also compares the order of keys, and the sizes of floats.
    if (direct.value) equal(...[direct, indirect].map(({ value }) => outcome(() => pack(value, type))));
  }
}

/** Returns a message with one row. */
const row = (object) =>
  Uint8Array.of(0xc1, 0xff, ...pack(Object.keys(object)), 0xc1, 0, ...Object.values(object).flatMap((v) => [...pack(v)]));

export function documents_are_written_alike() {
  const numbers = [0, -0, 1.5, NaN, -33, 2 ** 32, -(2 ** 31) - 1, 2 ** 53, 1n << 64n, 1n << 128n, new Float32(1)];
  const texts = ["", "é", "\ud800", "é".repeat(200), `${"a".repeat(70)}\udc00`];
  const objects = [JSON.parse('{"__proto__":1,"2":2}'), Object.create(null), { "\ud800": 1 }, { a: undefined, é: 1 }];
  const maps = [map({ a: {} }), new Map([1, 1n].map((key) => [key, 0])), new Map([[[1], new Date()]])];
  const others = [null, undefined, true, SOME_NULL, Symbol(), Uint8Array.of(1), new Date(), Array(1), () => {}];
  for (const item of [...numbers, ...texts, ...objects, ...maps, ...others]) {
    for (const value of [item, [item], { a: { b: item } }, map({ a: item })]) writesAlike(json, value);
  }
}

export function documents_are_read_alike() {
  const number = (text) => map({ "$serde_json::private::Number": text });
  const messages = [
    map({ a: [new Float(2), new Float32(2), new Float(-0), new Float(0.5)], b: map({ a: null, b: "é" }) }),
    [2n ** 40n, 2n ** 60n, -200, SOME_NULL, Uint8Array.of(1), new Map([[1, 2]])],
    new Map(["a", "__proto__", "toString", "1"].map((key) => [key, map({ a: 1 })])),
    [number("2.0"), number("0.10000000000000000001")],
  ].map((wire) => pack(wire));
  for (const type of [json, opaque]) for (const bytes of [...messages, row({ a: 1, b: [] })]) readsAlike(type, bytes);
}

export function maps_refuse_keys_that_become_equal() {
  const type = codec.map(codec.accepting(codec.dateTime, string), u8);
  const text = new Date(0).toJSON();
  for (const keys of [
    [new Date(0), new Date(0)],
    [new Date(0), text],
    [text, new Date(0)],
  ]) {
    equal(writesAlike(type, new Map(keys.map((key) => [key, 1]))).message, "expected a Map without equal keys");
  }
  ensure(writesAlike(type, new Map([new Date(1), text].map((key) => [key, 1]))).value, "different keys are refused");
  readsAlike(codec.map(u64, u8), pack(new Map([2n ** 40n, 1].map((key) => [key, 1]))));
  readsAlike(codec.map(string, f64), pack(map({ a: new Float(1), b: 2 })));
}

export function a_map_that_changes_while_it_is_written_is_refused() {
  const entries = new Map();
  entries.set("a", Object.defineProperty({}, "x", { enumerable: true, get: () => entries.set("b", 1).size }));
  equal(outcome(() => pack(entries, json)).message, "a getter has changed a Map");
}

export function tagged_enums_are_written_and_read_alike() {
  const point = struct([
    { name: "a", codec: u8 },
    { name: "b", codec: option(list(string)), optional: true },
  ]);
  const variants = [
    { name: "a" },
    { name: "b", codec: point },
    { name: "Reference", writtenAs: "c", codec: lazy(() => point) },
    { name: "Denied", codec: struct([{ name: "a", codec: u8 }], "denied") },
    { name: "Clash", codec: struct([{ name: "t", codec: string }]) },
    { name: "Map", codec: codec.map(string, u8) },
  ];
  const contents = [{}, { a: 1 }, { a: 1, b: ["é"] }, { a: 256 }, { a: 1, b: [1] }, { b: null, a: 1 }, { a: { a: 1 } }];
  for (const type of [withTag(["t"], variants), withTag(["t"], variants, true), withTag(["t", "a"], variants)]) {
    for (const t of [...variants.map(({ name }) => name), "c", "Other", 1]) {
      for (const content of contents) writesAlike(type, { t, ...content });
      for (const object of [{ t }, { t, a: 1, b: null }, { a: "b", t }]) {
        for (const bytes of [pack(map(object)), row(object)]) readsAlike(type, bytes);
      }
    }
  }
}
