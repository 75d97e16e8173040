// Codecs of the types in unusual.lock, which the test server does not have.

import { codec, SOME_NULL } from "rpcnet";

import { AliasedCodec, Map_Codec, MarkCodec, MixedCodec, Promise_Codec } from "./generated/unusual.js";
import { ensure, equal } from "./support.js";

const map = (object) => new Map(Object.entries(object));

function converts(type, value, wire) {
  equal(type.encode(value), wire);
  equal(type.decode(wire), value);
}

function refuses(convert, text) {
  try {
    convert();
  } catch (error) {
    return ensure(error.message.includes(text), error.message);
  }
  throw new Error(`expected an error with "${text}"`);
}

export function flattened_fields_take_only_their_own_entries() {
  const [rest, bytes] = [map({ z: 1 }), Uint8Array.of(1)];
  converts(MixedCodec, { rest, size: null, state: { tag: "Off" } }, map({ Off: null, z: 1 }));
  const value = { rest, size: { width: 2 }, state: { tag: "On", value: bytes } };
  converts(MixedCodec, value, map({ width: 2, On: bytes, z: 1 }));
}

export function a_flattened_key_cannot_stand_for_an_omitted_field() {
  const rest = { name: "rest", codec: codec.map(codec.string, codec.u8), flattened: true };
  const type = codec.struct([{ name: "limit", codec: codec.u8, optional: true }, rest]);
  refuses(() => type.encode({ rest: map({ limit: 1 }) }), "flattened keys");
}

export function a_map_stands_beside_a_tag() {
  converts(Map_Codec, { value: "Table", data: map({ a: 1 }) }, map({ value: "Table", a: 1 }));
  converts(Map_Codec, { value: "Empty" }, map({ value: "Empty" }));
  refuses(() => Map_Codec.encode({ value: "Table", data: map({ value: 1 }) }), "flattened keys");
}

export function a_system_time_stands_beside_a_tag() {
  const wire = map({ type: "Stamp", secs_since_epoch: 60, nanos_since_epoch: 7 });
  converts(MarkCodec, { type: "Stamp", value: "1970-01-01T00:01:00.000000007Z" }, wire);
}

export function unknown_variants_are_received_but_never_sent() {
  equal([Promise_Codec.decode("c"), Promise_Codec.encode('a"b')], ['a"b', 'a"b']);
  equal(Promise_Codec.decode("newer"), codec.UNKNOWN);
  for (const name of [codec.UNKNOWN, "_"]) refuses(() => Promise_Codec.encode(name), "one of the variants");
}

export function a_date_in_place_of_a_string_is_not_blamed_on_surrogates() {
  refuses(() => codec.string.encode(new Date(0)), "expected a string");
  refuses(() => codec.string.encode("\ud800"), "expected valid Unicode");
}

export function three_nested_options_are_exact_or_refused() {
  const type = codec.nestedOption(codec.nestedOption(codec.option(codec.u8)));
  converts(type, { some: null }, SOME_NULL);
  converts(type, { some: { some: 1 } }, 1);
  refuses(() => type.encode({ some: { some: null } }), "at most one Some");
}

export function an_unknown_argument_in_place_of_an_optional_one_is_refused() {
  const args = codec.struct([{ name: "limit", codec: codec.option(codec.u8), optional: true }], "arguments");
  equal([args.decode(map({ max: null })), args.decode(map({ limit: 1, max: 2 }))], [{}, { limit: 1 }]);
  refuses(() => args.decode(map({ max: 2 })), "known arguments");
}

export function opaque_objects_keep_the_key_proto() {
  const value = codec.opaque.decode(new Map([["__proto__", map({ polluted: true })]]));
  equal([Object.keys(value), value.polluted], [["__proto__"], undefined]);
}

export function an_alias_stands_for_its_field() {
  equal(AliasedCodec.decode(map({ zip: 1, z: 2 })), { code: 1, rest: map({ z: 2 }) });
  refuses(() => AliasedCodec.encode({ rest: map({ zip: 1 }) }), "flattened keys");
}

