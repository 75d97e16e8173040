// The rules of docs/FAILURES.md in virtual time: the cases of lifecycle.json, and pages whose timers are late.

import { Liveness, probeInterval, READING_TIME, silentAfter } from "./node_modules/rpcnet/dist/lifecycle/liveness.js";
import { Attempts, resumesAfter, verdictOn } from "./node_modules/rpcnet/dist/lifecycle/retries.js";
import { actionOfNewCall, Lifecycle } from "./node_modules/rpcnet/dist/lifecycle/states.js";
import { livenessSettings, settingsOf } from "./node_modules/rpcnet/dist/settings.js";
import { ensure, equal } from "./support.js";

const SECOND = 1000;
const MINUTE = 60 * SECOND;

/** The errors that only Rust has, such as a cluster client's `NO_WORKER`, and a kind in the same row of the table. */
const RUST_KINDS = { IO: "connection", STREAM: "connection", NO_WORKER: "resourceExhausted" };
const kindOf = (name) => RUST_KINDS[name] ?? name.toLowerCase().replace(/_(.)/g, (_, first) => first.toUpperCase());

/** Checks that `compute` returns the given properties of each case. */
function check(cases, compute) {
  ensure(cases.length > 0, "there are no cases");
  for (const each of cases) equal({ ...each, ...compute(each) }, each);
}

export function all_sections_are_known({ lifecycle }) {
  const sections = ["attempts", "byte_stream_silences", "connections", "new_calls", "probes", "retries", "settings"];
  equal(Object.keys(lifecycle).sort(), sections);
}

export function connections({ lifecycle: { settings, connections } }) {
  const own = {
    backoffMin: settings.backoff_min_ms,
    backoffMax: settings.backoff_max_ms,
    connectTimeout: settings.connect_timeout_ms,
  };
  ensure(connections.length > 0, "there are no cases");
  for (const { name, steps } of connections) {
    const lifecycle = new Lifecycle(own, 0);
    const namedSteps = steps.map((step) => ({ name, ...step }));
    check(namedSteps, ({ event, at_ms }) => {
      if (event === "pause") {
        const { wanted, idle } = lifecycle.nextPause(at_ms);
        return { wanted_ms: wanted, idle_ms: idle };
      }
      if (event === "unauthenticated") lifecycle.connected(at_ms, true);
      else lifecycle[event === "draining" ? "lost" : event](at_ms);
      return { state: lifecycle.state };
    });
  }
}

export function new_calls({ lifecycle }) {
  check(lifecycle.new_calls, ({ state, wait_for_ready }) => ({ action: actionOfNewCall(state, wait_for_ready) }));
}

export function probes({ lifecycle }) {
  check(lifecycle.probes, ({ in_use, quiet_ms, round_trip_ms }) => ({
    interval_ms: probeInterval(in_use, quiet_ms, round_trip_ms, lifecycle.settings.keep_alive_ms),
  }));
}

export function byte_stream_silences({ lifecycle }) {
  check(lifecycle.byte_stream_silences, ({ round_trip_ms }) => ({ silent_after_ms: silentAfter(round_trip_ms) }));
}

export function retries({ lifecycle }) {
  check(lifecycle.retries, (each) => {
    const failure = { kind: kindOf(each.kind), executed: each.executed, errorClass: each.class };
    return { plain: verdictOn(failure, false), idempotent: verdictOn(failure, true), resumes: resumesAfter(failure) };
  });
}

export function attempts({ lifecycle }) {
  ensure(lifecycle.attempts.length > 0, "there are no cases");
  for (const { name, idempotent, steps } of lifecycle.attempts) {
    const machine = new Attempts(idempotent);
    for (const step of steps) {
      const actual = {};
      if (step.event === "sent") {
        machine.sent(step);
      } else {
        const failure = { kind: kindOf(step.kind), executed: step.executed, errorClass: step.class };
        actual.next = machine.failed([...machine][0], failure);
        if (actual.next === "end") actual.reports = machine.withEarlier(step.executed);
      }
      if ("may_start_another" in step) actual.may_start_another = machine.mayStartAnother;
      equal({ name, ...step, ...actual }, { name, ...step });
    }
  }
}

