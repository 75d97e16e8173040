// The frames of credit and of waiting for memory, against a scripted peer.

import { codec, Method, route } from "rpcnet";

import { Feature, Frame, Kind, MemoryPeer, uint } from "./memory-peer.js";
import { ensure, equal, event, fails, forever, range, utf8 } from "./support.js";

const LIMITING = Feature.credit | Feature.limitedRequests;
const FIRST_CREDIT = 16 << 10;
const Status = { ok: 0x00, overloaded: 0x11 };
const Tag = { size: 0x0b, waitingSize: 0x0c, credit: 0x0d };
const BUDGET_FULL = utf8("memory budget full: see `with_memory_budget`");
const FIELDS_OFFSET = 16;
const WAITING_CALLS_MAX = 32;
const NIL = 0xc0;

const { opaque } = codec;
const method = (id, shape) => new Method({ name: "Test.it", id, args: opaque, response: opaque, error: opaque, ...shape });
const UNARY = method(1n);
const UPLOAD = method(2n, { requests: opaque });
const DOWNLOAD = method(3n, { streamsResponses: true });

/** Returns a value whose encoding has `size` bytes, from 259 to 65,538. */
const sized = (size) => new Uint8Array(size - 3);
const field = (tag, value) => [1, ...uint(7, 2), tag, ...uint(4, 2), ...uint(value, 4)];
const fieldsOf = (request) => [...request.bytes.subarray(FIELDS_OFFSET)];
const sleep = (time) => new Promise((resolve) => setTimeout(resolve, time));

function* endless(item) {
  for (;;) yield item;
}

async function startUpload(peer, items, options, args = null) {
  const call = peer.client.call(UPLOAD, args, options, items);
  call.catch(() => {}); // Most tests leave it running.
  return [await peer.accept(Kind.streaming), call];
}

/** Returns the offsets up to which the client sends these streams. */
async function offsets(peer, ...streams) {
  await peer.settled();
  return streams.map(({ received }) => received);
}

/** Refuses the next call on the lane for lack of memory. */
async function refuse({ lane }) {
  const id = (await lane.read(Frame.request)).take(4);
  lane.write(Frame.response, [...id, Status.overloaded, 0, ...BUDGET_FULL]);
}

export async function requests_stop_at_the_limit() {
  const peer = await MemoryPeer.start(LIMITING);
  ensure(peer.clientFeatures & Feature.credit, "the client does not announce credit");
  const [upload] = await startUpload(peer, endless(sized(1000)));
  equal(await offsets(peer, upload), [FIRST_CREDIT]);
  peer.control.grant(upload, 20_001);
  peer.control.grant(upload, 17_000);
  peer.control.grant({ stream: { id: 400 } }, 90_000);
  equal(await offsets(peer, upload), [20_001]);
}

export async function large_messages_follow_their_size() {
  const peer = await MemoryPeer.start(LIMITING);
  const [upload] = await startUpload(peer, [sized(8192), sized(8193)], {}, sized(9000));
  peer.control.grant(upload, 2n ** 64n - 1n);
  equal(fieldsOf(await upload.read(Frame.request)), [0]);
  equal((await upload.read(Frame.size)).uint(4), 9000);
  equal((await upload.read(Frame.message)).left, 9000);
  equal((await upload.read(Frame.message)).left, 8192);
  equal((await upload.read(Frame.size)).uint(4), 8193);
  equal((await upload.read(Frame.message)).left, 8193);
  await upload.read(Frame.end);
}

export async function servers_that_set_no_limit_get_plain_requests() {
  const peer = await MemoryPeer.start(Feature.credit);
  const [upload] = await startUpload(peer, [sized(60_000)]);
  for (const type of [Frame.request, Frame.message, Frame.message, Frame.end]) await upload.read(type);
  const large = peer.client.call(UNARY, sized(65_538));
  const stream = await peer.accept(Kind.call);
  equal(fieldsOf(await stream.read(Frame.request)), [0]);
  stream.respond(Status.overloaded, BUDGET_FULL);
  await fails(large, "overloaded", "no");
}

export async function one_stream_at_a_time_uses_the_allowance() {
  const ALLOWANCE = 40_000;
  const [peer, controller] = [await MemoryPeer.start(LIMITING), new AbortController()];
  const start = async (options) => (await startUpload(peer, endless(sized(60_000)), options))[0];
  peer.control.write(Frame.allowance, uint(ALLOWANCE, 4));
  await peer.settled();
  const small = (await startUpload(peer, [1]))[0];
  const [first, second] = [await start(), await start()];
  equal(await offsets(peer, first, second), [ALLOWANCE, FIRST_CREDIT]);
  ensure(small.received < FIRST_CREDIT, "the small upload needs the allowance");
  peer.control.grant(first, ALLOWANCE - 1);
  await peer.settled();
  equal(await offsets(peer, await start()), [FIRST_CREDIT]);
  peer.control.grant(first, ALLOWANCE);
  await peer.settled();
  equal(await offsets(peer, await start({ signal: controller.signal }), await start()), [ALLOWANCE, FIRST_CREDIT]);
  controller.abort();
  equal(await offsets(peer, await start()), [ALLOWANCE]);
}