const untagged = (variants) => codec.untagged(Object.entries(variants).map(([name, codec]) => ({ name, codec })));
const [id, items] = [
  { name: "id", codec: codec.u8 },
  { name: "items", codec: codec.list(codec.u8), omitted: true },
];

export function a_variant_that_lacks_a_required_field_is_chosen_only_if_no_other_fits() {
  const [Many, One] = [codec.struct([items]), codec.struct([id])];
  converts(untagged({ Many, One }), { tag: "One", value: { id: 1 } }, map({ id: 1 }));
  const lists = untagged({ Many: codec.list(Many), One: codec.list(One) });
  converts(lists, { tag: "One", value: [{ id: 1 }] }, [map({ id: 1 })]);
  const vague = untagged({ Many, Both: codec.struct([id, items]) });
  equal(vague.decode(map({})), { tag: "Many", value: {} });
  refuses(() => vague.decode(map({ id: 1 })), "exactly one");
}

const numbers = codec.list(codec.u32);
const pair = (second) => codec.lazy(() => codec.struct([id, { name: "y", codec: codec.u8, ...second }]));
const tagged = (...keys) => codec.withTag(keys, [{ name: "Pair", codec: pair() }, { name: "Empty" }]);

export function a_variant_that_rust_can_tell_apart_is_sent() {
  for (const [First, Second, value] of [
    [pair(), numbers, [1]],
    [pair(), numbers, [1, 2, 3]],
    [pair(), numbers, [1, 256]],
    [pair({ codec: codec.option(codec.u8), optional: true }), numbers, [1]],
    [tagged("type"), numbers, []],
    [tagged("type"), codec.list(numbers), [[1]]],
    [tagged("type"), codec.list(codec.string), ["Empty", "more"]],
    [codec.bytes, codec.string, "a Vec<u8> is no text"],
    [codec.struct([id]), numbers, [1]],
  ]) {
    equal(untagged({ First, Second }).encode({ tag: "Second", value }), value);
  }
}

export function numbers_that_rust_sends_as_text_arrive_as_numbers() {
  const number = (text) => map({ "$serde_json::private::Number": text });
  for (const text of ["19.90", "100.00", "1e3", "-0.50", "0.00"]) {
    equal(codec.json.decode(map({ prices: [number(text)] })), { prices: [Number(text)] });
    for (const type of [codec.f64, codec.f32]) equal(codec.list(type).decode([number(text)]), [Number(text)]);
  }
  for (const text of ["0.1234567890123456789012", "100000000000000000000", "1e-999"]) {
    equal(codec.json.encode(codec.json.decode(number(text))), number(text));
    equal(codec.f64.decode(number(text)), Number(text));
  }
}

export function a_variant_that_rust_would_read_as_an_earlier_one_is_not_sent() {
  for (const [First, Second, value] of [
    [codec.struct([id]), codec.struct([id, items]), { id: 1, items: [] }],
    [codec.struct([{ ...id, name: "key", aliases: ["id"] }]), codec.struct([id]), { id: 1 }],
    [codec.f64, codec.i64, 1n],
    [codec.f32, codec.u64, 2n ** 64n - 1n],
    [codec.string, codec.bytes, Uint8Array.of(97)],
    [pair(), numbers, [1, 2]],
    [pair(), codec.bytes, Uint8Array.of(1, 2)],
    [pair(), codec.map(codec.u64, codec.u8), new Map([[0n, 1], [1n, 2]])],
    [pair({ optional: true }), numbers, [1]],
    [codec.list(pair()), codec.list(numbers), [[1, 2]]],
    [tagged("type"), codec.json, ["Pair", 1, 2]],
    [tagged("type"), codec.json, ["Empty"]],
    [tagged("type"), numbers, [1]],
    [tagged("type", "data"), codec.json, ["Pair", { id: 1, y: 2 }]],
    [codec.buffer, codec.string, "text"],
    [codec.list(codec.buffer), codec.list(codec.string), ["text"]],
  ]) {
    refuses(() => untagged({ First, Second }).encode({ tag: "Second", value }), "would not read as First");
  }
  const value = Uint8Array.of(255);
  converts(untagged({ Text: codec.string, Data: codec.bytes }), { tag: "Data", value }, value);
}
