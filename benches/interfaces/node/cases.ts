// The calls that are timed for each input.

import { deepStrictEqual } from "node:assert";
import { readFileSync } from "node:fs";

import { credentials } from "@grpc/grpc-js";
import { pack, unpack } from "msgpackr";
import { type Bytes, createClient } from "rpcnet";

import * as convert from "./conversions.js";
import { EchoClient, type File as EchoFile, type Record_ as EchoRecord } from "./echo-api.js";
import { type Action, ExtraClient } from "./extra-api.js";
import { GrpcClient } from "./grpc.js";

export type Systems = Record<string, () => unknown>;
/** Returns the systems for the JSON text of an input. */
export type Case = (text: string) => Promise<Systems> | Systems;

/** Lets values compare equal that differ only in the form of a time or of bytes. */
function normalize(value: unknown): unknown {
  if (value instanceof Date) return value.getTime();
  if (value instanceof Uint8Array) return Buffer.from(value);
  if (Array.isArray(value)) return value.map(normalize);
  if (typeof value !== "object" || value === null || value instanceof Map) return value;
  const fields = Object.entries(value).map(([key, it]) => [key, normalize(key === "created" ? new Date(it) : it)]);
  return Object.fromEntries(fields);
}

/** Returns a case that checks the responses of both systems once. `parse` creates the value from its JSON text. */
function unary<Value, Message>(
  ours: (request: { value: Value }) => PromiseLike<unknown>,
  theirs: (message: Message) => Promise<Message>,
  { build, read }: convert.Conversion<Value, Message>,
  parse: (text: string) => Value = JSON.parse,
): Case {
  return async (text) => {
    const value = parse(text);
    const calls = { Node: () => ours({ value }), "grpc-js": async () => read(await theirs(build(value))) };
    for (const call of Object.values(calls)) deepStrictEqual(normalize(await call()), normalize(value));
    return { ...calls, "msgpackr alone": () => unpack(pack(value)) };
  };
}

/** Adds JSON as a peer, for an input without bytes and 64-bit integers. */
function withJson(systems: Case): Case {
  return async (text) => {
    const json: unknown = JSON.parse(text);
    return { ...(await systems(text)), "JSON alone": () => JSON.parse(Buffer.from(JSON.stringify(json)).toString()) };
  };
}

async function totalPrice(ticks: AsyncIterable<{ price?: number }>): Promise<number> {
  let total = 0;
  for await (const tick of ticks) total += tick.price ?? 0;
  return total;
}

const toDated = (json: EchoRecord): convert.Dated => ({ ...json, created: new Date(String(json.created)) });

function toAction(json: object): Action {
  const [[tag, value]] = Object.entries(json);
  return { tag, value } as Action;
}

/** Parses JSON, with a `bigint` for each integer beyond 32 bits. */
const parseLongs = (text: string) =>
  JSON.parse(text, (_, value, context?: { source?: string }) =>
    typeof value === "number" && value >= 2 ** 32 && context?.source ? BigInt(context.source) : value,
  );

const parse = {
  small: (text: string) => toDated(JSON.parse(text)),
  records: (text: string): convert.Dated[] => JSON.parse(text).map(toDated),
  prices: (text: string) => new Map(Object.entries<number>(JSON.parse(text))),
  file(text: string) {
    const { name, data } = JSON.parse(text);
    return { name: String(name), data: Uint8Array.from(data) };
  },
  event: (text: string) => toAction(JSON.parse(text)),
  events: (text: string): Action[] => JSON.parse(text).map(toAction),
  session(text: string) {
    const login = parseLongs(text);
    return { ...login, key: Uint8Array.from(login.key) };
  },
  counters: (text: string) => convert.counters.read(JSON.parse(text)),
  digests: (text: string): Bytes[] => JSON.parse(text).map((it: number[]) => Uint8Array.from(it)),
};

/** Connects both systems, and returns the cases by the name of their input. */
export function connect(ourAddress: string, theirAddress: string, ca: string): Record<string, Case> {
  const client = createClient(`wss://${ourAddress}`, { ca: readFileSync(ca, "utf8") });
  const [echo, extra] = [new EchoClient(client), new ExtraClient(client)];
  const tls = credentials.createSsl(readFileSync(ca));
  const [grpcEcho, grpcExtra] = [new GrpcClient("Echo", theirAddress, tls), new GrpcClient("Extra", theirAddress, tls)];
  const { same, each, record, action } = convert;
  return {
    small: withJson(unary((it) => echo.small(it), grpcEcho.unary("Small"), record, parse.small)),
    records: withJson(unary((it) => echo.records(it), grpcEcho.unary("Records"), each(record), parse.records)),
    prices: withJson(unary((it) => echo.prices(it), grpcEcho.unary("Prices"), convert.prices, parse.prices)),
    document: withJson(unary((it) => echo.document(it), grpcEcho.unary("Document"), convert.document)),
    text: withJson(unary((it) => echo.text(it), grpcEcho.unary("Text"), same<string>())),
    file: unary((it) => echo.file(it), grpcEcho.unary("File"), same<EchoFile>(), parse.file),
    floats: withJson(unary((it) => echo.floats(it), grpcEcho.unary("Floats"), same<number[]>())),
    ticks: (count) => ({
      Node: () => totalPrice(echo.ticks({ value: Number(count) })),
      "grpc-js": () => totalPrice(grpcEcho.stream("Ticks", Number(count))),
    }),
    event: withJson(unary((it) => extra.event(it), grpcExtra.unary("Event"), action, parse.event)),
    labels: withJson(unary((it) => extra.labels(it), grpcExtra.unary("Labels"), same<string[]>())),
    settings: withJson(unary((it) => extra.settings(it), grpcExtra.unary("Settings"), convert.preferences)),
    session: unary((it) => extra.session(it), grpcExtra.unary("Session"), convert.login, parse.session),
    events: withJson(unary((it) => extra.events(it), grpcExtra.unary("Events"), each(action), parse.events)),
    counters: withJson(
      unary((it) => extra.counters(it), grpcExtra.unary("Counters"), convert.counters, parse.counters),
    ),
    digests: unary((it) => extra.digests(it), grpcExtra.unary("Digests"), same<Bytes[]>(), parse.digests),
    ids: unary((it) => extra.ids(it), grpcExtra.unary("Ids"), each(convert.id), parseLongs),
  };
}