export function at_most_16_attempts_start_beside_a_running_one() {
  const machine = new Attempts(true);
  machine.sent("first");
  for (let started = 0; started < 16; started++) {
    ensure(machine.mayStartAnother, `only ${started} have started`);
    machine.sent("further");
    equal(machine.failed("further", { kind: "draining", executed: "no" }), "wait");
  }
  equal(machine.mayStartAnother, false);
}

export function the_silence_timeout_is_the_servers_unless_the_client_sets_one() {
  for (const [options, ofServer, announced, timeout] of [
    [{}, 0, undefined, 30 * SECOND],
    [{}, 5 * MINUTE, undefined, 5 * MINUTE],
    [{ silenceTimeout: MINUTE }, 5 * MINUTE, MINUTE, MINUTE],
    [{ silenceTimeout: MINUTE }, 30 * SECOND, MINUTE, 30 * SECOND],
    [{ silenceTimeout: 500 }, 5 * MINUTE, 30 * SECOND, 30 * SECOND],
    [{ silenceTimeout: 500, idleTimeout: SECOND }, 0, SECOND, SECOND],
  ]) {
    const settings = settingsOf("ws://localhost", {}, options);
    equal([settings.idleTimeout, livenessSettings(settings, ofServer).timeout], [announced, timeout]);
  }
}

/** Runs punctual timers against a peer that never answers. Returns the time at which each health begins. */
function decline(settings) {
  const liveness = new Liveness(settings, 0);
  const starts = {};
  while (liveness.health !== "expired") {
    const now = liveness.nextCheckAt(true);
    liveness.check(now, true);
    starts[liveness.health] ??= now - READING_TIME;
  }
  delete starts.alive;
  return starts;
}

export function silence_ends_a_connection_only_after_the_timeout() {
  equal(decline({ timeout: 30 * SECOND }), { overdue: 1700, expired: 30 * SECOND });
  equal(decline({ timeout: 30 * SECOND, tolerance: 5000 }), { silent: 1700, overdue: 5100, expired: 30 * SECOND });
  equal(decline({ timeout: MINUTE, tolerance: MINUTE }), { silent: 1700, expired: MINUTE });
}

export function a_quiet_subscription_backs_off_to_the_keep_alive_interval() {
  const liveness = new Liveness({ timeout: 30 * SECOND }, 0);
  const times = [];
  while (times.length < 10) {
    const now = liveness.nextCheckAt(true);
    ensure(liveness.check(now, true), "no probe is due");
    times.push(now);
    liveness.heard(now);
  }
  equal(times, [100, 200, 400, 800, 1600, 3200, 6400, 12_800, 22_800, 32_800]);
}

export function new_calls_do_not_postpone_a_probe() {
  const liveness = new Liveness({ timeout: 30 * SECOND }, 0);
  for (const now of [5000, 5050, 5099]) {
    liveness.used(now);
    liveness.sent(now);
    equal(liveness.nextCheckAt(true), 5100);
  }
}

export function a_blocked_page_reads_before_it_judges() {
  const liveness = new Liveness({ timeout: 30 * SECOND }, 0);
  ensure(liveness.check(100, true), "no probe is due");
  liveness.check(MINUTE, true);
  equal([liveness.health, liveness.nextCheckAt(true)], ["alive", MINUTE + READING_TIME]);
  liveness.heard(MINUTE + 1);
  liveness.check(MINUTE + READING_TIME, true);
  equal(liveness.health, "alive");
}

export function a_late_timer_probes_before_it_judges() {
  const liveness = new Liveness({ timeout: 30 * SECOND }, 0);
  ensure(liveness.check(MINUTE, true), "no probe is due");
  equal([liveness.health, liveness.nextCheckAt(true)], ["alive", MINUTE + silentAfter(0)]);
}

export function a_page_without_timers_pings_when_items_arrive() {
  const liveness = new Liveness({ timeout: 30 * SECOND }, 0);
  const pings = [5, 10, 15, 20, 25, 30].filter((second) => {
    liveness.heard(second * SECOND);
    liveness.used(second * SECOND);
    return liveness.check(second * SECOND, true);
  });
  equal(pings, [10, 20, 30]);
}
