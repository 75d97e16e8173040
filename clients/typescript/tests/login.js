// Refused logins, `reconnect`, and the owners of calls, against login-peer.js. Only for Node.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { codec, createClient, Method, route } from "rpcnet";

import { CALLER_LANE, DOWN, entry, GUEST, LoginServer, NO_ANSWER, NO_LOGIN, REFUSED, Status } from "./login-peer.js";
import { CONTROL, GO_AWAY, request } from "./scripted-peer.js";
import { closeLater, equal, event, fails, reaches } from "./support.js";

const { string } = codec;
const method = (more) =>
  new Method({ name: "Test.call", id: 1n, args: string, response: string, error: string, ...more });
const PLAIN = method();
const IDEMPOTENT = method({ idempotent: true });
const UPLOAD = method({ requests: string });
const FEED = method({ streamsResponses: true });
const RESUMABLE = method({ streamsResponses: true, resume: (args) => args });

const CLOSE = [0x1d, 0, 0];

const me = (client, options) => client.call(PLAIN, "protected", options);
const item = async (stream) => (await stream.next()).value;
const nextReport = (client) => new Promise((resolve) => client.watch((state, error) => resolve([state, error?.kind])));
const carries = (server, name, value) =>
  server.requests.map(({ record }) => record.includes(Buffer.from(entry(name, value))));

/** Returns a server, and a client that has made its first attempt with this cookie. */
async function start(cookie, options) {
  const server = closeLater(new LoginServer(cookie));
  await server.listening;
  const client = closeLater(createClient(server.url, options));
  client.connect();
  return { server, client, report: await nextReport(client) };
}

async function startOutage(server, client) {
  server.disconnect(DOWN);
  await reaches(client, "connecting");
}

export async function a_refused_connection_is_reported_and_serves_public_methods() {
  const { server, client, report } = await start(REFUSED);
  equal(report, ["connected", "unauthenticated"]);
  equal([client.state, client.status, client.user], ["connected", "unauthenticated", undefined]);
  equal(await client.call(PLAIN, "public"), REFUSED);
  equal(server.peers.length, 1);
}

export async function a_call_without_a_login_costs_one_attempt() {
  const { server, client } = await start(REFUSED);
  for (const attempts of [2, 3]) {
    await fails(me(client), "unauthenticated", "no");
    equal([server.peers.length, client.status], [attempts, "unauthenticated"]);
  }
}

export async function the_first_calls_after_a_login_share_one_new_connection() {
  const { server, client } = await start(REFUSED);
  server.cookie = "ada";
  equal(await Promise.all([me(client), me(client), me(client)]), ["ada", "ada", "ada"]);
  equal([server.peers.length, client.status, client.user], [2, "connected", "ada"]);
}

export async function a_call_that_has_read_a_request_is_not_sent_again() {
  const { server, client } = await start(REFUSED);
  server.cookie = "ada";
  await fails(client.call(UPLOAD, "stream", {}, ["a"]), "unauthenticated", "no");
  equal(await me(client), "ada");
  equal(server.callers, [REFUSED, "ada"]);
}

/** Makes a call after the end of a session. An interceptor then logs in as `user`. */
async function refreshAs(first, user) {
  const refresh = (_, next) =>
    next().catch(() => {
      server.cookie = user;
      return next();
    });
  const { server, client } = await start(first, { interceptors: [refresh] });
  server.disconnect(REFUSED);
  await reaches(client, "connecting");
  return me(client);
}

export async function an_interceptor_renews_only_the_owners_login() {
  equal(await refreshAs(REFUSED, "ada"), "ada");
  equal(await refreshAs("ada", "ada"), "ada");
  await fails(refreshAs("ada", "bob"), "unauthenticated", "no");
}

export async function calls_after_reconnect_belong_to_the_new_user() {
  const { server, client } = await start(GUEST);
  for (const user of ["ada", "bob"]) {
    server.cookie = user;
    equal(await Promise.all([client.reconnect().then(() => client.user), me(client)]), [user, user]);
  }
}

