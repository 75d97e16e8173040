// A script for Bun and Deno. It must exit by itself.

import { readFileSync } from "node:fs";

import { connect, createClient } from "rpcnet";

import { BehaviourClient, serveCallback } from "./api.js";
import { ensure, makeCalls } from "./calls.js";

const [plain, secure, caFile] = process.argv.slice(2);
const ITEMS = 200;
const COMPUTATION = 2;

const services = [serveCallback({ shout: ({ text }) => text.toUpperCase() })];
const client = await connect(secure, { ca: readFileSync(caFile, "utf8"), services });
await makeCalls(client);
const calls = new BehaviourClient(client);
ensure((await calls.callBack({ text: "a" })) === "A", "the callback differs");

let hasTimerRun = false;
for await (const item of calls.items({ count: ITEMS, fails: false })) {
  if (item === ITEMS / 2) setTimeout(() => (hasTimerRun = true));
  if (item === ITEMS - 1) ensure(hasTimerRun, "a busy reader blocks timers");
  const end = performance.now() + COMPUTATION;
  while (performance.now() < end);
}
await client.close();

const unclosed = createClient(plain);
await makeCalls(unclosed);
console.log("ok");
