// The flags for directors in hellos and responses, against peers in memory.

import { codec, Method } from "rpcnet";

import { Frame, Kind, MemoryPeer, uint } from "./memory-peer.js";
import { collect, equal, fails, utf8 } from "./support.js";

const Status = { ok: 0x00, overloaded: 0x11, permissionDenied: 0x19 };
const Flag = { ofWorker: 1 << 0, noWorker: 1 << 3 };
const FORWARDED_FIELD = 0x0a;
const MARKS_FORWARDED = 1 << 12;

const { opaque } = codec;
const definition = { name: "Test.it", id: 1n, args: opaque, response: opaque, error: opaque };
const UNARY = new Method(definition);
const resume = ({ from }) => ({ from: from + 1 });
const RESUMABLE = new Method({ ...definition, streamsResponses: true, idempotent: true, resume });

const fields = (flags) => [1, ...uint(4, 2), FORWARDED_FIELD, ...uint(1, 2), flags];

/** Returns the error of a call that the director refuses. It must have this kind. */
async function refusal(status, flags, kind) {
  const peer = await MemoryPeer.start(0);
  const failure = fails(peer.client.call(UNARY, null), kind, "no");
  const id = (await peer.lane.read(Frame.request)).take(4);
  peer.lane.write(Frame.response, [...id, status, ...fields(flags), ...utf8("web-1 is offline")]);
  return failure;
}

export async function the_hello_says_that_unmarked_calls_are_the_clients_own() {
  const peer = await MemoryPeer.start(0);
  equal(peer.clientFeatures & MARKS_FORWARDED, MARKS_FORWARDED);
}

export async function an_absent_worker_has_its_own_kind() {
  const { message } = await refusal(Status.overloaded, Flag.ofWorker | Flag.noWorker, "noWorker");
  equal(message.split(": ").at(-1), "the director has no worker for the call (web-1 is offline)");
}

export async function an_absent_worker_needs_both_the_status_and_the_flag() {
  await refusal(Status.overloaded, Flag.ofWorker, "overloaded");
  await refusal(Status.permissionDenied, Flag.ofWorker | Flag.noWorker, "permissionDenied");
}

export async function a_stream_resumes_after_an_absent_worker() {
  const peer = await MemoryPeer.start(0);
  const items = collect(peer.client.stream(RESUMABLE, { from: 0 }));
  const first = await peer.accept(Kind.streaming);
  first.write(Frame.started, [0]);
  first.write(Frame.message, [1]);
  first.write(Frame.response, [...uint(0, 4), Status.overloaded, ...fields(Flag.ofWorker | Flag.noWorker)]);
  first.write(Frame.message);
  const second = await peer.accept(Kind.streaming);
  second.write(Frame.started, [0]);
  second.write(Frame.message, [2]);
  second.respond(Status.ok, []);
  equal(await items, [1, 2]);
}