export async function a_probe_is_answered_when_the_next_item_is_awaited() {
  const peer = await MemoryPeer.start(LIMITING);
  const items = peer.client.stream(DOWNLOAD, null);
  const download = await peer.accept(Kind.streaming);
  download.write(Frame.started, [0]);
  for (const number of [1, 2]) {
    download.write(Frame.message, [number]);
    download.write(Frame.probe);
  }
  equal((await items.next()).value, 1);
  await peer.settled();
  ensure(!peer.control.hasUnread, "the client has answered before the application asked");
  equal((await items.next()).value, 2);
  const answer = [...uint(download.stream.id, 8), ...uint(0, 8), 1];
  equal([...(await peer.control.read(Frame.credit)).bytes], answer);
  const last = items.next();
  equal([...(await peer.control.read(Frame.credit)).bytes], answer);
  download.respond(Status.ok, []);
  equal((await last).done, true);
}

export async function answers_to_probes_do_not_accumulate() {
  const peer = await MemoryPeer.start(LIMITING);
  const item = peer.client.stream(DOWNLOAD, null).next();
  const download = await peer.accept(Kind.streaming);
  download.write(Frame.started, [0]);
  range(1000).forEach(() => download.write(Frame.probe));
  download.write(Frame.message, [1]);
  equal((await item).value, 1);
  await peer.control.read(Frame.credit);
  await peer.settled();
  ensure(!peer.control.hasUnread, "the client has queued several answers");
}

export async function credit_frames_restart_the_timeout_of_an_upload() {
  const TIMEOUT = 500;
  const peer = await MemoryPeer.start(Feature.credit, { timeout: TIMEOUT });
  const [[reported, call], [, unreported]] = [await startUpload(peer, [1]), await startUpload(peer, [1])];
  const timer = setInterval(() => peer.control.grant(reported, 0), TIMEOUT / 10);
  try {
    equal(await Promise.race([call, fails(unreported, "deadlineExceeded", "maybe").then(() => "runs")]), "runs");
  } finally {
    clearInterval(timer);
  }
  const stoppedAt = performance.now();
  await fails(call, "deadlineExceeded", "maybe");
  ensure(performance.now() - stoppedAt > TIMEOUT / 2, "the reports have not restarted the timeout");
}

export async function a_refused_call_waits_for_memory() {
  const peer = await MemoryPeer.start(LIMITING);
  const call = peer.client.call(UNARY, sized(65_538));
  const refused = await peer.accept(Kind.call);
  equal(fieldsOf(await refused.read(Frame.request)), field(Tag.size, 65_538));
  refused.respond(Status.overloaded, BUDGET_FULL);
  // The repetitions are no retries, of which a call has only three.
  for (let left = 4; left > 0; left--) (await peer.accept(Kind.call)).respond(Status.overloaded, BUDGET_FULL);
  const waiting = await peer.accept(Kind.call);
  equal(fieldsOf(await waiting.read(Frame.request)), field(Tag.waitingSize, 65_538));
  await peer.settled();
  ensure(!waiting.hasUnread, "the client has sent the message without permission");
  waiting.write(Frame.continue);
  equal((await waiting.read(Frame.fragment)).left + (await waiting.read(Frame.message)).left, 65_538);
  waiting.respond(Status.ok, [7]);
  equal(await call, 7);
}

export async function a_waiting_call_has_not_run_until_its_message_is_sent() {
  const peer = await MemoryPeer.start(LIMITING);
  const permit = (stream) => (stream.write(Frame.continue), stream.read(Frame.message));
  for (const [act, kind, executed] of [
    [(_, controller) => controller.abort(), "cancelled", "no"],
    [({ stream }) => stream.reset(), "truncated", "no"],
    [(stream) => stream.respond(Status.overloaded, []), "overloaded", "no"],
    [(stream, controller) => permit(stream).then(() => controller.abort()), "cancelled", "maybe"],
  ]) {
    const controller = new AbortController();
    const failure = fails(peer.client.call(UNARY, null, { signal: controller.signal }), kind, executed);
    await refuse(peer);
    const waiting = await peer.accept(Kind.call);
    equal(fieldsOf(await waiting.read(Frame.request)), field(Tag.waitingSize, 1));
    await act(waiting, controller);
    await failure;
  }
}

