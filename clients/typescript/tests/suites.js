// The entry point of the tests on both platforms.

import * as behaviour from "./behaviour.js";
import * as conformance from "./conformance.js";
import * as faults from "./faults.js";
import * as msgpack from "./msgpack.js";
import * as patterns from "./patterns.js";
import { closeAll, equal } from "./support.js";
import * as values from "./values.js";

export { serveConformance, stopServing } from "./conformance-server.js";

const TIMEOUT = 30_000;

/** Runs each exported function of the suites, and returns a line for each. */
export async function runSuites(settings) {
  equal(Object.keys(conformance).sort(), [...settings.basicCases].sort());
  const lines = [];
  for (const [suite, tests] of Object.entries({ msgpack, conformance, patterns, values, behaviour, faults })) {
    for (const [test, run] of Object.entries(tests)) {
      const name = `${suite}: ${test}`;
      if (settings.filters.length > 0 && !settings.filters.some((filter) => name.includes(filter))) continue;
      let timer;
      const late = new Promise((_, reject) => (timer = setTimeout(() => reject(new Error("no result")), TIMEOUT)));
      try {
        await Promise.race([run(settings), late]);
        lines.push(`pass ${name}`);
      } catch (error) {
        lines.push(`FAIL ${name}: ${error.stack}`);
      }
      clearTimeout(timer);
      await closeAll();
    }
  }
  return lines;
}
