// Idempotent calls whose connections fall silent, against peers in memory.

import { codec, Method } from "rpcnet";

import { Frame, Kind, MemoryPeer } from "./memory-peer.js";
import { collect, ensure, equal, event, fails } from "./support.js";

const Status = { ok: 0x00, unknownMethod: 0x10, overloaded: 0x11, permissionDenied: 0x19, internal: 0x20 };
const CANCEL_FRAME = 0x12;
const VALUE = 7;

const { opaque } = codec;
const definition = { name: "Test.it", id: 1n, args: opaque, response: opaque, error: opaque, idempotent: true };
const UNARY = new Method(definition);
const DOWNLOAD = new Method({ ...definition, streamsResponses: true });

/** Returns a client, and a function that waits for its next request on the lane or for its next stream. */
function start(options) {
  const arrivals = [];
  const arrival = (index) => (arrivals[index] ??= event());
  let [arrived, taken] = [0, 0];
  const client = MemoryPeer.serve(0, { silenceTimeout: 300, ...options }, async (peer) => {
    void peer.accept(Kind.streaming).then((stream) => arrival(arrived++).resolve({ peer, stream }));
    const id = (await peer.lane.read(Frame.request)).take(4);
    const respond = (status = Status.ok) => peer.lane.write(Frame.response, [...id, status, 0, VALUE]);
    arrival(arrived++).resolve({ peer, respond });
  });
  const next = () => arrival(taken++);
  async function silenceNext() {
    const request = await next();
    request.peer.pause();
    return request;
  }
  return { client, next, silenceNext };
}

export async function a_call_starts_beside_two_silent_attempts_and_any_response_wins() {
  for (const winner of [0, 1, 2]) {
    const { client, next, silenceNext } = start();
    const call = client.call(UNARY, null);
    const requests = [await silenceNext(), await silenceNext(), await next()];
    requests[winner].respond();
    requests[winner].peer.resume();
    equal(await call, VALUE);
    if (winner !== 2) await requests[2].peer.lane.read(CANCEL_FRAME);
  }
}

export async function a_stream_starts_beside_two_silent_attempts() {
  const { client, next, silenceNext } = start();
  const items = collect(client.stream(DOWNLOAD, null));
  await silenceNext();
  await silenceNext();
  const { stream } = await next();
  stream.write(Frame.started, [0]);
  stream.write(Frame.message, [VALUE]);
  stream.respond(Status.ok, []);
  equal(await items, [VALUE]);
}

export async function a_call_has_no_fourth_attempt() {
  const { client, silenceNext } = start();
  const failure = fails(client.call(UNARY, null), "connection", "maybe");
  const requests = [await silenceNext(), await silenceNext(), await silenceNext()];
  await new Promise((resolve) => client.watch((state) => state === "connected" && resolve()));
  for (const { peer } of requests) peer.cut();
  const { message } = await failure;
  ensure(message.includes("keeps losing its server"), message);
}

export async function a_lost_attempt_beside_a_silent_one_leaves_the_third() {
  const { client, next, silenceNext } = start();
  const call = client.call(UNARY, null);
  await silenceNext();
  (await next()).peer.cut();
  (await next()).respond();
  equal(await call, VALUE);
}

export async function a_refusal_waits_for_the_silent_attempt_and_is_not_repeated() {
  for (const status of [Status.overloaded, Status.unknownMethod, Status.permissionDenied]) {
    const { client, next, silenceNext } = start();
    const call = client.call(UNARY, null);
    call.catch(() => {}); // It is awaited later.
    const [first, second] = [await silenceNext(), await next()];
    second.respond(status);
    await second.peer.settled();
    await second.peer.settled();
    equal(second.peer.lane.hasUnread, false);
    first.respond();
    first.peer.resume();
    equal(await call, VALUE);
  }
}

export async function a_failure_of_the_handler_ends_the_silent_attempt() {
  const { client, next, silenceNext } = start();
  const failure = fails(client.call(UNARY, null), "internal", "yes");
  await silenceNext();
  (await next()).respond(Status.internal);
  await failure;
}

export async function an_abort_ends_all_attempts() {
  const { client, next, silenceNext } = start();
  const controller = new AbortController();
  const failure = fails(client.call(UNARY, null, { signal: controller.signal }), "cancelled", "maybe");
  await silenceNext();
  await silenceNext();
  const { peer } = await next();
  controller.abort();
  await Promise.all([failure, peer.lane.read(CANCEL_FRAME)]);
}

export async function a_failure_of_the_metadata_function_leaves_the_silent_attempt() {
  const hasFailed = event();
  let evaluations = 0;
  function metadata() {
    if (++evaluations === 1) return {};
    hasFailed.resolve();
    throw new Error("no token");
  }
  const { client, silenceNext } = start({ metadata });
  const call = client.call(UNARY, null);
  const first = await silenceNext();
  await hasFailed;
  first.respond();
  first.peer.resume();
  equal(await call, VALUE);
}
