"""Errors, deadlines, retries, resumption and backpressure of the client, against testing/languages."""

import asyncio
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest
from conftest import collect, failure_of, needs_unix

import rpcnet
from rpcnet import ErrorClass, ErrorKind, Executed, RpcError


@pytest.fixture
def key(request):
    return request.node.name


@pytest.fixture(params=["fragile_tcp", "fragile_ws"])
def fragile(request, targets, config):
    return rpcnet.Client(targets[request.param], config)


@pytest.fixture
def direct(targets):
    return rpcnet.Client(targets["unix"])


@pytest.mark.parametrize("carrier", ["tcp", "wss", "ws", "unix"])
async def test_more_calls_than_the_limits_wait_for_their_turn(api, targets, config, carrier):
    async with rpcnet.Client(targets[carrier], config) as connection:
        client, sent = api.BehaviourClient(connection), [b"%d" % number for number in range(5000)]
        sent += [bytes([number]) * 100_000 for number in range(40)]
        assert await asyncio.gather(*map(client.echo, sent)) == sent
        assert await asyncio.gather(*(collect(client.items(2, False)) for _ in range(1300))) == [[0, 1]] * 1300


@pytest.mark.parametrize("carrier", ["tcp", "wss", "ws", "unix"])
async def test_closing_ends_the_socket_without_waiting_for_a_timeout(targets, config, carrier, monkeypatch):
    monkeypatch.setattr("rpcnet._carriers._LINGER", 600)
    async with rpcnet.Client(targets[carrier], config) as connection:
        socket = connection._reconnector.connection.socket
    assert socket.closed.is_set()
    assert carrier not in ("ws", "wss") or socket.protocol.close_sent.code == 1000


async def test_application_error_has_its_type_and_class(api, direct):
    async with direct:
        with pytest.raises(api.ProblemException) as raised:
            await api.BehaviourClient(direct).missing(7)
    assert (raised.value.error, raised.value.error_class) == (api.ProblemMissing(id=7), ErrorClass.NOT_FOUND)


async def test_timeout_of_the_method_applies(api, direct):
    async with direct, asyncio.timeout(10):
        await failure_of(api.BehaviourClient(direct).slow(), ErrorKind.DEADLINE_EXCEEDED)


async def test_expired_call_is_not_sent(api, direct, key):
    async with direct:
        client = api.BehaviourClient(direct)
        await failure_of(client.with_options(timeout=0).lose(key, 0), ErrorKind.DEADLINE_EXCEEDED, Executed.NO)
        assert await client.counter(key) == 0


async def test_default_timeout_limits_no_whole_stream_but_the_end_of_an_upload(api, targets):
    async with rpcnet.Client(targets["unix"], rpcnet.Config(timeout=1)) as connection:
        client = api.BehaviourClient(connection)
        async with client.flood("default timeout") as items:
            await failure_of(client.ignore([b""]), ErrorKind.DEADLINE_EXCEEDED, Executed.MAYBE)
            assert await anext(items)


async def test_call_that_may_have_run_is_not_retried(api, fragile, key):
    async with fragile:
        client = api.BehaviourClient(fragile)
        await failure_of(client.lose(key, 1), ErrorKind.CONNECTION, Executed.MAYBE)
        assert await client.counter(key) == 1


async def test_idempotent_call_is_retried_twice(api, fragile, key):
    async with fragile:
        client = api.BehaviourClient(fragile)
        assert await client.lose_idempotent(key, 2) == 3
        error = await failure_of(client.lose_idempotent(key + "!", 3), ErrorKind.CONNECTION, Executed.MAYBE)
        assert "keeps losing its server" in str(error)
        assert await client.counter(key + "!") == 3


async def test_streams_resume_with_each_item_once(api, fragile, direct):
    async with fragile, direct:
        client, control = api.BehaviourClient(fragile), api.BehaviourClient(direct)
        for stream, number_of in [(client.numbers(10, 2, 0), int), (client.events(10, 2), lambda it: it.eventId)]:
            numbers = []
            async for item in stream:
                numbers.append(number_of(item))
                if len(numbers) in (2, 4, 6, 8):
                    await control.cut()
            assert (numbers, stream.resumptions) == (list(range(10)), 4)