export async function waiting_calls_leave_streams_for_others() {
  const peer = await MemoryPeer.start(LIMITING);
  const calls = range(WAITING_CALLS_MAX + 8).map(() => peer.client.call(UNARY, null).catch(() => {}));
  for (let left = calls.length; left > 0; left--) await refuse(peer);
  await peer.settled();
  equal(peer.backlog, WAITING_CALLS_MAX);
  (await peer.accept(Kind.call)).write(Frame.continue);
  await peer.settled();
  equal(peer.backlog, WAITING_CALLS_MAX);
}

/** Calls a method of the client's serving half, with `null` as its arguments. */
function callClient(peer, kind, { definition }, fields) {
  const stream = peer.open(kind);
  stream.write(Frame.request, [...uint(0, 8), ...uint(definition.id, 8), ...fields]);
  stream.write(Frame.message, [NIL]);
  return stream;
}

export async function unknown_optional_fields_of_a_request_are_ignored() {
  const [DEPTH, UNKNOWN] = [0x0e, 0x0f];
  const peer = await MemoryPeer.start(Feature.duplex, { services: [[route(UNARY, () => 7)]] });
  await peer.greet(Feature.duplex | Feature.credit);
  const fields = [DEPTH, ...uint(1, 2), 3, UNKNOWN, ...uint(2, 2), 1, 2];
  const stream = callClient(peer, Kind.call, UNARY, [1, ...uint(fields.length, 2), ...fields]);
  equal([...(await stream.read(Frame.response)).bytes], [...uint(0, 4), Status.ok, 0]);
  equal([...(await stream.read(Frame.message)).bytes], [7]);
}

export async function a_callback_does_not_wait_for_memory() {
  const failure = event();
  const callBack = () => (failure.resolve(fails(peer.client.call(UNARY, null), "overloaded", "no")), forever);
  const peer = await MemoryPeer.start(LIMITING | Feature.duplex, { services: [[route(UNARY, callBack)]] });
  await peer.greet(Feature.duplex | Feature.credit);
  callClient(peer, Kind.call, UNARY, [0]);
  await refuse(peer);
  await failure;
}

export async function a_callback_of_a_streaming_handler_does_not_wait_for_memory() {
  const failure = event();
  const callBack = () => (failure.resolve(fails(peer.client.call(UNARY, null), "overloaded", "no")), forever);
  const peer = await MemoryPeer.start(LIMITING | Feature.duplex, { services: [[route(DOWNLOAD, callBack)]] });
  await peer.greet(Feature.duplex | Feature.credit);
  callClient(peer, Kind.streaming, DOWNLOAD, [0]);
  await refuse(peer);
  await failure;
}

export async function responses_stop_at_the_limit_that_the_caller_sets() {
  const services = [[route(DOWNLOAD, () => range(5).map(() => sized(1000)))]];
  const peer = await MemoryPeer.start(Feature.duplex, { services });
  const [control, features] = await peer.greet(Feature.duplex | Feature.credit);
  equal(features, Feature.duplex | Feature.credit);
  const limited = callClient(peer, Kind.streaming, DOWNLOAD, field(Tag.credit, 100));
  const free = callClient(peer, Kind.streaming, DOWNLOAD, [0]);
  const [first, all] = await offsets(peer, limited, free);
  equal([first, free.stream.hasEnded], [100, true]);
  // The handler has ended, and the rest of its responses still needs credit.
  for (const limit of [all - 1, all]) {
    control.grant(limited, limit);
    equal(await offsets(peer, limited), [limit]);
  }
  ensure(limited.stream.hasEnded, "the stream has not ended");
}

export async function a_handler_that_reads_slowly_reports_its_progress() {
  const REPORT_INTERVAL = 1000;
  async function readSlowly(_, __, requests) {
    await sleep(1.1 * REPORT_INTERVAL);
    for await (const request of requests) equal(request, 1);
    return null;
  }
  const peer = await MemoryPeer.start(Feature.duplex, { services: [[route(UPLOAD, readSlowly)]] });
  const [control] = await peer.greet(Feature.duplex | Feature.credit);
  const upload = callClient(peer, Kind.streaming, UPLOAD, [0]);
  range(10).forEach(() => upload.write(Frame.message, [1]));
  upload.write(Frame.end);
  await upload.read(Frame.response);
  await peer.settled();
  equal([...(await control.read(Frame.credit)).bytes], [...uint(upload.stream.id, 8), ...uint(0, 9)]);
  ensure(!control.hasUnread, "the client has sent too many reports");
}
