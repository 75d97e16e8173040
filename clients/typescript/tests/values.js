// Codecs of the types in unusual.lock, which the test server does not have.

import { codec, SOME_NULL } from "rpcnet";

import { Map_Codec, MixedCodec, Promise_Codec } from "./generated/unusual.js";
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

export function unknown_variants_are_received_but_never_sent() {
  equal([Promise_Codec.decode("c"), Promise_Codec.encode('a"b')], ['a"b', 'a"b']);
  equal(Promise_Codec.decode("newer"), codec.UNKNOWN);
  for (const name of [codec.UNKNOWN, "_"]) refuses(() => Promise_Codec.encode(name), "one of the variants");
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
