// Times arrive as text, which keeps its digits and its offset in every copy. `Date` and `Temporal` can be sent as well.

import { hasType } from "../guards.js";
import type { Conversion } from "./native.js";
import { type Codec, expected, string } from "./values.js";

/** A value of `Temporal` or of a polyfill. A program needs the types of neither. */
interface TemporalValue<Name extends string> {
  readonly [Symbol.toStringTag]: `Temporal.${Name}`;
}

/**
 * The values that can be sent as each kind of time, also within a struct or as the key of a map. A generated type that
 * contains a time has a parameter: the times in `Row` are strings, and `Row<Times>` accepts all these forms.
 *
 * A time arrives as text, such as `2026-05-01T10:00:01.123456+02:00`, so its digits and offset survive
 * `structuredClone`, JSON and query keys. A `SystemTime` is in UTC, and has 9 decimal places. The package needs neither
 * `Temporal` nor its types.
 */
export interface Times {
  dateTime: string | Date | TemporalValue<"Instant" | "ZonedDateTime">;
  plainDateTime: string | TemporalValue<"PlainDateTime">;
  date: string | TemporalValue<"PlainDate">;
  time: string | TemporalValue<"PlainTime">;
  duration: string | TemporalValue<"Duration">;
}

/** The form in which each kind of time is received. */
export type TimeTexts = Record<keyof Times, string>;

const enum Time {
  millisPerSecond = 1000,
  fractionDigits = 9,
  offsetLength = 6, // As in +02:00.
  fractionAndZoneLength = 5, // As in .000Z.
}
const FORMAT = { calendarName: "never", timeZoneName: "never", fractionalSecondDigits: Time.fractionDigits };
const RFC_3339 = /^(.+T\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)$/;

interface Formattable {
  offset?: string;
  toInstant(): Formattable;
  toString(format: typeof FORMAT): string;
}

function textOf(value: unknown): string {
  if (hasType(value, "Date")) return (value as Date).toJSON() ?? expected("a valid Date");
  const time = value as Formattable;
  // The text would round an offset with seconds, which some time zones had in the past.
  return ((time.offset ?? "").length > Time.offsetLength ? time.toInstant() : time).toString(FORMAT);
}

const textFrom = (...types: string[]): Conversion<unknown> => ({
  has: (value): value is unknown => typeof value === "object" && types.some((type) => hasType(value, type)),
  encode: textOf,
  // Only a module of rpcnet 0.2.5 or earlier asks for a `Date`.
  decode() {
    throw new Error("times arrive as text, but the generated module expects a Date: run rpcnet sync or rpcnet gen");
  },
});

export const dateTime = textFrom("Date", "Temporal.Instant", "Temporal.ZonedDateTime");
export const plainDateTime = textFrom("Temporal.PlainDateTime");
export const date = textFrom("Temporal.PlainDate");
export const time = textFrom("Temporal.PlainTime");
export const duration = textFrom("Temporal.Duration");

/** Returns the text of a time in UTC without its fraction, or `undefined` if a `Date` cannot hold it. */
const wholeSeconds = (millis: number) =>
  (new Date(millis).toJSON() as string | null)?.slice(0, -Time.fractionAndZoneLength);

/** Sends a time as the struct of Rust's `SystemTime`. */
export const systemTime: Conversion<unknown> = {
  ...dateTime,
  encode(value) {
    const [, local, fraction = "", offset] =
      RFC_3339.exec(dateTime.has(value) ? textOf(value) : (string.encode(value) as string)) ?? [];
    const millis = Date.parse(local + offset);
    // `Date.parse` reads the 30th of February as a day in March.
    const isValid = local && millis >= 0 && wholeSeconds(Date.parse(`${local}Z`)) === local;
    if (!isValid) expected("a time after the start of 1970, such as 2001-02-03T04:05:06Z");
    return new Map([
      ["secs_since_epoch", millis / Time.millisPerSecond],
      ["nanos_since_epoch", Number(fraction.padEnd(Time.fractionDigits, "0"))],
    ]);
  },
};

/** Returns the codec of a `SystemTime` as text in UTC. `parts` is the codec of its struct. */
export const sinceEpoch = (parts: Codec<{ secs_since_epoch: bigint; nanos_since_epoch: number }>): Codec<string> => ({
  encode: systemTime.encode,
  decode(wire, taken) {
    const { secs_since_epoch: seconds, nanos_since_epoch: nanos } = parts.decode(wire, taken);
    const whole = wholeSeconds(Number(seconds) * Time.millisPerSecond);
    const fraction = String(nanos).padStart(Time.fractionDigits, "0");
    return whole && fraction.length === Time.fractionDigits
      ? `${whole}.${fraction}Z`
      : expected("a time that a Date can hold");
  },
});
