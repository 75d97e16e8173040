"""Handlers, and workers that dial in to the director of testing/languages."""

import asyncio
import signal
import sys
from contextlib import suppress
from types import SimpleNamespace

import pytest
from conftest import needs_unix

import rpcnet


def serving(api, shout):
    return [api.CallbackServer(SimpleNamespace(shout=shout))]


async def shout(text):
    return text.upper()


@pytest.fixture
def director(api, targets):
    with rpcnet.BlockingClient(targets["unix"]) as client:
        yield lambda method, *arguments: asyncio.to_thread(
            getattr(api.BehaviourBlockingClient(client), method), *arguments
        )


async def test_calls_of_a_handler_inherit_its_deadline_and_propagated_metadata(api, targets):
    contexts = []

    async def nest(text):
        contexts.append(rpcnet.Context.current())
        return await client.call_back(text[1:]) if text else "done"

    async with rpcnet.Client(targets["unix"], services=serving(api, nest)) as connection:
        client = api.BehaviourClient(connection)
        options = client.with_options(timeout=20, metadata={"own": "a"}, propagated={"baggage": "b"})
        assert await options.call_back("ab") == "done"
    assert [context.metadata for context in contexts] == [{"baggage": b"b"}] * 3
    assert contexts[0].deadline > contexts[1].deadline > contexts[2].deadline


async def test_failed_handler_is_logged_and_tells_the_caller_no_details(api, targets, caplog):
    async def fail(text):
        if text == "raise":
            raise KeyError("secret")
        return 5 if text == "wrong type" else text

    async with rpcnet.Client(targets["unix"], services=serving(api, fail)) as connection:
        client = api.BehaviourClient(connection)
        for text in ("raise", "wrong type"):
            with pytest.raises(api.ProblemException, match="the handler failed") as raised:
                await client.call_back(text)
            assert "secret" not in str(raised.value)
        assert await client.call_back("fine") == "fine"
    assert "secret" in caplog.text and "expected str, got int" in caplog.text


async def test_error_of_another_method_is_not_the_handlers_own(api, targets, caplog):
    async def forward(_):
        await api.PatternsClient(connection).check_transparent(["secret"])

    async with rpcnet.Client(targets["unix"], services=serving(api, forward)) as connection:
        with pytest.raises(api.ProblemException, match="the handler failed") as raised:
            await api.BehaviourClient(connection).call_back("")
    assert "secret" in caplog.text and "secret" not in str(raised.value)


@pytest.mark.parametrize("carrier", ["fragile_tcp", "fragile_ws"])
async def test_worker_is_found_by_its_tags_and_registers_again(api, targets, config, director, carrier):
    async with rpcnet.Worker(carrier, targets[carrier], serving(api, shout), config, tags={"via": carrier}) as worker:
        await worker.ready()
        assert await director("call_worker", f"via={carrier}", "one") == "ONE"
        connection = worker._directors[0].reconnector.connection
        await director("cut")
        await connection.retired.wait()
        await worker.ready()
        assert await director("call_worker", f"via={carrier}", "two") == "TWO"


async def test_worker_stays_registered_during_a_long_call(api, targets, director):
    async def outlast_lease(text):
        await asyncio.sleep(float(text))
        return text

    async with rpcnet.Worker("renewed", targets["unix"], serving(api, outlast_lease), tags={"test": "renewal"}):
        assert [await director("call_worker", "test=renewal", text) for text in ("2", "0")] == ["2", "0"]


async def test_worker_repeats_its_registration_until_it_is_accepted(api, targets, monkeypatch):
    results = asyncio.Queue()

    async def register(*_):
        result = await results.get()
        results.task_done()
        if isinstance(result, Exception):
            raise result
        return result

    async def is_ready_after(*given):
        for result in given:
            results.put_nowait(result)
        await results.join()
        with suppress(TimeoutError):
            async with asyncio.timeout(0):
                await worker.ready()
                return True
        return False

    monkeypatch.setattr(rpcnet.Worker, "_register", register)
    overloaded = rpcnet.RpcError(rpcnet.ErrorKind.OVERLOADED, rpcnet.Executed.NO, "")
    async with rpcnet.Worker("leased", targets["unix"], serving(api, shout)) as worker:
        assert not await is_ready_after(overloaded, overloaded)
        assert await is_ready_after(None)


