// Prints the input, the system and the CPU time of a call for each turn: `node calls.js RPCNET GRPC CA ROUNDS FILE...`.

import { readFileSync } from "node:fs";
import { basename } from "node:path";

import { connect } from "./cases.js";

const TURN_SECONDS = 0.1;
// The additional first round gives the compiler time.
const FIRST_TURN_SECONDS = 0.5;
const MAX_CALLS = 20_000;

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

/** Repeats a call for one turn, and returns its mean time. */
async function turn(call: () => unknown, seconds: number): Promise<number> {
  const start = cpuSeconds();
  let calls = 0;
  for (; cpuSeconds() - start < seconds && calls < MAX_CALLS; calls++) await call();
  return (cpuSeconds() - start) / calls;
}

const [ours, theirs, ca, rounds, ...files] = process.argv.slice(2);
const cases = connect(ours, theirs, ca);
for (const file of files) {
  const name = basename(file, ".json");
  const systems = await cases[name](readFileSync(file, "utf8"));
  for (let round = 0; round <= Number(rounds); round++) {
    for (const [system, call] of Object.entries(systems)) {
      console.log(JSON.stringify([name, system, await turn(call, round ? TURN_SECONDS : FIRST_TURN_SECONDS)]));
    }
  }
}
process.exit();
