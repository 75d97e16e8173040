// A server that is back is used at once. A function for the URL plays a host that does not answer.

import { createClient } from "rpcnet";

import { ConformanceClient } from "./generated/conformance.js";
import { closeLater, ensure, event, forever, platform, reaches } from "./support.js";

const OUTAGE = 3000;

/** Starts a relay to the conformance server. Each attempt of the client waits for the URL from `host.answer`. */
async function hostFor({ conformance, relays }, options) {
  const name = Math.random();
  const control = async (method, argument = "") => (await fetch(`${relays}/${name}/${method}/${argument}`)).json();
  const ca = await platform.certificateOf?.(`wss://${conformance}`);
  const url = `wss://127.0.0.1:${await control("listen", conformance.split(":")[1])}`;
  const host = { control, url, answer: () => url };
  host.client = closeLater(createClient(() => host.answer(), { ca, ...options }));
  host.call = (callOptions) => new ConformanceClient(host.client).add({ a: 1n, b: 2n }, callOptions);
  return host;
}

/** Closes the connection. Returns the time from the first to the last of `count` attempts without an answer. */
async function timeOfAttempts(host, count) {
  const times = [];
  const done = event();
  host.answer = () => {
    times.push(performance.now());
    if (times.length === count) done.resolve();
    return forever;
  };
  await Promise.all([reaches(host.client, "connecting"), host.control("refuse", 503)]);
  host.call().catch(() => {}); // A waiting call keeps the backoff short.
  await done;
  return times[count - 1] - times[0];
}

export async function an_outage_does_not_count_as_the_duration_of_a_handshake(settings) {
  const host = await hostFor(settings, { silenceTimeout: 100 });
  await host.call();
  const returned = event();
  host.answer = () => {
    host.answer = () => forever;
    setTimeout(() => returned.resolve(host.url), OUTAGE);
    return returned;
  };
  await host.control("stallOpen");
  host.call().catch(() => {});
  await returned;
  const returnedAt = performance.now();
  await reaches(host.client, "connected");
  const delay = performance.now() - returnedAt;
  ensure(delay < OUTAGE / 2, `the new connection has waited for ${delay} ms`);

  // In a browser, the delay of new WebSockets spaces the attempts.
  if (!platform.isNode) return;
  const time = await timeOfAttempts(host, 2);
  ensure(time < OUTAGE, `the attempts of the next outage are ${time} ms apart`);
}

export async function the_longest_backoff_bounds_overlapping_attempts(settings) {
  if (!platform.isNode) return;
  const host = await hostFor(settings, { reconnectBackoff: [1, 10] });
  await host.call();
  const interval = (await timeOfAttempts(host, 5)) / 4;
  ensure(interval > 40 && interval < 490, `the attempts are ${interval} ms apart`);
}

export async function attempts_overlap_before_the_first_connection(settings) {
  if (!platform.isNode) return;
  const host = await hostFor(settings, { waitForReady: true, connectTimeout: 60_000 });
  const urls = [forever];
  host.answer = () => urls.shift() ?? host.url;
  await host.call({ timeout: 10_000 });
}
