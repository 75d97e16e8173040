// The service `Conformance`, for the cases of `conformance host`.

import { Conformance, serveConformance as serve } from "./generated/conformance.js";
import { serveDialer } from "./generated/dialer.js";
import { samples } from "./samples.js";
import { closeAll, equal, event, open, pattern, range } from "./support.js";

/** Holds calls until it is opened. */
class Gate {
  isOpen = false;
  arrived = 0;
  stopped = 0;
  #changed = event();

  update(changes) {
    Object.assign(this, changes);
    this.#changed.resolve();
    this.#changed = event();
  }

  async until(condition) {
    while (!condition()) await this.#changed;
  }

  /** Counts a handler, and returns a promise for the opening of the gate or the end of the call. */
  enter({ signal }) {
    this.update({ arrived: this.arrived + 1 });
    signal.addEventListener("abort", () => this.update({ stopped: this.stopped + Number(!this.isOpen) }));
    return this.until(() => this.isOpen || signal.aborted);
  }
}

const [gates, servers, problems] = [[], [[]], []];

function returnMetadata(context) {
  for (const [name, value] of context.metadata) context.setMetadata({ [`re-${name}`]: value });
  return context.metadata;
}

const handler = {
  greet: ({ person: { name, title } }) => `Hello, ${title ? `${title} ` : ""}${name}!`,
  add: ({ a, b }) => BigInt.asIntN(64, a + b),
  fail: ({ failure }) => Promise.reject(Conformance.fail.error(failure)),
  count({ to, then }, context) {
    returnMetadata(context);
    if (then && to === 0) throw Conformance.count.error(then);
    return (function* () {
      yield* range(to, 1);
      if (then) throw Conformance.count.error(then);
    })();
  },
  async sum({ start }, numbers) {
    for await (const number of numbers) {
      if (number < 0) throw Conformance.sum.error({ tag: "Negative", value: number });
      start += number;
    }
    return start;
  },
  echo: (_, chunks) => chunks,
  download: ({ size }) => pattern(size),
  upload({ data }) {
    equal(data, pattern(data.length));
    return BigInt(data.length);
  },
  samples: () => samples,
  checkSamples: (args) => equal(args.samples, samples),
  metadata: (_, context) => returnMetadata(context),
  millisecondsLeft: (_, context) => (context.timeLeft() ? BigInt(Math.floor(context.timeLeft())) : null),
  newGate: () => gates.push(new Gate()) - 1,
  pass: ({ gate, data }, context) => gates[gate].enter(context).then(() => data),
  async *passStreaming({ gate }, context) {
    const opened = gates[gate].enter(context);
    yield 1;
    await opened;
    yield 2;
  },
  open: ({ gate }) => gates[gate].update({ isOpen: true }),
  arrived: ({ gate, calls }) => gates[gate].until(() => gates[gate].arrived >= calls),
  stopped: ({ gate, calls }) => gates[gate].until(() => gates[gate].stopped >= calls),
  startServer: () => servers.push([]) - 1,
  // The timeout exceeds that of a case, so a client that does not drain fails the case.
  shutDown: ({ port }) => Promise.all(servers[port].map((client) => client.close(60_000))),
};

const onHandlerError = (error, method) => problems.push(`FAIL serving: ${method}: ${error.stack}`);

export async function serveConformance(address) {
  async function dial({ port, server }) {
    servers[server].push(await open(`wss://127.0.0.1:${port}`, { services: [serve(handler)], onHandlerError }));
  }
  await open(`wss://${address}`, { services: [serveDialer({ dial })], onHandlerError });
}

/** Closes the connections, and returns a line for each error of a handler. */
export async function stopServing() {
  await closeAll();
  return problems.splice(0);
}