export async function reconnect_discards_attempts_and_disowns_waiting_calls() {
  const { server, client } = await start(GUEST, { connectTimeout: 60_000 });
  server.disconnect(NO_ANSWER);
  await once(server, "peer");
  const failed = fails(me(client), "unauthenticated", "no");
  const discarded = once(server.peers[1].socket, "close");
  const first = client.reconnect();
  await discarded;
  server.cookie = "bob";
  await Promise.all([first, client.reconnect(), failed]);
  equal([client.user, server.callers], ["bob", []]);
}

export async function reconnect_resolves_after_a_failure_and_after_close() {
  const { server, client } = await start("ada");
  server.cookie = DOWN;
  await client.reconnect();
  equal([client.status, client.user], ["connecting", undefined]);
  await Promise.all([client.reconnect(), client.close()]);
  await client.reconnect();
  equal(client.status, "closed");
}

export async function reconnect_keeps_node_running_only_until_its_result() {
  const { server } = await start("ada");
  const script = `import { createClient } from "rpcnet"; const client = createClient("${server.url()}");
    await client.reconnect(); console.log(client.user);`;
  const { stdout } = await promisify(execFile)("node", ["--input-type=module", "--eval", script], { timeout: 20_000 });
  equal(stdout, "ada\n");
}

export async function reconnect_completes_the_calls_of_the_same_user() {
  const { server, client } = await start("ada");
  const held = client.call(PLAIN, "held");
  await once(server, "request");
  await client.reconnect();
  server.peers[0].respond(Status.ok);
  equal(await held, "ada");
}

export async function a_new_user_closes_the_previous_users_connection() {
  const { server, client } = await start("ada");
  const stream = client.stream(FEED, "stream", { timeout: 5000 });
  equal(await item(stream), "ada");
  server.cookie = "bob";
  await client.reconnect();
  await fails(stream.next(), "unauthenticated");
}

/** Returns the server's end of a connection of `ada`, which has pushed once, and the client's user at each push. */
async function startPushes(onLaterPush) {
  const users = [];
  const push = route(method({ id: 0n, args: codec.opaque }), () => {
    if (users.push(client.user) > 1) onLaterPush?.();
    return "";
  });
  const { server, client } = await start("ada", { services: [[push]] });
  const [peer] = server.peers;
  await peer.startCalling();
  peer.stream(CALLER_LANE, request(0));
  while (users.length === 0) await once(peer.socket, "message");
  return { server, client, peer, users };
}

export async function a_draining_connection_gets_no_push_after_reconnect() {
  const { server, client, peer, users } = await startPushes();
  server.cookie = NO_ANSWER;
  peer.stream(CONTROL, GO_AWAY);
  await once(server, "peer");
  client.reconnect();
  peer.stream(CALLER_LANE, request(1));
  await once(peer.socket, "message");
  equal(users, ["ada"]);
}

export async function the_pushes_left_in_an_ended_connection_do_not_run_after_reconnect() {
  const reconnected = event();
  const { server, client, peer, users } = await startPushes(() => reconnected.resolve(client.reconnect()));
  server.cookie = "bob";
  peer.stream(CALLER_LANE, [...request(1), ...request(2)], false, CLOSE);
  await reconnected;
  equal([client.user, users], ["bob", ["ada", "ada"]]);
}

export async function a_waiting_call_keeps_its_owner() {
  for (const [before, after] of [
    ["ada", "bob"],
    ["ada", GUEST],
    [REFUSED, "bob"],
  ]) {
    const { server, client } = await start(before);
    await startOutage(server, client);
    const failed = fails(me(client), "unauthenticated", "no");
    await nextReport(client);
    server.cookie = after;
    await failed;
    equal(server.callers, []);
  }
}

