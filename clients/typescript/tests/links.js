// Real servers behind a link that stalls, fails or is slow, as relay.js plays it.

import { createClient } from "rpcnet";

import { ConformanceClient } from "./generated/conformance.js";
import { BehaviourClient, serveCallback } from "./generated/languages.js";
import { closeLater, collect, ensure, equal, fails, open, pattern, platform, reaches } from "./support.js";

const data = pattern(64);

/** Starts a relay in front of a server. Returns its URL, and a function that calls its methods. */
async function relayTo(serverUrl, { relays }) {
  const name = Math.random();
  const control = async (method, argument = "") => (await fetch(`${relays}/${name}/${method}/${argument}`)).json();
  const { protocol, port } = new URL(serverUrl);
  return { control, url: `${protocol}//127.0.0.1:${await control("listen", port)}` };
}

async function connect(settings, options) {
  const { control, url } = await relayTo(settings.languages.ws, settings);
  const connection = await open(url, options);
  return { control, connection, calls: new BehaviourClient(connection) };
}

/** Returns a subscription whose first item was read, and whose call has no more. */
async function subscribe(calls, options) {
  const items = calls.numbers({ to: 2n, batch: 1n, from: 0n }, options);
  equal((await items.next()).value, 0n);
  return items;
}

export async function a_silent_connection_that_answers_is_used_again(settings) {
  const { control, connection, calls } = await connect(settings);
  await control("stallAll");
  const running = calls.echo({ data });
  await reaches(connection, "connecting");
  const waiting = calls.echo({ data });
  await control("restore");
  equal(await Promise.all([running, waiting]), [data, data]);
  equal([connection.state, await control("survivor")], ["connected", 0]);
}

export async function a_replaced_connection_completes_its_calls_and_serves_no_more(settings) {
  const served = [];
  function shout({ text }) {
    served.push(text);
    return text;
  }
  const { control, connection, calls } = await connect(settings, { services: [serveCallback({ shout })] });
  await calls.callBack({ text: "before" });
  await control("stallOpen");
  const running = calls.echo({ data });
  const refused = fails(calls.callBack({ text: "old" }), "application");
  await reaches(connection, "connecting");
  await calls.callBack({ text: "new" });
  await control("restore");
  equal(await running, data);
  await refused;
  ensure((await control("survivor")) > 0, "the replaced connection is still open");
  equal(served, ["before", "new"]);
}

export async function the_first_call_after_an_outage_succeeds(settings) {
  for (const status of [404, 502, 503]) {
    const { control, connection, calls } = await connect(settings, { connectTimeout: 2000 });
    await control("refuse", status);
    await reaches(connection, "connecting");
    await fails(calls.echo({ data }), "connection", "no");
    equal(connection.state, "unreachable");
    await fails(calls.echo({ data }), "connection", "no");
    await control("restore");
    equal(await calls.echo({ data }), data);
  }
}

export async function calls_wait_for_ready_on_request(settings) {
  const { control, connection, calls } = await connect(settings, { connectTimeout: 2000, waitForReady: true });
  await control("refuse", 503);
  await reaches(connection, "connecting");
  const waiting = calls.echo({ data });
  await reaches(connection, "unreachable");
  await control("restore");
  equal(await waiting, data);
}

export async function a_resumable_stream_outlasts_an_outage(settings) {
  const { control, connection, calls } = await connect(settings, { connectTimeout: 2000 });
  const rest = collect(await subscribe(calls));
  await control("refuse", 502);
  await reaches(connection, "unreachable");
  await fails(calls.echo({ data }), "connection", "no");
  await control("restore");
  equal(await rest, [1n]);
}

export async function a_stream_without_a_server_ends_when_the_caller_says_so(settings) {
  const { control, connection, calls } = await connect(settings, { connectTimeout: 2000 });
  const controller = new AbortController();
  const [late, aborted, returned, closed] = await Promise.all([
    subscribe(calls, { timeout: 4000 }),
    subscribe(calls, { signal: controller.signal }),
    subscribe(calls),
    subscribe(calls),
  ]);
  const ends = [
    fails(aborted.next(), "cancelled", "yes"),
    returned.next().then(({ done }) => equal(done, true)),
    fails(closed.next(), "connection", "yes"),
  ];
  await control("refuse", 503);
  await fails(late.next(), "deadlineExceeded", "yes");
  controller.abort();
  await returned.return();
  await Promise.all([...ends, connection.close()]);
}

export async function an_upload_that_progresses_outlasts_the_timeout(settings) {
  const { control, url } = await relayTo(`wss://${settings.conformance}`, settings);
  const calls = new ConformanceClient(await open(url, { timeout: 4000 }));
  await control("throttle", 40_000);
  const ones = Array(50_000).fill(1n); // Five bytes each, so they take more than 6 s.
  equal(await calls.sum({ start: 0n }, ones), 50_000n);
}

export async function on_demand_a_client_outlasts_an_outage_at_its_start(settings) {
  const { control, url } = await relayTo(settings.languages.ws, settings);
  let lookups = 0;
  async function lookUp() {
    lookups++;
    if (lookups === 1) throw new Error("no ticket");
    return url.replace("ws:", "http:");
  }
  const connection = closeLater(createClient(lookUp));
  await control("refuse", 503);
  equal([connection.state, lookups], ["connecting", 0]);
  const echo = new BehaviourClient(connection).echo({ data });
  await new Promise((resolve) => connection.watch(() => lookups > 2 && resolve()));
  await control("restore");
  equal(await echo, data);
}

export async function on_demand_a_path_needs_a_page({ languages }) {
  const connection = closeLater(createClient(languages.ws.replace("ws:", "")));
  if (platform.isNode) return fails(new BehaviourClient(connection).echo({ data }), "configuration", "no");
  connection.connect();
  await reaches(connection, "connected");
}
