// The JSON of generated types is the one that a real gateway writes and reads. These tests run only in Node.

import { Float } from "rpcnet";
import { fromJson, toJson } from "rpcnet/json";

import { Arrays, BufferedCodec } from "./generated/arrays.js";
import { Patterns } from "./generated/languages.js";
import * as module from "./generated/values.js";
import { ensure, equal, open, range } from "./support.js";

/** Returns the body of the gateway's response, also for an error. */
async function post({ http }, { definition }, args) {
  const request = { method: "POST", headers: { "content-type": "application/json" } };
  return (await fetch(`${http}/${definition.name}`, { ...request, body: toJson(definition.args, args) })).text();
}

/** Removes the differences between the spellings of a float, such as 1e+16 and 10000000000000000.0. */
const normalized = (text) => text.replace(/-?\d+(\.\d+(e[-+]?\d+)?|e[-+]?\d+)/g, (float) => `${Number(float)}f`);

function errorOf(convert) {
  try {
    return `no error, but ${convert()}`;
  } catch (error) {
    return error.message;
  }
}

export async function random_values_convert_as_in_the_gateway({ values }) {
  const client = new module.ValuesClient(await open(values.ws));
  const [kinds, converted] = [await client.kinds(), new Set()];
  for (const seed of range(10 * kinds)) {
    const [written, sample] = [await post(values, module.Values.sample, { seed }), await client.sample({ seed })];
    if (written.includes("JSON cannot represent")) {
      const message = errorOf(() => toJson(module.SampleCodec, sample));
      ensure(message.includes("JSON cannot represent"), message);
      continue;
    }
    const value = fromJson(module.SampleCodec, written);
    equal(value, sample);
    converted.add(seed % kinds);
    // The 2.0 of a `serde_json::Value` is the number 2.
    if (/AnyValue|Custom/.test(written)) continue;
    await client.verify({ seed, value });
    equal(await post(values, module.Values.verify, { seed, value }), "null");
    equal(normalized(toJson(module.SampleCodec, sample)), normalized(written));
  }
  // Nearly all `NestedOptions` contain `Some(None)`.
  ensure(converted.size >= kinds - 1, "some kinds were never converted");
}

export async function known_values_convert_as_in_the_gateway({ languages }) {
  const client = await open(languages.ws);
  const names = Object.keys(Patterns).filter((name) => /^samples(?!NestedOptions|Größe)/.test(name));
  ensure(names.length > 20, "the patterns are missing");
  for (const name of names) {
    const [samples, check] = [Patterns[name], Patterns[name.replace("samples", "check")]];
    const values = fromJson(samples.definition.response, await post(languages, samples, {}));
    equal(values, await client.call(samples, {}));
    if (name === "samplesAny") values[1].real = new Float(values[1].real);
    if (name !== "samplesOneWay") equal(await post(languages, check, { values }), "null");
  }
}

export async function tensors_convert_as_in_the_gateway({ arrays }) {
  const floats = { shape: [2, 1], data: Float32Array.of(0.1, -0) };
  equal(toJson(Arrays.tensor.definition.response, floats), '{"shape":[2,1],"values":[0.1,-0.0]}');
  for (const value of [
    { type: "Field", layers: [floats], mask: { shape: [], data: Uint8Array.of(255) } },
    { type: "Direct", value: { shape: [1], data: Int16Array.of(-7) } },
    { type: "Flat", tensor: { shape: [1], data: Float64Array.of(0.1) }, extra: new Map([["unit", "m"]]) },
    { type: "Either", signal: { tag: "Floats", value: floats } },
  ]) {
    const written = await post(arrays, Arrays.buffered, { value });
    equal(written, toJson(BufferedCodec, value));
    equal(fromJson(BufferedCodec, written), value);
  }
  const integers = { type: "Either", signal: { tag: "Integers", value: { shape: [1], data: Int32Array.of(7) } } };
  ensure(errorOf(() => toJson(BufferedCodec, integers)).includes("would not read as Floats"), "the variant changes");
}
