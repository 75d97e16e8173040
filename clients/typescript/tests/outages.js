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

/** Runs `action` while the clock stands still, so that a handshake takes no time, however busy the machine is. */
async function withoutTime(action) {
  const now = performance.now();
  performance.now = () => now;
  const restore = () => delete performance.now;
  closeLater({ close: restore });
  return action().finally(restore);
}

/**
 * Returns an object whose `waited` is the delay of the timer that has fired last, plus those of the timers that have
 * led to it. Unlike the clock, it does not count the lateness of timers.
 */
function watchTimers() {
  const original = globalThis.setTimeout;
  const timers = { waited: 0, close: () => (globalThis.setTimeout = original) };
  let inherited = 0;
  globalThis.setTimeout = (task, delay = 0, ...rest) => {
    const waited = inherited + delay;
    return original(() => {
      timers.waited = waited;
      inherited = waited;
      task(...rest);
      inherited = 0;
    }, delay);
  };
  return closeLater(timers);
}

/** Closes the connection. Returns the planned and the real interval of `count` attempts without an answer. */
async function intervalOfAttempts(host, timers, count) {
  const attempts = [];
  const done = event();
  host.answer = () => {
    attempts.push({ planned: timers.waited, real: performance.now() });
    if (attempts.length === count) done.resolve();
    return forever;
  };
  timers.waited = 0;
  await Promise.all([reaches(host.client, "connecting"), host.control("refuse", 503)]);
  host.call().catch(() => {}); // A waiting call keeps the backoff short.
  await done;
  const interval = (clock) => (attempts[count - 1][clock] - attempts[0][clock]) / (count - 1);
  return { planned: interval("planned"), real: interval("real") };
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
  const timers = watchTimers();
  await withoutTime(() => reaches(host.client, "connected"));
  ensure(timers.waited < OUTAGE / 2, `the new connection has waited for ${timers.waited} ms`);

  // In a browser, the delay of new WebSockets spaces the attempts.
  if (!platform.isNode) return;
  const { planned } = await intervalOfAttempts(host, timers, 2);
  ensure(planned < OUTAGE, `the attempts of the next outage are ${planned} ms apart`);
}

export async function the_longest_backoff_bounds_overlapping_attempts(settings) {
  if (!platform.isNode) return;
  const host = await hostFor(settings, { reconnectBackoff: [1, 10] });
  await withoutTime(host.call);
  const { planned, real } = await intervalOfAttempts(host, watchTimers(), 5);
  ensure(real > 40 && planned < 250, `the attempts are ${real} ms apart, and ${planned} ms were planned`);
}

export async function attempts_overlap_before_the_first_connection(settings) {
  if (!platform.isNode) return;
  const host = await hostFor(settings, { waitForReady: true, connectTimeout: 60_000 });
  const urls = [forever];
  host.answer = () => urls.shift() ?? host.url;
  await host.call({ timeout: 10_000 });
}

export async function attempts_do_not_overlap_within_the_time_that_each_one_has_needed(settings) {
  if (!platform.isNode) return;
  const SLOW_LOGIN = 600;
  const host = await hostFor(settings, {});
  host.answer = () => new Promise((resolve) => setTimeout(resolve, SLOW_LOGIN, host.url));
  await host.call();
  const { real } = await intervalOfAttempts(host, watchTimers(), 2);
  ensure(real > 1.5 * SLOW_LOGIN, `the attempts are ${real} ms apart`);
}