export async function a_retry_keeps_its_owner() {
  const { server, client } = await start("ada");
  const held = client.call(IDEMPOTENT, "held", { timeout: 5000 });
  await once(server, "request");
  server.disconnect("bob");
  await fails(held, "unauthenticated", "maybe");
  equal(server.callers, ["ada"]);
}

export async function a_race_keeps_its_owner() {
  const { server, client } = await start(GUEST, { silenceTimeout: 200 });
  server.peers[0].isSilent = true;
  server.cookie = "bob";
  const held = client.call(IDEMPOTENT, "held");
  await new Promise((resolve) => client.watch(() => client.user && resolve()));
  equal(await item(client.stream(FEED, "stream")), "bob");
  server.peers[0].respond(Status.ok);
  equal(await held, GUEST);
  equal(server.requests.filter(({ record }) => record.includes("held")).length, 1);
}

export async function a_stream_resumes_only_as_its_owner() {
  for (const next of ["bob", GUEST, REFUSED]) {
    const { server, client } = await start("ada");
    const stream = client.stream(RESUMABLE, "stream");
    equal(await item(stream), "ada");
    server.disconnect("ada");
    equal(await item(stream), "ada");
    server.disconnect(next);
    await reaches(client, "connecting");
    await reaches(client, "connected");
    await fails(stream.next(), "unauthenticated");
    equal(server.callers, ["ada", "ada"]);
  }
}

export async function a_stream_whose_token_has_ended_resumes_with_its_first_owner_and_latest_ticket() {
  let tokens = 0;
  const { server, client } = await start(GUEST, { metadata: () => ({ authorization: String(++tokens) }) });
  server.owner = "ada";
  const stream = client.stream(RESUMABLE, "stream");
  await item(stream);
  server.owner = "bob";
  for (const resumptions of [1, 2]) {
    server.peers[0].endStream(Status.loginEnded);
    await item(stream);
    equal(stream.resumptions, resumptions);
  }
  equal(carries(server, "rpcnet-owner", "ada"), [false, true, true]);
  equal(carries(server, "rpcnet-ticket", "slot of ada"), [false, true, false]);
  equal(carries(server, "rpcnet-ticket", "slot of bob"), [false, false, true]);
  equal(carries(server, "authorization", "3"), [false, false, true]);
}

export async function a_call_whose_login_has_ended_is_not_repeated() {
  const { server, client } = await start(REFUSED);
  const held = client.call(IDEMPOTENT, "held");
  await once(server, "request");
  server.peers[0].respond(Status.loginEnded);
  await fails(held, "unauthenticated", "yes");
  equal(server.peers.length, 1);
}

export async function a_waiting_call_keeps_its_token_only_if_the_server_has_a_login() {
  for (const [cookie, sent] of [
    [GUEST, "ada"],
    [NO_LOGIN, "bob"],
  ]) {
    let token = "ada";
    const { server, client } = await start(cookie, { metadata: async () => ({ authorization: token }) });
    await startOutage(server, client);
    const waiting = me(client);
    token = "bob";
    server.cookie = cookie;
    await waiting;
    equal(carries(server, "authorization", sent), [true]);
  }
}

export async function a_call_that_waits_for_its_metadata_keeps_its_owner() {
  const { server, client } = await start("ada");
  const metadata = event();
  const waiting = me(client, { metadata });
  server.cookie = "bob";
  await client.reconnect();
  metadata.resolve({});
  await fails(waiting, "unauthenticated", "no");
}

export async function a_reconnection_logs_in_once_although_the_hook_is_slow() {
  const { server, client } = await start("ada", { reconnectBackoff: [1, 10] });
  const isLoggingIn = event();
  const mayEnd = event();
  server.hook = () => {
    isLoggingIn.resolve();
    return mayEnd;
  };
  client.reconnect();
  await isLoggingIn;
  // This lets attempts arrive that have started before the answer.
  await sleep(300);
  const peers = server.peers.length;
  await sleep(700);
  equal(server.peers.length, peers);
  mayEnd.resolve();
  equal(await me(client), "ada");
}