async def test_quiet_stream_resumes_any_number_of_times(api, fragile, direct):
    async with fragile, direct, api.BehaviourClient(fragile).numbers(10, 0, 0) as stream:
        item = asyncio.create_task(anext(stream))
        for resumptions in range(6):
            while stream.resumptions < resumptions:
                await api.BehaviourClient(direct).echo(b"")
            assert not item.done()
            await api.BehaviourClient(direct).cut()
        await stream.aclose()
        await failure_of(item, ErrorKind.CANCELLED)


async def test_other_stream_fails_instead_of_ending(api, fragile, direct, key):
    async with fragile, direct, api.BehaviourClient(fragile).flood(key) as stream:
        await api.BehaviourClient(direct).cut()
        await failure_of(collect(stream), ErrorKind.CONNECTION, Executed.YES)


async def test_calls_leave_a_silent_server_if_that_is_safe(api, targets, config, direct, key):
    async with rpcnet.Client(
        targets["fragile_tcp"], replace(config, silence_timeout=0.5, idle_timeout=3)
    ) as connection:
        client = api.BehaviourClient(connection)
        async with direct, client.numbers(4, 2, 0) as stream:
            assert [await anext(stream), await anext(stream)] == [0, 1]
            await api.BehaviourClient(direct).freeze()
            unsafe = asyncio.create_task(client.echo(b""))
            assert await asyncio.gather(client.lose_idempotent(key, 0), collect(stream)) == [1, [2, 3]]
            assert not unsafe.done()
            error = await failure_of(unsafe, ErrorKind.CONNECTION, Executed.MAYBE)
            assert "pings unanswered" in str(error)


async def test_deadline_passes_while_the_server_is_silent(api, fragile, direct):
    async with fragile, direct:
        await api.BehaviourClient(direct).freeze()
        client = api.BehaviourClient(fragile).with_options(timeout=0.2)
        steps = client.echo(b""), client.echo(bytes(100_000)), collect(client.items(1, False))
        await asyncio.gather(*(failure_of(step, ErrorKind.DEADLINE_EXCEEDED, Executed.MAYBE) for step in steps))


async def test_pings_keep_an_idle_connection_open(api, targets):
    async with rpcnet.Client(targets["unix"], rpcnet.Config(idle_timeout=1)) as connection:
        first = connection._reconnector.connection
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(first.retired.wait(), 2.5)


async def test_unread_stream_suspends_its_handler_and_no_other_call(api, direct, key):
    async with direct, api.BehaviourClient(direct).flood(key) as stream:
        client = api.BehaviourClient(direct)
        assert max([await client.counter(key) for _ in range(500)]) < 200
        assert [len(await anext(stream)) for _ in range(1000)] == [16 << 10] * 1000


async def test_unread_requests_suspend_their_source(api, direct):
    taken = itertools.count()
    async with direct:
        upload = api.BehaviourClient(direct).with_options(timeout=1).ignore(bytes(16 << 10) for _ in taken)
        await failure_of(upload, ErrorKind.DEADLINE_EXCEEDED)
    assert next(taken) < 200


async def test_failed_source_of_requests_fails_the_call(api, direct):
    def chunks():
        yield b""
        raise OSError("the disk failed")

    async with direct:
        with pytest.raises(OSError, match="the disk failed"):
            await api.BehaviourClient(direct).ignore(chunks())
        await failure_of(api.BehaviourClient(direct).ignore(["text"]), ErrorKind.SERIALIZATION, Executed.MAYBE)


async def test_cancelled_stream_does_not_look_complete(api, direct):
    async with direct, api.BehaviourClient(direct).numbers(10, 0, 0) as stream:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(stream), 0.01)
        await failure_of(anext(stream), ErrorKind.CANCELLED)


async def test_tasks_that_share_a_stream_get_each_item_once(api, direct):
    async with direct:
        stream = api.BehaviourClient(direct).items(50, False)
        first, second = await asyncio.gather(collect(stream), collect(stream))
        assert sorted(first + second) == list(range(50))
        stream = api.BehaviourClient(direct).numbers(10, 2, 0)
        assert await asyncio.gather(anext(stream), anext(stream)) == [0, 1]
        await stream.aclose()
        assert not direct._reconnector.connection.attempts


