"""The cases of testing/conformance/lifecycle.json, and the other logic without IO, in virtual time."""

import json
from collections import deque

import pytest
from conftest import CHECKOUT

import rpcnet
from rpcnet import ApplicationError, ErrorClass, ErrorKind, Executed, RpcError, _lifecycle, _liveness
from rpcnet._config import announced_idle_timeout
from rpcnet._lifecycle import Action, Event, Lifecycle, State, action_for
from rpcnet._liveness import Liveness, probe_interval, silent_after
from rpcnet._pacing import Pacing
from rpcnet._retry import Attempts, Next, Verdict, resumes_after, verdict_for

CASES = json.loads((CHECKOUT / "testing/conformance/lifecycle.json").read_text())
SETTINGS = CASES["settings"]
# Python reports failed sockets as `CONNECTION`. The cases' `NO_WORKER` is a cluster client's, and not a director's.
SAME_ROW_AS = {"IO": "CONNECTION", "STREAM": "CONNECTION", "NO_WORKER": "RESOURCE_EXHAUSTED"}


def seconds(milliseconds):
    return pytest.approx(milliseconds / 1000)


def test_each_section_has_a_test():
    sections = {"settings", "connections", "new_calls", "probes", "byte_stream_silences", "retries", "attempts"}
    assert set(CASES) == sections


def test_settings():
    assert SETTINGS == {
        "backoff_min_ms": _lifecycle.BACKOFF_MIN * 1000,
        "backoff_max_ms": _lifecycle.BACKOFF_MAX * 1000,
        "connect_timeout_ms": rpcnet.Config().connect_timeout * 1000,
        "keep_alive_ms": _liveness.KEEP_ALIVE * 1000,
    }


@pytest.mark.parametrize("case", CASES["connections"], ids=lambda case: case["name"])
def test_connections(case):
    lifecycle = Lifecycle(0, SETTINGS["connect_timeout_ms"] / 1000)
    for step in case["steps"]:
        now = step["at_ms"] / 1000
        if step["event"] == "pause":
            pause = lifecycle.next_pause(now)
            assert pause.wanted == seconds(step["wanted_ms"]), step
            assert pause.idle == seconds(step["idle_ms"]), step
        else:
            lifecycle.on(Event[step["event"].upper()], now)
            assert lifecycle.state is State[step["state"].upper()], step


@pytest.mark.parametrize("case", CASES["new_calls"], ids=str)
def test_new_calls(case):
    assert action_for(State[case["state"].upper()], case["wait_for_ready"]) is Action[case["action"].upper()]


@pytest.mark.parametrize("case", CASES["probes"], ids=str)
def test_probes(case):
    times = (case["quiet_ms"] / 1000, case["round_trip_ms"] / 1000, SETTINGS["keep_alive_ms"] / 1000)
    assert probe_interval(case["in_use"], *times) == seconds(case["interval_ms"])


@pytest.mark.parametrize("case", CASES["byte_stream_silences"], ids=str)
def test_byte_stream_silences(case):
    assert silent_after(case["round_trip_ms"] / 1000) == seconds(case["silent_after_ms"])


def error_of(case):
    if case["kind"] == "APPLICATION":
        return ApplicationError(None, ErrorClass[case["class"].upper()] if "class" in case else None)
    return RpcError(ErrorKind[SAME_ROW_AS.get(case["kind"], case["kind"])], Executed[case["executed"].upper()], "")


@pytest.mark.parametrize("case", CASES["retries"], ids=str)
def test_retries(case):
    error = error_of(case)
    assert verdict_for(error, is_idempotent=False) is Verdict[case["plain"].upper()]
    assert verdict_for(error, is_idempotent=True) is Verdict[case["idempotent"].upper()]
    assert resumes_after(error) is case["resumes"]


@pytest.mark.parametrize("case", CASES["attempts"], ids=lambda case: case["name"])
def test_attempts(case):
    attempts = Attempts(case["idempotent"])
    for step in case["steps"]:
        actual = {}
        if step["event"] == "sent":
            attempts.on_sent()
        else:
            error = error_of(step)
            actual["next"] = attempts.on_failed(error).name.lower()
            if actual["next"] == "end":
                actual["reports"] = attempts.failure(error).executed.name.lower()
        if "may_start_another" in step:
            actual["may_start_another"] = attempts.may_start_another()
        assert actual == {name: step[name] for name in step.keys() - {"event", "kind", "class", "executed"}}, step


