// Sources of items that compute, and never wait for the event loop.

import { createTestClient } from "rpcnet/testing";

import { ConformanceClient, serveConformance } from "./generated/conformance.js";
import { closeLater, ensure, fails, open } from "./support.js";

const COMPUTATION = 5;
const ITEMS_MAX = 400;
/** The items that may be computed while one passes the server and returns, also on a busy machine. */
const LAG_MAX = 100;

function compute() {
  const end = performance.now() + COMPUTATION;
  while (performance.now() < end);
}

/** Each form turns a generator into another kind of source. */
const FORMS = {
  plain: (items) => items,
  async *asynchronous(items) {
    for (const item of items) yield item;
  },
  async *awaiting(items) {
    for (const item of items) yield await Promise.resolve(item);
  },
  iterable: (items) => ({ [Symbol.asyncIterator]: () => ({ next: async () => items.next() }) }),
};

/** Returns a source with the number of items that it has computed. */
function counted(form, item) {
  const source = { count: 0 };
  function* items() {
    while (source.count < ITEMS_MAX) {
      compute();
      source.count++;
      yield item;
    }
  }
  source.items = FORMS[form](items());
  return source;
}

const inMemory = (handler) => new ConformanceClient(closeLater(createTestClient([serveConformance(handler)])));

export async function requests_leave_while_later_ones_are_computed({ conformance }) {
  const calls = new ConformanceClient(await open(`wss://${conformance}`));
  for (const form of Object.keys(FORMS)) {
    const source = counted(form, Uint8Array.of(1));
    const echoes = calls.echo({}, source.items);
    await echoes.next();
    ensure(source.count <= LAG_MAX, `${form}: the first request has waited for ${source.count}`);
    await echoes.return();
  }
}

export async function a_large_request_leaves_before_the_next_is_computed() {
  const source = counted("plain", new Uint8Array(100_000));
  async function* echo(_, requests) {
    await requests[Symbol.asyncIterator]().next();
    yield Uint8Array.of(source.count);
  }
  const echoes = inMemory({ echo }).echo({}, source.items);
  const [count] = (await echoes.next()).value;
  ensure(count === 1, `the first request has waited for ${count}`);
  await echoes.return();
}

export async function responses_leave_before_the_next_is_computed() {
  for (const form of Object.keys(FORMS)) {
    const source = counted(form, 0);
    const items = inMemory({ count: () => source.items }).count({ to: 0 });
    for (let read = 1; read <= 5; read++) {
      await items.next();
      ensure(source.count === read, `${form}: the response ${read} has waited for ${source.count}`);
    }
    await items.return();
  }
}

export async function deadlines_and_signals_end_a_computed_upload({ conformance }) {
  const calls = new ConformanceClient(await open(`wss://${conformance}`));
  const timeout = 10 * COMPUTATION;
  for (const form of Object.keys(FORMS)) {
    const late = counted(form, 1n);
    await fails(calls.sum({ start: 0n }, late.items, { timeout }), "deadlineExceeded");
    const aborted = counted(form, 1n);
    await fails(calls.sum({ start: 0n }, aborted.items, { signal: AbortSignal.timeout(timeout) }), "cancelled");
    ensure(Math.max(late.count, aborted.count) <= 20, `${form}: ${late.count} and ${aborted.count} items`);
  }
}

export async function a_deadline_stops_a_computing_handler() {
  const source = counted("plain", 0);
  const items = inMemory({ count: () => source.items }).count({ to: 0 }, { timeout: 10 * COMPUTATION });
  async function read() {
    while (!(await items.next()).done);
  }
  await fails(read(), "deadlineExceeded");
  ensure(source.count <= 20, `the handler has computed ${source.count} items`);
}
