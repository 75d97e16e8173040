// Random values and native types arrive as they were meant, and a server with another version is noticed.

import { codec, Method } from "rpcnet";
import { stableKey } from "rpcnet/query";

import { ConformanceClient as RevisedClient } from "./generated/revised.js";
import * as native from "./generated/values.js";
import { ensure, equal, fails, open, range } from "./support.js";

const connect = async ({ values }) => new native.ValuesClient(await open(values.ws));
const NOON = new Date("2001-02-03T12:00:00Z");

/** The 2.0 of a `serde_json::Value` is the number 2, which returns as an integer. */
function differsOnlyInWholeJsonFloats(error) {
  if (!native.Values.verify.isError(error)) throw error;
  const [expected, got] = error.value.slice("expected ".length).split(", got ");
  ensure(got !== expected, error.message);
  equal(got, expected.replace(/\bNumber\((0|-?[1-9]\d*)\.0\)/g, "Number($1)"));
}

export async function random_values_keep_their_value(settings) {
  const client = await connect(settings);
  const trip = async (seed) => client.verify({ seed, value: await client.sample({ seed }) });
  await Promise.all(range(20 * (await client.kinds())).map((seed) => trip(seed).catch(differsOnlyInWholeJsonFloats)));
}

export async function native_values_can_be_sent(settings) {
  const client = await connect(settings);
  const show = (tag, value) => client.show({ value: { tag, value } });
  const sets = { texts: new Set(["a"]), bytes: new Set([2]), ids: [], by_time: new Map([[NOON, 1]]) };
  equal(await show("Sets", sets), 'Sets(Sets { texts: {"a"}, bytes: {2}, ids: {}, by_time: {2001-02-03T12:00:00Z: 1} })');
  equal(await show("Update", { name: "Ada" }), 'Update(Update { name: Some("Ada"), email: None, age: None })');
  equal(await show("Update", { email: null }), "Update(Update { name: None, email: Some(None), age: None })");
}

/** Returns the seeds and values of the first samples. */
async function samples(client, rounds) {
  const seeds = range(rounds * (await client.kinds()));
  return Promise.all(seeds.map(async (seed) => ({ seed, ...(await client.sample({ seed })) })));
}

export async function received_values_have_native_types_except_for_times(settings) {
  const all = await samples(await connect(settings), 1);
  const { Chrono, Record, Job, Sets } = Object.fromEntries(all.map(({ tag, value }) => [tag, value]));
  const types = [Chrono.utc, Record.url, Job.started, Sets.texts].map((value) => value.constructor.name);
  equal(types, ["String", "URL", "String", "Set"]);
}

export async function copies_of_a_received_time_are_the_same_time(settings) {
  const client = await connect(settings);
  const viaJson = (value) => JSON.parse(JSON.stringify(value));
  const copies = {
    Chrono: viaJson,
    Jiff: viaJson,
    TimeCrate: viaJson,
    Job: (job) => ({ ...job, started: viaJson(job.started) }),
    Sets: (sets) => ({ ...sets, by_time: new Map(viaJson([...sets.by_time])) }),
  };
  for (const { seed, tag, value } of (await samples(client, 10)).filter(({ tag }) => tag in copies)) {
    for (const copy of [structuredClone, copies[tag]]) await client.verify({ seed, value: { tag, value: copy(value) } });
  }
}

export async function temporal_values_are_sent_with_all_digits(settings) {
  const client = await connect(settings);
  const show = (tag, value) => client.show({ value: { tag, value } });
  const zoned = Temporal.ZonedDateTime.from("2001-02-03T14:00:00.000000007+02:00[Europe/Athens][u-ca=gregory]");
  const [utc, naive, date, time] = [zoned.toInstant(), zoned.toPlainDateTime(), zoned.toPlainDate(), zoned.toPlainTime()];
  const chrono = { utc, offset: zoned, naive, date, time };
  equal(
    await show("Chrono", chrono),
    "Chrono(Chrono { utc: 2001-02-03T12:00:00.000000007Z, offset: 2001-02-03T14:00:00.000000007+02:00, " +
      "naive: 2001-02-03T14:00:00.000000007, date: 2001-02-03, time: 14:00:00.000000007 })",
  );
  const duration = Temporal.Duration.from({ minutes: 2, nanoseconds: 7 });
  const jiff = await show("Jiff", { timestamp: zoned, civil: naive, date, time, duration });
  ensure(jiff.includes("timestamp: 2001-02-03T12:00:00.000000007Z") && jiff.includes("7ns"), jiff);
  const noon = new Temporal.PlainTime(12);
  const crate = await show("TimeCrate", { standard: zoned, spaced: "1970-01-01 00:00:00.0 +00:00:00", date, time: noon });
  ensure(crate.includes("14:00:00.000000007 +02:00:00") && crate.includes("time: 12:00:00.0"), crate);
  // This zone was 44 minutes and 30 seconds behind UTC.
  const shown = await show("Chrono", { ...chrono, offset: new Temporal.ZonedDateTime(0n, "Africa/Monrovia") });
  ensure(shown.includes("offset: 1970-01-01T00:00:00+00:00"), shown);
  for (const wrong of [{ utc: naive }, { naive: zoned }, { date: NOON }, { utc: new Date(NaN) }]) {
    await fails(show("Chrono", { ...chrono, ...wrong }), "serialization", "no");
  }
  const keys = [utc, utc.add({ nanoseconds: 1 }), zoned, naive].map((value) => JSON.stringify(stableKey(value)));
  equal(new Set(keys).size, keys.length);
}

export async function a_system_time_is_sent_exactly_or_refused(settings) {
  const client = await connect(settings);
  const show = (started) => client.show({ value: { tag: "Job", value: { timeout: { secs: 1n, nanos: 0 }, started } } });
  for (const [started, seconds, nanos] of [
    [new Date(60_500), 60, 500_000_000],
    [new Temporal.Instant(60_000_000_007n), 60, 7],
    ["1970-01-01T02:01:00.000007+02:00", 60, 7000],
    ["+010000-01-01T00:00:00Z", 253_402_300_800, 0],
  ]) {
    const job = await show(started);
    ensure(job.includes(`tv_sec: ${seconds}, tv_nsec: ${nanos} `), job);
  }
  const texts = ["2001-02-30T00:00:00Z", "2001-02-03T00:00:00", "2001-02-03T00:00:00.0000000001Z", "1969-12-31T23:59:59.9Z"];
  for (const started of [new Date(NaN), new Date(-1), 0, ...texts]) {
    const error = await fails(show(started), "serialization", "no");
    ensure(error.message.includes("started: expected"), error.message);
  }
}

export async function a_module_that_expects_a_date_is_told_to_be_generated_again({ values }) {
  const { definition } = native.Values.show;
  const method = new Method({ ...definition, response: codec.receiving(codec.dateTime, codec.string) });
  const call = (await open(values.ws)).call(method, { value: { tag: "Update", value: {} } });
  const { message } = await fails(call, "serialization");
  ensure(message.includes("run rpcnet sync"), message);
}

export async function schema_comparison({ conformance }) {
  const client = new RevisedClient(await open(`wss://${conformance}`));
  const greet = () => client.greet({ person: { name: "Ada", salutation: "Dr." } });
  const errors = await Promise.all([greet(), greet()].map((call) => fails(call, "unknownMethod", "no")));
  errors.forEach(({ message }) => ensure(message.includes("salutation"), message));
  await fails(greet(), "unknownMethod", "no");
  equal(await client.add({ a: 1n, b: 2n }), 3n);
}
