// Readers that compute on items that have arrived, and so never wait for the network.

import { createTestClient } from "rpcnet/testing";

import { ConformanceClient, serveConformance } from "./generated/conformance.js";
import { closeLater, ensure, equal, fails, open, range } from "./support.js";

const COMPUTATION = 2;
const ITEMS = 200;
/** The items that a reader may take while a timer is due. A busy machine only lowers their number. */
const STALL_MAX = 50;

/** Computes for each item, and finds the most items between two timers. */
class Work {
  count = 0;
  #sinceTimer = 0;
  #longestStall = 0;

  onItem() {
    if (this.#sinceTimer === 0) setTimeout(() => (this.#sinceTimer = 0));
    this.count++;
    this.#sinceTimer++;
    this.#longestStall = Math.max(this.#longestStall, this.#sinceTimer);
    const end = performance.now() + COMPUTATION;
    while (performance.now() < end);
  }

  async read(items) {
    while (!(await items.next()).done) this.onItem();
  }

  check() {
    equal(this.count, ITEMS);
    ensure(this.#longestStall <= STALL_MAX, `a timer has waited for ${this.#longestStall} items`);
  }
}

const inMemory = (handler) => new ConformanceClient(closeLater(createTestClient([serveConformance(handler)])));
const remote = async ({ conformance }) => new ConformanceClient(await open(`wss://${conformance}`));

export async function timers_run_while_responses_are_read(settings) {
  const calls = await remote(settings);
  const work = new Work();
  await work.read(calls.count({ to: ITEMS }));
  work.check();
}

export async function timers_run_while_many_short_streams_are_read(settings) {
  const calls = await remote(settings);
  const streams = range(ITEMS).map(() => calls.count({ to: 1 }));
  await Promise.all(streams.map((stream) => stream.started));
  const work = new Work();
  for (const stream of streams) await work.read(stream);
  work.check();
}

export async function timers_run_while_a_handler_reads_requests() {
  const work = new Work();
  async function sum(_, requests) {
    await work.read(requests);
    return 0n;
  }
  await inMemory({ sum }).sum({ start: 0n }, range(ITEMS).map(BigInt));
  work.check();
}

export async function timers_run_while_a_burst_of_calls_is_handled() {
  const work = new Work();
  function add() {
    work.onItem();
    return 0n;
  }
  const calls = inMemory({ add });
  await Promise.all(range(ITEMS).map(() => calls.add({ a: 0n, b: 0n })));
  work.check();
}

export async function timers_run_while_a_burst_of_streams_is_opened() {
  const work = new Work();
  function count() {
    work.onItem();
    return [];
  }
  const calls = inMemory({ count });
  await Promise.all(range(ITEMS).map(() => calls.count({ to: 0 }).next()));
  work.check();
}

export async function timers_run_while_requests_are_computed(settings) {
  const work = new Work();
  function* numbers() {
    while (work.count < ITEMS) {
      work.onItem();
      yield 1n;
    }
  }
  await (await remote(settings)).sum({ start: 0n }, numbers());
  work.check();
}

export async function a_signal_stops_a_busy_reader(settings) {
  const controller = new AbortController();
  const items = (await remote(settings)).count({ to: ITEMS }, { signal: controller.signal });
  await items.next();
  setTimeout(() => controller.abort());
  const work = new Work();
  await fails(work.read(items), "cancelled");
  ensure(work.count <= STALL_MAX, `the signal has waited for ${work.count} items`);
}

export async function a_busy_reader_needs_no_timer(settings) {
  const items = (await remote(settings)).count({ to: ITEMS });
  await items.started;
  const original = globalThis.setTimeout;
  globalThis.setTimeout = () => 0; // A hidden tab may delay timers by a minute.
  try {
    await new Work().read(items);
  } finally {
    globalThis.setTimeout = original;
  }
}