async def test_lease_of_a_day_lasts_as_long_as_its_connection(api, targets, director, monkeypatch):
    day = 24 * 60 * 60
    connections = []

    async def register(_worker, connection, _number):
        connections.append(connection)
        return day

    now = 0
    monkeypatch.setattr("rpcnet._worker.monotonic", lambda: now)
    # Every pause before a renewal ends at once.
    monkeypatch.setattr("rpcnet._worker.wait", lambda step, _: step.close() or asyncio.sleep(0))
    monkeypatch.setattr(rpcnet.Worker, "_register", register)
    async with rpcnet.Worker("unlimited", targets["fragile_ws"], serving(api, shout)) as worker:
        await worker.ready()
        now = 2 * day
        await director("echo", b"")
        assert len(connections) == 1
        assert worker._directors[0].lease.is_valid()

        await director("cut")
        await connections[0].retired.wait()
        await worker.ready()
        assert len(connections) == len(set(connections)) == 2


async def test_each_registration_has_current_metadata(api, targets, director, caplog):
    tokens = []

    def metadata():
        tokens.append(f"token-{len(tokens)}")
        if len(tokens) == 1:
            raise OSError("no token yet")
        return {"token": tokens[-1]}

    async with rpcnet.Worker("current", targets["fragile_ws"], serving(api, shout), metadata=metadata) as worker:
        await worker.ready()
        assert "no token yet" in caplog.text
        count = len(tokens)
        connection = worker._directors[0].reconnector.connection
        await director("cut")
        await connection.retired.wait()
        await worker.ready()
        assert len(tokens) > count


async def test_refused_worker_logs_the_reason_and_keeps_trying(api, targets, caplog):
    async with rpcnet.Worker("twin", targets["unix"], serving(api, shout)) as first:
        await first.ready()
        second = await rpcnet.Worker("twin", targets["unix"], serving(api, shout)).__aenter__()
        while "another worker has this name" not in caplog.text:
            await asyncio.sleep(0.01)
    async with second:
        await second.ready()


async def test_shutdown_cancels_calls_that_outlast_its_timeout(api, targets, director):
    has_started = asyncio.Event()

    async def hang(_):
        has_started.set()
        await asyncio.Event().wait()

    async with rpcnet.Worker("hung", targets["unix"], serving(api, hang), tags={"test": "hung"}, shutdown_timeout=0.2):
        call = asyncio.create_task(director("call_worker", "test=hung", ""))
        await has_started.wait()
    with pytest.raises(api.ProblemException, match="stopped before the handler had finished"):
        await call


WORKER = """
import asyncio, sys, languages, rpcnet

class Handler:
    async def shout(self, text):
        print("started", flush=True)
        return (await asyncio.to_thread(input)).upper()

asyncio.run(rpcnet.Worker("signal", sys.argv[1], [languages.CallbackServer(Handler())], tags={"test": "signal"}).run())
"""


@needs_unix
async def test_sigterm_lets_the_calls_in_flight_finish(api, targets, directory, director):
    pipe = asyncio.subprocess.PIPE
    command = sys.executable, "-c", WORKER, targets["unix"]
    process = await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=pipe, stderr=pipe, cwd=directory)
    try:
        call = asyncio.create_task(director("call_worker", "test=signal", ""))
        assert await process.stdout.readline() == b"started\n"
        process.send_signal(signal.SIGTERM)
        assert await process.communicate(b"last\n") == (b"", b"")
        assert (await call, process.returncode) == ("LAST", 0)
    finally:
        if process.returncode is None:
            process.kill()
