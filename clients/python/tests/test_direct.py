"""Blocking calls whose caller uses the socket itself."""

import select
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import rpcnet
from rpcnet._background import Background
from rpcnet._lane import Lane

needs_poll = pytest.mark.skipif(not hasattr(select, "poll"), reason="On Windows, the loop makes all calls")


@pytest.fixture(params=["tcp", "wss"])
def client(api, targets, config, monkeypatch, request):
    # A busy machine must not decide which path a call takes.
    monkeypatch.setattr("rpcnet._mux._STALE_AFTER", 600)
    monkeypatch.setattr("rpcnet._direct._WAIT_MS", 10_000)
    with rpcnet.BlockingClient(targets[request.param], config) as connection:
        client = api.BehaviourBlockingClient(connection)
        client.echo(b"")
        yield client


@needs_poll
def test_most_calls_of_a_single_thread_need_no_task(client, monkeypatch):
    tasks, run = [], Background.run
    monkeypatch.setattr(Background, "run", lambda *arguments: tasks.append(None) or run(*arguments))
    assert [client.echo(b"a") for _ in range(100)] == [b"a"] * 100
    assert len(tasks) < 50


@pytest.mark.parametrize("wait_ms", [0, 10])
def test_threads_and_the_loop_take_turns_at_the_socket(client, monkeypatch, wait_ms):
    def echo(data):
        time.sleep(0.0002)
        return client.echo(data)

    monkeypatch.setattr("rpcnet._direct._WAIT_MS", wait_ms)
    sent = [b"%d" % number * (1 if number % 20 else 20_000) for number in range(500)]
    with ThreadPoolExecutor(3) as threads:
        assert list(threads.map(echo, sent)) == sent


@needs_poll
@pytest.mark.parametrize("step", ["send", "resolve"])
def test_client_works_after_an_interruption_inside_the_protocol(client, monkeypatch, caplog, step):
    original, abandoned = getattr(Lane, step), []

    def interrupted(lane, *arguments):
        result = original(lane, *arguments)
        if Background.current()._guest:
            abandoned.extend(lane._requests.values())
            raise KeyboardInterrupt
        return result

    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr(Lane, step, interrupted)
        for _ in range(100):
            client.echo(b"a")
    assert [client.echo(b"b"), client.echo(b"c")] == [b"b", b"c"]
    # The garbage collector does this once the closed socket has stopped lingering.
    for request in abandoned:
        request.outcome.__del__()
    assert "never retrieved" not in caplog.text