async def test_failed_stream_fails_for_each_reader(api, direct):
    async with direct:
        client = api.BehaviourClient(direct)
        for stream, kind in [
            (client.items(3, True), ErrorKind.APPLICATION),
            (client.with_options(timeout=0).items(3, False), ErrorKind.DEADLINE_EXCEEDED),
        ]:
            await asyncio.gather(failure_of(collect(stream), kind), failure_of(collect(stream), kind))
            await stream.aclose()
            await failure_of(anext(stream), kind)


async def test_closing_with_a_timeout_fails_calls_in_flight_and_later_ones(api, direct):
    client = api.BehaviourClient(direct).with_options(timeout=30)
    async with direct:
        call = asyncio.create_task(client.slow())
        stream = await client.numbers(10, 0, 0).__aenter__()
        await direct.close(0)
    await failure_of(call, ErrorKind.CANCELLED, Executed.MAYBE)
    await failure_of(anext(stream), ErrorKind.CANCELLED, Executed.YES)
    await failure_of(client.echo(b""), ErrorKind.CANCELLED, Executed.NO)


@needs_unix
async def test_call_waits_for_a_server_only_if_asked_to(api, targets, tmp_path):
    target = f"unix:{tmp_path}/late"
    await failure_of(rpcnet.Client(target).__aenter__(), ErrorKind.CONNECTION, Executed.NO)
    connection = rpcnet.Client(target, rpcnet.Config(wait_for_ready=True))
    client = api.BehaviourClient(connection)
    call = asyncio.create_task(client.echo(b"late"))
    await failure_of(client.with_options(timeout=0.1).echo(b""), ErrorKind.DEADLINE_EXCEEDED, Executed.NO)
    (tmp_path / "late").symlink_to(targets["unix"].removeprefix("unix:"))
    assert await call == b"late"
    await connection.close()


def test_invalid_settings_are_refused(api, direct):
    client = api.BehaviourClient(direct)
    for build in [
        lambda: rpcnet.Client("localhost:7443"),
        lambda: rpcnet.Client("tcp://localhost"),
        lambda: rpcnet.Config(timeout=0),
        lambda: rpcnet.Config(ca_file=""),
        lambda: rpcnet.Config(silence_timeout=0),
        lambda: rpcnet.Config(websocket_headers={"Host": "other"}),
        lambda: rpcnet.Config(websocket_headers={"x-key": "a\r\nb: c"}),
        lambda: rpcnet.Config(websocket_proxy="socks5://localhost:1080"),
        lambda: client.with_options(timeout=float("nan")),
        lambda: client.with_options(metadata={"Upper": ""}),
        lambda: client.with_options(metadata={"large": bytes(8192)}),
    ]:
        with pytest.raises(ValueError):
            build()


def test_blocking_client_makes_calls_from_threads_and_reads_streams(api, targets, config):
    with rpcnet.BlockingClient(targets["wss"], config) as connection, ThreadPoolExecutor(4) as threads:
        client, sent = api.BehaviourBlockingClient(connection), [b"%d" % number for number in range(100)]
        assert list(threads.map(client.echo, sent)) == sent
        assert list(client.items(3, False)) == [0, 1, 2]
        with client.items(1, True) as items, pytest.raises(api.ProblemException):
            assert next(items) == 0
            next(items)
        with pytest.raises(api.ProblemException):
            next(items)
        endless = client.flood("blocking")
        assert next(endless)
    with pytest.raises(RpcError, match="closed"):
        next(endless)


def test_blocked_source_of_requests_blocks_no_other_call(api, targets):
    is_blocked, release = threading.Event(), threading.Event()

    def chunks():
        is_blocked.set()
        release.wait()
        yield b""
        raise OSError("the disk failed")

    with rpcnet.BlockingClient(targets["unix"]) as connection, ThreadPoolExecutor(1) as thread:
        client = api.BehaviourBlockingClient(connection)
        upload = thread.submit(client.ignore, chunks())
        assert is_blocked.wait(30) and client.echo(b"a") == b"a"
        release.set()
        with pytest.raises(OSError, match="the disk failed"):
            upload.result()