def test_at_most_16_attempts_start_beside_a_running_one():
    attempts = Attempts(is_idempotent=True)
    attempts.on_sent()
    for _ in range(16):
        assert attempts.may_start_another()
        attempts.on_sent()
        assert attempts.on_failed(RpcError(ErrorKind.DRAINING, Executed.NO, "")) is Next.WAIT
    assert not attempts.may_start_another()


def test_deadline_ends_a_call_whose_other_attempt_runs():
    attempts = Attempts(is_idempotent=True)
    attempts.on_sent()
    attempts.on_sent()
    error = RpcError(ErrorKind.DEADLINE_EXCEEDED, Executed.NO, "")
    assert attempts.on_failed(error, is_late=True) is Next.END
    assert attempts.failure(error).executed is Executed.MAYBE


@pytest.mark.parametrize("is_in_use", [False, True], ids=["idle", "quiet subscription"])
def test_quiet_connection_is_probed_at_the_keep_alive_interval(is_in_use):
    liveness = Liveness(0)
    probes = 0
    while (now := liveness.next_probe_at(is_in_use)) < 3600:
        liveness.on_probe(now)
        liveness.on_heard(now + 0.001, 10)
        probes += 1
    assert 359 <= probes <= 370


def test_end_that_only_receives_or_only_sends_is_kept_alive():
    receiver = Liveness(0)
    sender = Liveness(0)
    for now in range(10):
        receiver.on_heard(now, 10)
        sender.on_sent(now)
    assert receiver.next_probe_at(is_in_use=False) == 10
    assert sender.next_probe_at(is_in_use=False) == 10


@pytest.mark.parametrize(
    ("settings", "announced", "server", "timeout"),
    [
        ({}, 0, 0, 30),
        ({}, 0, 120, 120),
        ({}, 0, 5, 5),
        ({"silence_timeout": 60}, 60, 120, 60),
        ({"silence_timeout": 60}, 60, 45, 45),
        ({"silence_timeout": 1}, 30, 120, 30),
        ({"idle_timeout": 3}, 3, 120, 3),
        ({"silence_timeout": 1, "idle_timeout": 3}, 3, 0, 3),
    ],
)
def test_silence_timeout_is_the_servers_unless_the_client_sets_one(settings, announced, server, timeout):
    assert announced_idle_timeout(rpcnet.Config(**settings)) == announced
    liveness = Liveness(0)
    liveness.negotiate(announced, server)
    assert liveness.expires_at() == timeout


@pytest.mark.parametrize(("bytes_per_second", "round_trip"), [(8_000, 0.6), (125_000, 0.05), (10_000_000, 0.1)])
def test_pacing_fills_the_link_and_keeps_its_queue_short(bytes_per_second, round_trip):
    pacing = Pacing(0)
    answers = deque()
    now = 0
    link_free_at = 0
    pings = 0
    while now < 60:
        while size := min(pacing.allowance(1 << 20), 64 << 10):
            pacing.sent += size
            link_free_at = max(link_free_at, now) + size / bytes_per_second
            if pacing.needs_ping():
                pacing.on_ping(pings, now)
                answers.append((pings, link_free_at + round_trip))
                pings += 1
        assert link_free_at - now < 2.1
        assert pacing.allowance(100) >= 100
        number, now = answers.popleft()
        pacing.on_answer(number, now, round_trip)
    assert pacing.sent > 0.75 * 60 * bytes_per_second


@pytest.mark.parametrize(("announced", "server", "timeout"), [(0, 0, float("inf")), (0, 30, 30), (5, 0, 5)])
def test_silence_ends_a_unix_socket_only_if_an_end_has_a_timeout(announced, server, timeout):
    liveness = Liveness(0)
    liveness.is_local = True
    liveness.negotiate(announced, server)
    assert liveness.expires_at() == timeout
