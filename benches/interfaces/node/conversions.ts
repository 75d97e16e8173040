// Converts the values of rpcnet's client to the messages of grpc-js, and back.

import type * as echo from "./echo-api.js";
import type * as extra from "./extra-api.js";

export interface Conversion<Value, Message> {
  build(value: Value): Message;
  read(message: Message): Value;
}

export const same = <T>(): Conversion<T, T> => ({ build: (value) => value, read: (message) => message });

export const each = <V, M>({ build, read }: Conversion<V, M>): Conversion<V[], M[]> => ({
  build: (values) => values.map(build),
  read: (messages) => messages.map(read),
});

const mapValues = <A, B>(object: Record<string, A>, convert: (value: A) => B): Record<string, B> =>
  Object.fromEntries(Object.entries(object).map(([key, value]) => [key, convert(value)]));

/** A record with its time as a `Date`. */
export type Dated = Omit<echo.Record_, "created"> & { created: Date };

interface RecordMessage extends Omit<Dated, "plan" | "created" | "tags" | "logins"> {
  plan: number;
  created: { seconds: number; nanos?: number };
  tags?: string[];
  logins?: number;
}

// Protobuf's numbers start at 1.
const PLANS: echo.Plan[] = ["Free", "Team", "Enterprise"];

export const record: Conversion<Dated, RecordMessage> = {
  build: (it) => ({
    ...it,
    plan: PLANS.indexOf(it.plan) + 1,
    created: { seconds: Math.floor(it.created.getTime() / 1000), nanos: (it.created.getTime() % 1000) * 1e6 },
  }),
  read: ({ id, name, email = null, plan, created, address: { street, city, zip = null }, tags = [], logins = 0 }) => ({
    id,
    name,
    email,
    plan: PLANS[plan - 1],
    created: new Date(created.seconds * 1000 + Math.floor((created.nanos ?? 0) / 1e6)),
    address: { street, city, zip },
    tags,
    logins,
  }),
};

export const prices: Conversion<Map<string, number>, Record<string, number>> = {
  build: Object.fromEntries,
  read: (message) => new Map(Object.entries(message)),
};

export const counters: Conversion<Map<number, number>, Record<string, number>> = {
  build: Object.fromEntries,
  read: (message) => new Map(Object.entries(message).map(([key, count]) => [Number(key), count])),
};

/** A `google.protobuf.Value`. */
interface ValueMessage {
  nullValue?: 0;
  boolValue?: boolean;
  numberValue?: number;
  stringValue?: string;
  listValue?: { values: ValueMessage[] };
  structValue?: { fields: Record<string, ValueMessage> };
}

function toValue(it: unknown): ValueMessage {
  if (it === null) return { nullValue: 0 };
  if (Array.isArray(it)) return { listValue: { values: it.map(toValue) } };
  if (typeof it === "object") return { structValue: { fields: mapValues(it as Record<string, unknown>, toValue) } };
  if (typeof it === "string") return { stringValue: it };
  return typeof it === "number" ? { numberValue: it } : { boolValue: Boolean(it) };
}

function fromValue(it: ValueMessage): unknown {
  if (it.listValue) return it.listValue.values.map(fromValue);
  if (it.structValue) return mapValues(it.structValue.fields, fromValue);
  return it.stringValue ?? it.numberValue ?? it.boolValue ?? null;
}

export const document: Conversion<unknown, ValueMessage> = { build: toValue, read: fromValue };

type ActionMessage = { drag: { x?: number; y?: number } } | { search: string } | { scroll: number };

export const action: Conversion<extra.Action, ActionMessage> = {
  build(it) {
    if (it.tag === "Drag") return { drag: it.value };
    return it.tag === "Search" ? { search: it.value } : { scroll: it.value };
  },
  read(it) {
    if ("drag" in it) return { tag: "Drag", value: { x: it.drag.x ?? 0, y: it.drag.y ?? 0 } };
    return "search" in it ? { tag: "Search", value: it.search } : { tag: "Scroll", value: it.scroll };
  },
};

function readTheme(theme: extra.Theme | null | undefined): extra.Theme | null {
  if (!theme) return null;
  return { name: theme.name, font: theme.font ? { family: theme.font.family, size: theme.font.size ?? null } : null };
}

export const preferences: Conversion<extra.Preferences, Partial<extra.Preferences>> = {
  build: (it) => it,
  read: ({ language = null, light, dark }) => ({ language, light: readTheme(light), dark: readTheme(dark) }),
};

export const id: Conversion<bigint, string> = { build: String, read: BigInt };

type LoginMessage = Omit<extra.Login, "user" | "expires"> & { user: string; expires: string };

export const login: Conversion<extra.Login, LoginMessage> = {
  build: (it) => ({ ...it, user: String(it.user), expires: String(it.expires) }),
  read: (it) => ({ ...it, user: BigInt(it.user), expires: BigInt(it.expires) }),
};
