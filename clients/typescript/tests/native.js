// Random values and native types arrive as they were meant, and a server with another version is noticed.

import { ConformanceClient as RevisedClient } from "./generated/revised.js";
import * as native from "./generated/values-native.js";
import * as plain from "./generated/values.js";
import { ensure, equal, fails, open, range } from "./support.js";

const connect = async (module, { values }) => new module.ValuesClient(await open(values.ws));
const NOON = new Date("2001-02-03T12:00:00Z");

/** In the native style, the 2.0 of a `serde_json::Value` is the number 2, which returns as an integer. */
function differsOnlyInWholeJsonFloats(error) {
  if (!native.Values.verify.isError(error)) throw error;
  const [expected, got] = error.value.slice("expected ".length).split(", got ");
  ensure(got !== expected, error.message);
  equal(got, expected.replace(/\bNumber\((0|-?[1-9]\d*)\.0\)/g, "Number($1)"));
}

export async function random_values_keep_their_value(settings) {
  for (const module of [plain, native]) {
    const client = await connect(module, settings);
    const trip = async (seed) => client.verify({ seed, value: await client.sample({ seed }) });
    const check = module === native ? (seed) => trip(seed).catch(differsOnlyInWholeJsonFloats) : trip;
    await Promise.all(range(20 * (await client.kinds())).map(check));
  }
}

export async function native_values_can_be_sent_in_both_styles(settings) {
  for (const module of [plain, native]) {
    const client = await connect(module, settings);
    const show = (tag, value) => client.show({ value: { tag, value } });
    const sets = { texts: new Set(["a"]), bytes: new Set([2]), ids: [], by_time: new Map([[NOON, 1]]) };
    equal(await show("Sets", sets), 'Sets(Sets { texts: {"a"}, bytes: {2}, ids: {}, by_time: {2001-02-03T12:00:00Z: 1} })');
    const timeout = { secs: 1n, nanos: 0 };
    const job = await show("Job", { timeout, started: new Date(60_500) });
    ensure(job.includes("tv_sec: 60, tv_nsec: 500000000"), job);
    for (const started of [new Date(NaN), new Date(-1)]) {
      const error = await fails(show("Job", { timeout, started }), "serialization", "no");
      ensure(error.message.includes("started: expected"), error.message);
    }
    equal(await show("Update", { name: "Ada" }), 'Update(Update { name: Some("Ada"), email: None, age: None })');
    equal(await show("Update", { email: null }), "Update(Update { name: None, email: Some(None), age: None })");
  }
}

export async function only_the_native_style_changes_received_types(settings) {
  for (const [module, expected] of [
    [plain, ["String", "String", "Object", "Array"]],
    [native, ["Date", "URL", "Date", "Set"]],
  ]) {
    const client = await connect(module, settings);
    const samples = await Promise.all(range(await client.kinds()).map((seed) => client.sample({ seed })));
    const { Chrono, Record, Job, Sets } = Object.fromEntries(samples.map(({ tag, value }) => [tag, value]));
    equal([Chrono.utc, Record.url, Job.started, Sets.texts].map((value) => value.constructor.name), expected);
  }
}

export async function a_received_date_that_has_changed_is_sent_with_its_new_time(settings) {
  const client = await connect(native, settings);
  const samples = await Promise.all(range(await client.kinds()).map((seed) => client.sample({ seed })));
  const value = samples.find(({ tag }) => tag === "Chrono");
  value.value.utc.setTime(NOON.getTime());
  const shown = await client.show({ value });
  ensure(shown.includes("utc: 2001-02-03T12:00:00Z"), shown);
}

export async function schema_comparison({ conformance }) {
  const client = new RevisedClient(await open(`wss://${conformance}`));
  const greet = () => client.greet({ person: { name: "Ada", salutation: "Dr." } });
  const errors = await Promise.all([greet(), greet()].map((call) => fails(call, "unknownMethod", "no")));
  errors.forEach(({ message }) => ensure(message.includes("salutation"), message));
  await fails(greet(), "unknownMethod", "no");
  equal(await client.add({ a: 1n, b: 2n }), 3n);
}
