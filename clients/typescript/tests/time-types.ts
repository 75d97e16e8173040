// The times that the compiler accepts and refuses without the types of `Temporal`. This file is not run.

import type { Times } from "rpcnet";

import type { CalendarClient, CalendarHandler } from "./generated/unusual.js";
import type { Job, Sample, ValuesClient, ValuesHandler } from "./generated/values.js";

const job: Job<Times> = { timeout: { secs: 1n, nanos: 0 }, started: new Date() };

export async function use(client: ValuesClient): Promise<string | undefined> {
  await client.show({ value: { tag: "Job", value: job } });
  // @ts-expect-error A number is no time.
  await client.show({ value: { tag: "Job", value: { ...job, started: 0 } } });
  const received: Sample = await client.sample({ seed: 1 });
  await client.show({ value: received });
  if (received.tag === "Sets") await client.show({ value: { tag: "Sets", value: { ...received.value, by_time: new Map([[new Date(), 1]]) } } });
  return received.tag === "Job" ? received.value.started : undefined;
}

export const handler: ValuesHandler["sample"] = () => ({ tag: "Job", value: job });

export const follow: CalendarHandler["follow"] = () => [{ at: new Date(), repeats: [{ at: new Date(), repeats: [] }] }];

export async function streams(client: CalendarClient): Promise<string | null> {
  for await (const entry of client.follow({ after: new Date() })) return entry.at;
  return client.import({ days: new Set(["2001-02-03"]) }, [{ type: "Stamp", value: new Date() }]);
}
