// Heavy, honest traffic at the smallest default budget. The first two tests mirror the flow cases of testing/conformance.

import { createTestClient } from "rpcnet/testing";

import { ConformanceClient, serveConformance } from "./generated/conformance.js";
import { BehaviourClient } from "./generated/languages.js";
import { closeLater, ensure, equal, event, open, pattern, range } from "./support.js";

const CHUNK = pattern(256 << 10);
const REQUEST_BYTES = 3 << 20;
const UPLOADS = 32;

const connect = async ({ conformance }) => new ConformanceClient(await open(`wss://${conformance}`));
const inMemory = (handler) => new ConformanceClient(closeLater(createTestClient([serveConformance(handler)])));

function* repeated(item, count = Infinity) {
  for (; count > 0; count--) yield item;
}

/** Compares large values faster than `equal`. */
function same(actual, expected) {
  let index = 0;
  while (index < expected.length && actual[index] === expected[index]) index++;
  ensure(index === expected.length && index === actual.length, `the bytes differ at ${index}`);
}

async function read(items, count) {
  for (; count > 0; count--) same((await items.next()).value, CHUNK);
}

export async function unread_streams_slow_only_themselves(settings) {
  const [UNREAD_STREAMS, READ_CHUNKS] = [24, 32];
  const [client, data] = [await connect(settings), pattern(REQUEST_BYTES)];
  const echo = () => client.echo({}, repeated(CHUNK));
  const unread = range(UNREAD_STREAMS).map(echo);
  await Promise.all(unread.map(({ started }) => started));
  await read(echo(), READ_CHUNKS);
  equal(await client.upload({ data }), BigInt(REQUEST_BYTES));
  same(await client.download({ size: REQUEST_BYTES }), data);
  await read(unread[0], READ_CHUNKS);
}

export async function full_budget_makes_senders_wait(settings) {
  const [REQUESTS, ADMITTED_MIN] = [26, 12];
  const [client, data] = [await connect(settings), pattern(REQUEST_BYTES)];
  const gate = await client.newGate();
  const calls = range(REQUESTS).map(async () => same(await client.pass({ gate, data }), data));
  await Promise.all([...calls, client.arrived({ gate, calls: ADMITTED_MIN }).then(() => client.open({ gate }))]);
}

/** Starts all uploads at once, and reads their echoes in reverse order. */
async function uploadInTurns(client) {
  const chunks = REQUEST_BYTES / CHUNK.length;
  const echoes = range(UPLOADS).map(() => client.echo({}, repeated(CHUNK, chunks)));
  for (const echo of echoes.reverse()) {
    await read(echo, chunks);
    equal((await echo.next()).done, true);
  }
}

/** Each handler stalls until its echo is read. */
export const uploads_wait_their_turn_at_a_server = async (settings) => uploadInTurns(await connect(settings));

export async function uploads_wait_their_turn_at_the_serving_side() {
  const turns = range(UPLOADS + 1).map(event);
  let arrived = 0;
  async function* echo(_, chunks) {
    const place = UPLOADS - ++arrived;
    if (place === 0) turns[0].resolve();
    await turns[place];
    yield* chunks;
    turns[place + 1].resolve();
  }
  await uploadInTurns(inMemory({ echo }));
}

export async function large_arguments_and_metadata_get_credit({ languages }) {
  const calls = new BehaviourClient(await open(languages.ws));
  const metadata = { padding: "x".repeat(8100) };
  for (const size of [8180, 20_000, 2 << 20]) {
    const items = calls.flood({ key: "k".repeat(size) }, { metadata });
    await items.started;
    await items.return();
  }
}
