// The serde patterns of testing/languages, there and back.

import { codec, Float, Method } from "rpcnet";

import { Patterns, PatternsClient } from "./generated/languages.js";
import { ensure, equal, fails, open } from "./support.js";

const connect = async ({ languages }) => new PatternsClient(await open(languages.ws));
const map = (...entries) => new Map(entries);
const [U64_MAX, POINT, DATA] = [2n ** 64n - 1n, { x: 1, y: -2 }, Uint8Array.of(0, 104, 255)];
const leaf = (value) => ({ value, children: [], next: null });

/** The last known value of each pattern, as users see it. */
const LAST = {
  unsigned: { u8: 255, u16: 65535, u32: 2 ** 32 - 1, u64: U64_MAX, u128: 2n ** 128n - 1n },
  signed: { i8: 127, i16: 32767, i32: 2 ** 31 - 1, i64: 2n ** 63n - 1n, i128: 2n ** 127n - 1n },
  floats: { single: 3.4028234663852886e38, double: Number.MAX_VALUE },
  texts: { text: "\ufeffGrüße,\0 世界 🦀".repeat(20), letter: "🦀", address: "::1" },
  blobs: { shared: DATA, vector: DATA, array: [1, 255] },
  nestedOptions: { number: { some: 0 }, unit: null },
  integerKeys: { small: map([-1, "a"], [300, "b"]), large: map([1n, true], [U64_MAX, false]) },
  otherKeys: {
    texts: map(["__proto__", 1], ["constructor", 2], ["7", 3]),
    colors: map(["Red", 1], ["Green", 2]),
    flags: map([true, 1]),
  },
  unnamed: { tuple: [1, "a"], pair: [-1, true], id: U64_MAX, marker: null },
  external: { tag: "Moved", value: { to: POINT } },
  internal: { type: "Stored", id: 1n, data: new Uint8Array(), note: "a" },
  adjacent: { kind: "Moved", data: { to: POINT } },
  untagged: { tag: "Nothing" },
  open: { type: "unknown" },
  flattened: { id: U64_MAX, ...POINT, extra: map(["rest", 1], ["z", 2]) },
  flattenedEnum: { name: "b", type: { type: "At", ...POINT } },
  renamed: { firstName: "Ada", "2fa-code": 1, postalCode: "N1" },
  defaults: { retries: 3, labels: ["a"], note: "b" },
  oneWay: { user_name: "Ada" },
  recursive: { value: 1, children: [leaf(2), leaf(3)], next: leaf(4) },
  generic: { items: [{ items: ["Green"], next: null }], next: 2 },
  transparent: "a",
  standard: { time: { secs: U64_MAX, nanos: 999_999_999 }, result: { tag: "Err", value: "a" }, set: new Set() },
  keywords: { class: 1, from: 2, self: 3, None: 4, int: 5, constructor: 6, ["__proto__"]: 7 },
  größe: { maß: 2, 名前: "Spät" },
  any: { whole: 2, real: 2, large: U64_MAX, list: ["a", true, -1] },
};

export async function all_patterns_keep_their_values(settings) {
  const client = await connect(settings);
  const suffix = (name) => name[0].toUpperCase() + name.slice(1);
  const all = Object.keys(Patterns).filter((name) => name.startsWith("samples"));
  equal(
    all.sort(),
    Object.keys(LAST)
      .map((name) => `samples${suffix(name)}`)
      .sort(),
  );
  const problems = [];
  for (const name of Object.keys(LAST)) {
    try {
      const values = await client[`samples${suffix(name)}`]();
      // In a value without a type, only a `Float` is sent as 2.0.
      const sent = name === "any" ? values.map((value) => value && { ...value, real: new Float(value.real) }) : values;
      await client[`check${suffix(name)}`]({ values: sent });
      for (const value of values) equal(await client[name]({ value }), value);
      equal(values.at(-1), LAST[name]);
    } catch (error) {
      problems.push(`${name}: ${error.message}`);
    }
  }
  ensure(problems.length === 0, problems.join("\n"));
}

export async function similar_values_stay_distinct(settings) {
  const client = await connect(settings);
  equal((await client.samplesUntagged()).slice(0, 2), [
    { tag: "Whole", value: 2n },
    { tag: "Real", value: 2 },
  ]);
  equal((await client.samplesNestedOptions())[1], { number: { some: null }, unit: { some: null } });
  for (const double of [-0, NaN, -Infinity, 5e-324]) {
    equal(await client.floats({ value: { single: 1, double } }), { single: 1, double });
  }
}

export async function omitted_fields_and_arguments_get_their_defaults(settings) {
  const client = await connect(settings);
  equal(await client.defaults({ value: {} }), { retries: 3 });
  equal(await client.import({ class: 1, from: 2 }), [1, 2, null]);
}

export async function values_that_do_not_fit_are_not_sent(settings) {
  const client = await connect(settings);
  const cycle = leaf(1);
  cycle.next = cycle;
  for (const [name, changes, place] of [
    ["unsigned", { u8: 256 }, "u8"],
    ["unsigned", { u16: -1 }, "u16"],
    ["unsigned", { u32: 1.5 }, "u32"],
    ["unsigned", { u64: 1 }, "u64"],
    ["unsigned", { u128: 2n ** 128n }, "u128"],
    ["signed", { i32: undefined }, "i32"],
    ["floats", { single: 1e39 }, "single"],
    ["floats", { double: "1" }, "double"],
    ["texts", { text: "\ud800" }, "text"],
    ["texts", { letter: "ab" }, "letter"],
    ["blobs", { shared: "AA==" }, "shared"],
    ["blobs", { array: [1] }, "array"],
    ["nestedOptions", { number: 1 }, "number"],
    ["integerKeys", { small: { 1: "a" } }, "small"],
    ["external", { tag: "toString" }, "value"],
    ["flattened", { extra: map(["x", 1]) }, "extra"],
    ["any", { list: [new Date()] }, "value: 0"],
    ["recursive", cycle, ""],
  ]) {
    const error = await fails(client[name]({ value: { ...LAST[name], ...changes } }), "serialization", "no");
    ensure(error.message.includes(`${place}: expected`) || !place, error.message);
  }
}

export async function a_response_of_another_type_fails_only_its_call({ languages }) {
  const client = await open(languages.ws);
  const method = new Method({ ...Patterns.transparent.definition, response: codec.u8 });
  await fails(client.call(method, { value: "a" }), "serialization", "yes");
  equal(await client.call(Patterns.transparent, { value: "a" }), "a");
}
