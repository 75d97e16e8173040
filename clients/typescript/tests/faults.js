// Servers that misbehave or go away, as scripted-peer.js plays them.

import { codec, Method, route } from "rpcnet";

import { Behaviour, BehaviourClient } from "./generated/languages.js";
import { collect, ensure, equal, event, fails, open, reaches } from "./support.js";

const connect = ({ peer }, script, options) => open(`${peer.url}/${script}/${Math.random()}`, options);
const data = Uint8Array.of(7);
const echo = (connection) => new BehaviourClient(connection).echo({ data });
const numbers = (connection) => new BehaviourClient(connection).numbers({ to: 3n, batch: 1n, from: 0n });
const named = (name) => (error) => Promise.reject(new Error(`${name}: ${error.message}`));

async function closeTheConnection(settings, scripts, options) {
  for (const script of scripts) {
    const connection = await connect(settings, script, options);
    const lost = reaches(connection, "connecting");
    await Promise.all([fails(echo(connection), "protocol", "maybe").catch(named(script)), lost]);
  }
}

export const violations_close_the_connection = (settings) => closeTheConnection(settings, settings.peer.violations);

export const violations_of_a_calling_server_close_the_connection = (settings) =>
  closeTheConnection(settings, settings.peer.callerViolations, { services: [] });

export async function data_beyond_the_window_closes_the_connection(settings) {
  const connection = await connect(settings, "beyond_window");
  const error = new Promise((resolve) => connection.watch((_, error) => resolve(error)));
  numbers(connection);
  ensure((await error).message.includes("flow control"), (await error).message);
}

export async function invalid_messages_fail_only_their_call(settings) {
  const method = new Method({ ...Behaviour.echo.definition, response: codec.opaque });
  for (const script of settings.peer.messages) {
    const connection = await connect(settings, script);
    await fails(connection.call(method, { data }), "serialization", "yes").catch(named(script));
    equal(connection.state, "connected");
  }
}

export async function a_caller_that_finishes_after_its_requests_does_not_cancel(settings) {
  const method = new Method({ ...Behaviour.items.definition, id: 0n, args: codec.opaque });
  const wasAborted = event();
  function* items(_, { signal }) {
    yield 1;
    wasAborted.resolve(signal.aborted);
  }
  const connection = await connect(settings, "finished_caller", { services: [[route(method, items)]] });
  const trigger = fails(echo(connection), "connection");
  equal(await wasAborted, false);
  await Promise.all([trigger, connection.close(0)]);
}

export async function requests_do_not_look_complete_after_a_failed_read(settings) {
  const method = new Method({ ...Behaviour.ignore.definition, id: 0n, requests: codec.u8 });
  const results = event();
  async function read(_, __, requests) {
    const iterator = requests[Symbol.asyncIterator]();
    results.resolve(await Promise.allSettled([iterator.next(), iterator.next(), iterator.next()]));
  }
  const connection = await connect(settings, "bad_request", { services: [[route(method, read)]] });
  const trigger = fails(echo(connection), "connection");
  const outcomes = (await results).map(({ value, reason }) => reason?.kind ?? value.value);
  equal(outcomes, [1, "serialization", "serialization"]);
  await Promise.all([trigger, connection.close(0)]);
}

export async function optional_frames_and_fields_are_ignored(settings) {
  equal(await echo(await connect(settings, "optional_frames")), data);
}

export async function connecting_fails_with_a_reason_and_without_the_path(settings) {
  await fails(connect(settings, "not_rpcnet"), "protocol", "no");
  await fails(connect(settings, "newer"), "protocol", "no");
  await fails(connect(settings, "silent", { connectTimeout: 100 }), "connection", "no");
  await fails(connect(settings, "down", { connectTimeout: 200, waitForReady: true }), "connection", "no");
  const { message } = await fails(connect(settings, "down"), "connection", "no");
  ensure(message.includes(settings.peer.url.slice(5)) && !message.includes("/down"), message);
}

export async function calls_that_never_ran_move_to_a_new_connection(settings) {
  for (const script of ["ended_lane", "drained", "refused"]) {
    const connection = await connect(settings, script);
    // The server permits one call at a time, so the second one waits for a permit.
    equal(await Promise.all([echo(connection), echo(connection)]).catch(named(script)), [data, data]);
  }
  await fails(echo(await connect(settings, "overloaded")), "overloaded", "no");
}

export async function a_response_before_a_close_is_delivered(settings) {
  equal(await echo(await connect(settings, "response_then_close")), data);
}

export async function a_resumable_stream_leaves_a_draining_connection(settings) {
  const items = numbers(await connect(settings, "moving"));
  const received = await collect(items);
  // An item that was not delivered before the move is requested again.
  equal([received, items.resumptions], [received.map((_, index) => BigInt(index)), 2]);
  ensure(received.length > 0, "the last connection's item is missing");
}

export async function a_resumable_stream_makes_room_for_the_successor_of_its_server(settings) {
  const items = numbers(await connect(settings, "restarting"));
  equal([await collect(items), items.resumptions], [[0n, 1n], 1]);
}

export async function a_resumable_stream_outlasts_many_losses_without_an_item(settings) {
  const items = numbers(await connect(settings, "no_progress"));
  equal([await collect(items), items.resumptions], [[0n], 5]);
}

export async function a_resumable_stream_ends_only_with_a_permanent_error(settings) {
  let calls = 0;
  const metadata = () => ({ token: `${++calls}` });
  const items = numbers(await connect(settings, "bad_resumptions", { timeout: 3000, metadata }));
  await fails(collect(items), "permissionDenied", "yes");
  equal([calls, items.resumptions], [4, 0]);
}

export async function an_idempotent_call_also_stays_on_its_silent_connection(settings) {
  const method = new Method({ ...Behaviour.echo.definition, idempotent: true });
  equal(await (await connect(settings, "late")).call(method, { data }), data);
}

export async function a_stopped_server_counts_as_a_lost_connection(settings) {
  const method = new Method({ ...Behaviour.echo.definition, idempotent: true });
  await fails(echo(await connect(settings, "stopped")), "connection", "maybe");
  equal(await (await connect(settings, "stopped")).call(method, { data }), data);
}

export async function a_stream_that_a_drain_has_cut_fails_unless_it_can_resume(settings) {
  const method = new Method({ ...Behaviour.numbers.definition, resume: undefined });
  const items = (await connect(settings, "cut_stream")).stream(method, { to: 3n, batch: 1n, from: 0n });
  await fails(collect(items), "connection");
}

export async function a_director_keeps_its_connection_when_it_loses_a_worker(settings) {
  const method = new Method({ ...Behaviour.echo.definition, idempotent: true });
  const client = await connect(settings, "lost_worker");
  await fails(echo(client), "connection", "maybe");
  equal(await echo(client), data);
  equal(await (await connect(settings, "lost_worker")).call(method, { data }), data);
}

export async function a_director_tells_whether_its_worker_has_run_the_call(settings) {
  const client = await connect(settings, "slow_worker");
  await fails(echo(client), "deadlineExceeded", "yes");
  await fails(echo(client), "deadlineExceeded", "maybe");
}

export async function a_close_code_of_the_server_counts_as_a_lost_connection(settings) {
  const { message } = await fails(echo(await connect(settings, "violation_reported")), "connection", "maybe");
  ensure(message.includes("violation"), message);
}
