// Retries, resumption, backpressure and callbacks, with the service `Behaviour` of testing/languages.

import { connect } from "rpcnet";

import { Behaviour, BehaviourClient, Callback, serveCallback } from "./generated/languages.js";
import { collect, ensure, equal, event, fails, forever, open, pattern, platform, range, reaches } from "./support.js";

const client = async (url, options) => new BehaviourClient(await open(url, options));
const newKey = () => String(Math.random());
const data = pattern(64);

export async function application_errors_have_a_value_and_a_class({ languages }) {
  const error = await fails((await client(languages.ws)).missing({ id: 7n }), "application", "yes");
  equal([error.value, error.errorClass], [{ tag: "Missing", value: { id: 7n } }, "notFound"]);
  equal([Behaviour.missing.isError(error), Behaviour.echo.isError(error)], [true, false]);
}

export async function timeouts_come_from_the_call_the_method_or_the_client({ languages }) {
  const [patient, impatient] = [await client(languages.ws), await client(languages.ws, { timeout: 100 })];
  await fails(patient.slow(), "deadlineExceeded");
  await fails(patient.echo({ data }, { timeout: 0 }), "deadlineExceeded", "no");
  await fails(patient.echo({ data }, { timeout: NaN }), "configuration", "no");
  equal(await patient.echo({ data }, { timeout: Infinity }), data);
  await fails(impatient.ignore({}, [data]), "deadlineExceeded", "maybe");
}

export async function the_default_timeout_does_not_limit_a_started_stream({ languages }) {
  const calls = await client(languages.ws, { timeout: 1000 });
  const items = calls.items({ count: 3, fails: false });
  await items.started;
  await fails(calls.ignore({}, []), "deadlineExceeded");
  equal(await collect(items), [0, 1, 2]);
}

export async function invalid_options_send_nothing({ languages }) {
  const [calls, key] = [await client(languages.ws), newKey()];
  await fails(calls.lose({ key, losses: 0 }, { signal: AbortSignal.abort() }), "cancelled", "no");
  await fails(calls.flood({ key }, { signal: AbortSignal.abort() }).next(), "cancelled", "no");
  for (const metadata of [{ "no spaces": "a" }, { number: 1 }, { large: "a".repeat(9000) }]) {
    await fails(calls.lose({ key, losses: 0 }, { metadata }), "configuration", "no");
  }
  equal(await calls.counter({ key }), 0);
  for (const options of [{ timeout: 0 }, { reconnectBackoff: [1] }, { idleTimeout: "1" }]) {
    await fails(connect(languages.ws, options), "configuration", "no");
  }
  await fails(connect(languages.tcp), "configuration", "no");
}

export async function node_checks_the_certificate_and_browsers_need_no_option({ languages }) {
  if (platform.isNode) await fails(connect(languages.wss), "tls", "no");
  equal(await (await client(languages.wss, { ca: platform.ca })).echo({ data }), data);
}

export async function a_call_that_may_have_run_is_not_repeated({ languages }) {
  const [calls, key] = [await client(languages.fragile_ws), newKey()];
  await fails(calls.lose({ key, losses: 1 }), "connection", "maybe");
  equal(await calls.counter({ key }), 1);
}

export async function an_idempotent_call_is_repeated_twice_with_fresh_metadata({ languages }) {
  let attempts = 0;
  const [calls, key] = [await client(languages.fragile_ws, { metadata: () => ({ n: `${++attempts}` }) }), newKey()];
  equal([await calls.loseIdempotent({ key: newKey(), losses: 2 }), attempts], [3, 3]);
  const { message } = await fails(calls.loseIdempotent({ key, losses: 3 }), "connection", "maybe");
  ensure(message.includes("keeps losing its server"), message);
  equal(await calls.counter({ key }), 3);
}

export async function the_state_follows_the_connection({ languages }) {
  const [connection, states] = [await open(languages.fragile_ws), []];
  const again = event();
  connection.watch((state) => states.push(state) === 2 && again.resolve());
  await (await client(languages.ws)).cut();
  await again;
  await connection.close();
  equal(states, ["connecting", "connected", "closed"]);
  await fails(new BehaviourClient(connection).echo({ data }), "connection", "no");
}

