// The entry point of the tests on both platforms.

import * as application from "./application.js";
import * as arrays from "./arrays.js";
import * as attempts from "./attempts.js";
import * as behaviour from "./behaviour.js";
import * as busyReaders from "./busy-readers.js";
import * as computed from "./computed.js";
import * as conformance from "./conformance.js";
import * as credit from "./credit.js";
import * as damagedInput from "./damaged-input.js";
import * as directCodecs from "./direct-codecs.js";
import * as directors from "./directors.js";
import * as faults from "./faults.js";
import * as flow from "./flow.js";
import * as forms from "./forms.js";
import * as json from "./json.js";
import * as lifecycle from "./lifecycle.js";
import * as links from "./links.js";
import * as methodOptions from "./method-options.js";
import * as msgpack from "./msgpack.js";
import * as native from "./native.js";
import * as onePass from "./one-pass.js";
import * as outages from "./outages.js";
import * as patterns from "./patterns.js";
import * as plain from "./plain.js";
import * as qmux from "./qmux.js";
import * as query from "./query.js";
import * as sizeLimits from "./size-limits.js";
import { closeAll, equal, platform } from "./support.js";
import * as unusedCredit from "./unused-credit.js";
import * as values from "./values.js";
import * as waitingCalls from "./waiting-calls.js";

export { serveConformance, stopServing } from "./conformance-server.js";

const TIMEOUT = 30_000;

/** Runs each exported function of the suites, and returns a line for each. */
export async function runSuites(settings) {
  equal(Object.keys(conformance).sort(), [...settings.basicCases].sort());
  const lines = [];
  const suites = {
    lifecycle,
    qmux,
    msgpack,
    onePass,
    directCodecs,
    sizeLimits,
    query,
    conformance,
    patterns,
    values,
    native,
    json,
    arrays,
    plain,
    behaviour,
    application,
    methodOptions,
    computed,
    busyReaders,
    credit,
    unusedCredit,
    waitingCalls,
    flow,
    faults,
    damagedInput,
    forms,
    links,
    outages,
    attempts,
    directors,
    ...platform.suites,
  };
  for (const [suite, tests] of Object.entries(suites)) {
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
