// Compares the codec's CPU time for a list of structs with that of JSON: `node structs.js ROUNDS SECONDS`.

import { deepStrictEqual } from "node:assert";

import { codec } from "rpcnet";

import { pack, unpack } from "./node_modules/rpcnet/dist/codec/msgpack.js";

const [rounds, seconds] = process.argv.slice(2).map(Number);
const ROW = 0xc1;
const LIST = 0xff;
const ARRAY_16 = 0xdc;

const user = (id: number) => ({
  id,
  name: `User ${id}`,
  email: `user${id}@example.com`,
  city: "Lisbon",
  age: 20 + (id % 50),
  score: id / 7,
  balance: id * 1.25,
  active: id % 2 === 0,
  created_at: "2026-01-02T03:04:05Z",
  visits: id * 13,
});
type User = ReturnType<typeof user>;

const fields: { name: keyof User; codec: codec.Codec<unknown> }[] = [
  { name: "id", codec: codec.u32 },
  { name: "name", codec: codec.string },
  { name: "email", codec: codec.string },
  { name: "city", codec: codec.string },
  { name: "age", codec: codec.u8 },
  { name: "score", codec: codec.f64 },
  { name: "balance", codec: codec.f64 },
  { name: "active", codec: codec.bool },
  { name: "created_at", codec: codec.string },
  { name: "visits", codec: codec.u32 },
];
const usersCodec = codec.list(codec.lazy(() => codec.struct<User>(fields)));

/** Returns the message with rows that a Rust server sends. */
function responseWith(users: User[]): Uint8Array {
  const names = pack(fields.map(({ name }) => name));
  const rows = users.flatMap((each) => [ROW, 0, ...fields.flatMap(({ name, codec }) => [...pack(each[name], codec)])]);
  return Uint8Array.from([ROW, LIST, ...names, ARRAY_16, users.length >> 8, users.length & 0xff, ...rows]);
}

/** Returns the microseconds of CPU time for one run. */
function measure(run: () => unknown): number {
  const before = process.cpuUsage();
  const end = performance.now() + seconds * 1000;
  let runs = 0;
  do {
    run();
    runs++;
  } while (performance.now() < end);
  const used = process.cpuUsage(before);
  return (used.user + used.system) / runs;
}

const median = (values: number[]) => [...values].sort((left, right) => left - right)[values.length >> 1];
const whole = (value: number) => Math.round(value).toLocaleString("en");
const factor = (value: number) => `${value.toFixed(2)}x`;

console.log("| value | rpcnet, µs | JSON, µs | ratio | lowest and highest round |\n|---|---|---|---|---|");
for (const count of [100, 2000]) {
  const users = Array.from({ length: count }, (_, id) => user(id));
  const response = responseWith(users);
  const withRpcnet = () => [pack(users, usersCodec), unpack(response, usersCodec)];
  const withJson = () => JSON.parse(JSON.stringify(users));
  deepStrictEqual(unpack(pack(users, usersCodec), usersCodec), users);
  deepStrictEqual(unpack(response, usersCodec), users);

  const round = () => ({ rpcnet: measure(withRpcnet), json: measure(withJson) });
  round(); // Lets the compiler warm up.
  const times = Array.from({ length: rounds }, round);
  const ratios = times.map(({ rpcnet, json }) => rpcnet / json);
  const cells = [
    `${whole(count)} structs`,
    whole(median(times.map(({ rpcnet }) => rpcnet))),
    whole(median(times.map(({ json }) => json))),
    factor(median(ratios)),
    `${factor(Math.min(...ratios))}, ${factor(Math.max(...ratios))}`,
  ];
  console.log(`| ${cells.join(" | ")} |`);
}