export async function a_silent_server_is_replaced_and_an_idle_one_is_kept({ languages }) {
  const [idle, frozen] = [
    await open(languages.ws, { idleTimeout: 1000 }),
    await open(languages.fragile_ws, { idleTimeout: 1500 }),
  ];
  const changes = [];
  idle.watch((state) => changes.push(state));
  const calls = new BehaviourClient(frozen);
  await new BehaviourClient(idle).freeze();
  const error = await fails(calls.echo({ data }), "connection", "maybe");
  ensure(error.message.includes("no answer to pings"), error.message);
  equal([await calls.echo({ data }), changes], [data, []]);
}

export async function calls_leave_a_silent_server_if_that_is_safe({ languages }) {
  const connection = await open(languages.fragile_ws, { silenceTimeout: 500, idleTimeout: 600_000 });
  const calls = new BehaviourClient(connection);
  const items = calls.numbers({ to: 4n, batch: 2n, from: 0n });
  equal([(await items.next()).value, (await items.next()).value], [0n, 1n]);
  await (await client(languages.ws)).freeze();
  const unsafe = fails(calls.echo({ data }, { timeout: 600_000 }), "connection", "maybe");
  const unstarted = calls.numbers({ to: 1n, batch: 1n, from: 0n });
  const safe = [calls.loseIdempotent({ key: newKey(), losses: 0 }), collect(items), collect(unstarted)];
  equal(await Promise.all(safe), [1, [2n, 3n], [0n]]);
  equal(await calls.echo({ data }), data);
  await connection.close(0);
  ensure((await unsafe).message.includes("the client was closed"), (await unsafe).message);
}

export async function a_failed_stream_fails_for_each_reader_and_a_closed_one_ends({ languages }) {
  const calls = await client(languages.ws);
  const [failed, closed] = [calls.items({ count: 3, fails: true }), calls.flood({ key: newKey() })];
  await Promise.all([fails(collect(failed), "application"), fails(collect(failed), "application")]);
  await fails(failed.next(), "application");
  await closed.next();
  await closed.return();
  equal((await closed.next()).done, true);
}

export async function streams_resume_after_the_last_delivered_item({ languages }) {
  const [calls, control] = [await client(languages.fragile_ws), await client(languages.ws)];
  for (const [method, position] of [
    ["numbers", (item) => item],
    ["events", (item) => item.eventId],
  ]) {
    const [items, received] = [calls[method]({ to: 15n, batch: 3n, from: 0n }), []];
    for await (const item of items)
      if (received.push(position(item)) % 3 === 0 && received.length < 15) await control.cut();
    equal([received, items.resumptions], [range(15).map(BigInt), 4]);
  }
}

export async function a_lost_stream_is_never_complete({ languages }) {
  const items = (await client(languages.fragile_ws)).flood({ key: newKey() });
  await items.next();
  await (await client(languages.ws)).cut();
  await fails(collect(items), "connection", "yes");
}

export async function closing_a_stream_ends_a_pending_read_and_aborting_fails_it({ languages }) {
  const items = (await client(languages.ws)).numbers({ to: 5n, batch: 1n, from: 0n });
  await items.next();
  const [pending, controller] = [items.next(), new AbortController()];
  const other = (await client(languages.ws)).items({ count: 9, fails: false }, { signal: controller.signal });
  await other.next();
  await items.return();
  equal((await pending).done, true);
  controller.abort();
  await fails(other.next(), "cancelled", "yes");
}

/** Returns the value of `count` once it has stayed the same for many round trips. */
async function settled(calls, count) {
  for (let last, same = 0; ; await calls.echo({ data })) {
    const current = await count();
    [same, last] = [current === last && current > 0 ? same + 1 : 0, current];
    if (same === 50) return current;
  }
}

export async function an_unread_stream_suspends_its_handler_but_no_other_call({ languages }) {
  const [calls, key] = [await client(languages.ws), newKey()];
  const items = calls.flood({ key });
  const produced = await settled(calls, () => calls.counter({ key }));
  ensure(produced < 200, `the handler has produced ${produced} items of 16 KiB`);
  for (let read = 0; read < 500; read++) equal((await items.next()).value.length, 16 << 10);
}

export async function a_handler_that_does_not_read_suspends_the_source({ languages }) {
  const [calls, controller, released] = [await client(languages.ws), new AbortController(), event()];
  let produced = 0;
  function* chunks() {
    try {
      for (const chunk = pattern(16 << 10); ; produced++) yield chunk;
    } finally {
      released.resolve();
    }
  }
  const call = calls.ignore({}, chunks(), { signal: controller.signal });
  ensure((await settled(calls, () => produced)) < 1000, `the source has produced ${produced} items of 16 KiB`);
  controller.abort();
  await Promise.all([fails(call, "cancelled", "maybe"), released]);
}

