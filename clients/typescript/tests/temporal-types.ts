// The values of `Temporal` that the compiler accepts and refuses. This file is not run.

import type { Times } from "rpcnet";

import type { Chrono } from "./generated/values.js";

export const times: Chrono<Times> = {
  utc: Temporal.Now.instant(),
  offset: Temporal.Now.zonedDateTimeISO(),
  naive: Temporal.Now.plainDateTimeISO(),
  date: Temporal.Now.plainDateISO(),
  time: Temporal.Now.plainTimeISO(),
};

// @ts-expect-error An instant needs a time zone.
times.utc = Temporal.Now.plainDateTimeISO();
// @ts-expect-error A `Date` is an instant.
times.date = new Date();