export async function a_failing_source_cancels_the_call({ languages }) {
  const [calls, cause] = [await client(languages.ws), new Error("the disk failed")];
  function* chunks() {
    yield data;
    throw cause;
  }
  ensure((await fails(calls.ignore({}, chunks()), "cancelled", "maybe")).cause === cause, "the cause is lost");
  await fails(calls.ignore({}, ["text"]), "serialization", "maybe");
}

export async function calls_beyond_the_limits_of_the_server_wait({ languages }) {
  const calls = await client(languages.ws);
  const echoes = await Promise.all(range(6000).map((id) => calls.echo({ data: Uint8Array.of(id) })));
  ensure(
    echoes.every((echo, id) => echo[0] === id % 256),
    "the responses are mixed up",
  );
  const streams = await Promise.all(range(1400).map(() => collect(calls.items({ count: 2, fails: false }))));
  equal(
    streams,
    range(1400).map(() => [0, 1]),
  );
}

export async function handlers_fail_with_their_own_error_or_an_internal_one({ languages }) {
  const reported = [];
  function shout({ text }) {
    if (text === "own") throw Callback.shout.error("too quiet");
    if (text === "foreign") throw Behaviour.echo.error("secret");
    if (text === "bug") throw new Error("secret");
    return text === "type" ? 1 : text.toUpperCase();
  }
  const onHandlerError = (_, method) => reported.push(method);
  const calls = await client(languages.ws, { services: [serveCallback({ shout })], onHandlerError });
  const reason = async (text) => (await fails(calls.callBack({ text }), "application")).value.value;
  ensure((await reason("own")).includes("too quiet"), "the application error is lost");
  for (const text of ["foreign", "bug", "type"]) {
    const told = await reason(text);
    ensure(told.includes("the handler failed") && !told.includes("secret"), told);
  }
  equal([await calls.callBack({ text: "hi" }), reported], ["HI", Array(3).fill("Callback.shout")]);
}

export async function a_lost_connection_aborts_handlers_and_the_next_one_serves({ languages }) {
  const [entered, aborted] = [event(), event()];
  function shout({ text }, { signal }) {
    if (text !== "wait") return text.toUpperCase();
    signal.addEventListener("abort", aborted.resolve);
    entered.resolve();
    return forever;
  }
  const calls = await client(languages.fragile_ws, { services: [serveCallback({ shout })] });
  const call = fails(calls.callBack({ text: "wait" }), "connection", "maybe");
  await entered;
  await (await client(languages.ws)).cut();
  await Promise.all([call, aborted]);
  equal(await calls.callBack({ text: "again" }), "AGAIN");
}

export async function closing_completes_the_calls_of_both_directions({ languages }) {
  const [entered, released] = [event(), event()];
  async function shout({ text }) {
    entered.resolve();
    await released;
    return `${text} ${(await calls.echo({ data })).length}`;
  }
  const connection = await open(languages.ws, { services: [serveCallback({ shout })] });
  const calls = new BehaviourClient(connection);
  const call = calls.callBack({ text: "bytes:" });
  await entered;
  const closed = connection.close(60_000);
  released.resolve();
  equal(await call, "bytes: 64");
  await closed;
}

export async function closing_completes_calls_that_have_just_begun({ languages }) {
  const connection = await open(languages.ws);
  const calls = new BehaviourClient(connection);
  const large = pattern(1 << 20);
  const results = [calls.echo({ data }), calls.echo({ data: large }), collect(calls.items({ count: 2, fails: false }))];
  const closed = connection.close(60_000);
  equal(await Promise.all(results), [data, large, [0, 1]]);
  await closed;
}

export async function a_short_silence_timeout_fails_no_call({ languages }) {
  const connection = await open(languages.fragile_ws, { silenceTimeout: 100 });
  const calls = new BehaviourClient(connection);
  await (await client(languages.ws)).freeze();
  await fails(calls.echo({ data }, { timeout: 2000 }), "deadlineExceeded", "maybe");
  equal(await calls.echo({ data }), data);
}

export async function closing_cuts_the_calls_that_outlast_its_timeout({ languages }) {
  const connection = await open(languages.ws);
  const items = new BehaviourClient(connection).numbers({ to: 5n, batch: 0n, from: 0n });
  await items.started;
  await Promise.all([fails(items.next(), "connection", "yes"), connection.close(50), reaches(connection, "closed")]);
}
