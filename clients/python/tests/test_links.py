"""Silence, outages, slow links and closing, through a relay to testing/languages."""

import asyncio
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from types import SimpleNamespace

import pytest
from conftest import collect, failure_of, until
from relay import Relay

import rpcnet
from rpcnet import ErrorKind, Executed


@pytest.fixture
def relay(targets):
    with Relay(targets["tcp"]) as relay:
        yield relay


@pytest.fixture
def key(request):
    return request.node.name


class Gate:
    """A callback that waits until it is opened. It keeps `Behaviour.call_back` in flight."""

    def __init__(self, api):
        self.arrived = asyncio.Event()
        self.opened = asyncio.Event()
        self.services = [api.CallbackServer(SimpleNamespace(shout=self.shout))]

    async def shout(self, text):
        self.arrived.set()
        await self.opened.wait()
        return text.upper()


async def test_silent_connection_that_answers_again_keeps_its_calls_and_gets_new_ones(api, config, relay, key):
    async with rpcnet.Client(relay.target, config) as connection:
        client = api.BehaviourClient(connection)
        relay.pause()
        running = asyncio.gather(client.lose(key, 0), client.lose_idempotent(key + "!", 0))
        await until(lambda: not connection.is_connected and len(relay.links) > 1)
        new = asyncio.create_task(client.echo(b"new"))
        relay.links[0].flows.set()
        assert await running == [1, 1]
        assert await new == b"new"
        assert await client.counter(key + "!") == 1
        assert not relay.links[0].ended.is_set()


async def test_idempotent_call_stays_on_a_replaced_connection_and_the_first_response_wins(api, targets, key):
    with Relay(targets["ws"]) as relay:
        async with rpcnet.Client(relay.target) as connection:
            client = api.BehaviourClient(connection)
            first = connection._reconnector.connection
            relay.links[0].flows.clear()
            call = asyncio.create_task(client.lose_idempotent(key, 0))
            await first.retired.wait()
            assert await call == 1

            second = connection._reconnector.connection
            link = relay.links[-1]
            link.flows.clear()
            hand_over = second.hand_over

            def stall_the_new_connection():
                relay.links[-1].flows.clear()
                hand_over()

            second.hand_over = stall_the_new_connection
            call = asyncio.create_task(client.lose_idempotent(key + "!", 0))
            await until(lambda: second.is_replaced and connection._reconnector.connection.attempts)
            link.flows.set()
            assert await call == 1
            relay.resume()


async def test_large_idempotent_call_also_starts_on_the_new_connection(api, targets):
    data = bytes(100 << 10)
    with Relay(targets["ws"]) as relay:
        async with rpcnet.Client(relay.target) as connection:
            echo = replace(api._Behaviour_echo, idempotent=True)
            options = api.BehaviourClient(connection)._options
            assert await connection._call(echo, [data], options) == data
            relay.links[0].flows.clear()
            assert await connection._call(echo, [data], options) == data
            assert not relay.links[0].flows.is_set()
            relay.resume()


async def test_idempotent_call_is_not_repeated_within_the_users_silence_timeout(api, config, relay, key):
    async with rpcnet.Client(relay.target, replace(config, silence_timeout=60)) as connection:
        client = api.BehaviourClient(connection)
        relay.links[0].flows.clear()
        call = asyncio.create_task(client.lose_idempotent(key, 0))
        await until(lambda: not connection.is_connected or len(relay.links) > 1)
        await connection._reconnector.ready()
        assert await client.counter(key) == 0
        relay.resume()
        assert await call == 1
        await until(relay.links[0].ended.is_set)


async def test_replaced_connection_drains_in_both_directions(api, targets):
    gate = Gate(api)
    with Relay(targets["ws"]) as relay:
        async with rpcnet.Client(relay.target, services=gate.services) as connection:
            first = connection._reconnector.connection
            call = asyncio.create_task(api.BehaviourClient(connection).call_back("a"))
            await gate.arrived.wait()
            relay.links[0].flows.clear()
            await first.retired.wait()
            relay.resume()
            await until(lambda: first.session.is_refusing)
            gate.opened.set()
            assert await call == "A"
            await until(relay.links[0].ended.is_set)


async def test_parts_of_a_tls_record_are_signs_of_life(api, config, relay):
    # A record takes 4 s at this rate.
    relay.bytes_per_second = 4_000
    async with rpcnet.Client(relay.target, config) as connection, api.BehaviourClient(connection).flood("") as items:
        assert len(await anext(items)) == 16 << 10
        assert len(relay.links) == 1
        relay.links[0].bytes_per_second = None


async def test_blocked_loop_reads_before_it_judges(api, config, relay):
    async with rpcnet.Client(relay.target, config) as connection:
        relay.pause()
        call = asyncio.create_task(api.BehaviourClient(connection).echo(b"a"))
        await until(lambda: connection._reconnector.connection.mux.liveness.probed_at <= time.monotonic())
        relay.resume()
        time.sleep(2)  # noqa: ASYNC251
        assert await call == b"a"
        assert connection.is_connected
        assert len(relay.links) == 1


async def test_call_after_a_blocked_loop_is_not_sent_on_a_closed_connection(api, config, relay, key):
    async with rpcnet.Client(relay.target, config) as connection:
        relay.cut()
        time.sleep(0.2)  # noqa: ASYNC251
        assert await api.BehaviourClient(connection).lose(key, 0) == 1


async def test_first_call_after_an_outage_succeeds(api, config, relay):
    async with rpcnet.Client(relay.target, replace(config, connect_timeout=1)) as connection:
        client = api.BehaviourClient(connection)
        relay.stop()
        await until(lambda: not connection.is_connected)
        await failure_of(client.echo(b""), ErrorKind.CONNECTION, Executed.NO)
        await failure_of(client.echo(b""), ErrorKind.CONNECTION, Executed.NO)
        relay.start()
        assert await client.echo(b"back") == b"back"


async def test_attempt_without_an_answer_does_not_delay_the_next_one(api, config, relay):
    async with rpcnet.Client(relay.target, replace(config, connect_timeout=600)) as connection:
        relay.new_links_flow = False
        relay.cut()
        await until(lambda: len(relay.links) > 1)
        relay.new_links_flow = True
        assert await api.BehaviourClient(connection).echo(b"a") == b"a"


async def test_stream_outlasts_an_outage_and_ends_at_its_deadline_or_with_its_client(api, config, relay):
    async with rpcnet.Client(relay.target, replace(config, connect_timeout=1)) as connection:
        client = api.BehaviourClient(connection)
        stream = client.numbers(4, 2, 0)
        assert [await anext(stream), await anext(stream)] == [0, 1]
        endless = await client.numbers(1, 0, 0).__aenter__()
        limited = await client.with_options(timeout=3).numbers(1, 0, 0).__aenter__()
        relay.stop()
        rest = asyncio.create_task(collect(stream))
        await failure_of(anext(limited), ErrorKind.DEADLINE_EXCEEDED, Executed.YES)
        relay.start()
        assert await rest == [2, 3]
        relay.stop()
        item = asyncio.create_task(anext(endless))
        await until(lambda: not connection.is_connected)
    await failure_of(item, ErrorKind.CANCELLED, Executed.YES)


async def test_connecting_uses_the_address_that_works(api, config, targets, relay, monkeypatch):
    with Relay(targets["tcp"]) as silent, Relay(targets["http"]) as foreign, Relay(targets["tcp"]) as stopped:
        silent.pause()
        stopped.stop()
        ports = [silent.port, foreign.port, stopped.port, relay.port]
        addresses = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", port)) for port in ports]
        resolve = socket.getaddrinfo
        monkeypatch.setattr(
            socket,
            "getaddrinfo",
            lambda host, *rest, **named: addresses if host == "localhost" else resolve(host, *rest),
        )
        async with rpcnet.Client("tcp://localhost:1", replace(config, connect_timeout=600)) as connection:
            assert await api.BehaviourClient(connection).echo(b"a") == b"a"
        assert len(silent.links) == 1


async def test_connecting_needs_no_thread_of_the_executor(config, targets):
    release = threading.Event()
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
    busy = asyncio.get_running_loop().run_in_executor(None, release.wait)
    try:
        async with rpcnet.Client(targets["tcp"], config) as connection:
            assert connection.is_connected
    finally:
        release.set()
        await busy


async def test_default_timeout_of_an_upload_starts_when_it_has_arrived(api, config, relay):
    relay.bytes_per_second = 20_000
    async with rpcnet.Client(relay.target, replace(config, timeout=0.5)) as connection:
        await failure_of(api.BehaviourClient(connection).ignore([bytes(10_000)] * 4), ErrorKind.DEADLINE_EXCEEDED)
        assert len(relay.links[0].sent) > 40_000


async def test_small_call_overtakes_an_upload_on_a_slow_link(api, config, relay):
    relay.bytes_per_second = 100_000
    async with rpcnet.Client(relay.target, config) as connection:
        client = api.BehaviourClient(connection)
        upload = asyncio.create_task(client.echo(bytes(1_000_000)))
        await until(lambda: len(relay.links[0].sent) > 30_000)
        assert await client.echo(b"small") == b"small"
        assert len(relay.links[0].sent) < 500_000
        relay.links[0].bytes_per_second = None
        assert len(await upload) == 1_000_000


async def test_closing_completes_the_calls_in_flight_in_both_directions(api, config, relay):
    gate = Gate(api)
    connection = rpcnet.Client(relay.target, config, services=gate.services)
    client = api.BehaviourClient(connection)
    callback = asyncio.create_task(client.call_back("a"))
    await gate.arrived.wait()
    relay.pause()
    others = asyncio.gather(client.echo(b"a"), client.echo(bytes(100_000)), collect(client.items(3, False)))
    await until(lambda: len(connection._reconnector.connection.attempts) == 4)
    closing = asyncio.create_task(connection.close())
    await until(lambda: not connection.is_connected)
    await failure_of(client.echo(b""), ErrorKind.CANCELLED, Executed.NO)
    relay.resume()
    assert await others == [b"a", bytes(100_000), [0, 1, 2]]
    gate.opened.set()
    assert await callback == "A"
    await closing


async def test_closing_does_not_wait_for_streams_that_cannot_end(api, targets, key):
    async with rpcnet.Client(targets["unix"], rpcnet.Config(timeout=600)) as connection:
        client = api.BehaviourClient(connection)
        unread = await client.flood(key).__aenter__()
        subscription = await client.numbers(1, 0, 0).__aenter__()
        item = asyncio.create_task(anext(subscription))
    await failure_of(item, ErrorKind.CANCELLED, Executed.YES)
    await failure_of(collect(unread), ErrorKind.CANCELLED, Executed.YES)


async def test_closing_cancels_a_call_without_a_deadline_after_the_default_timeout(api, targets):
    async def endless():
        has_started.set()
        yield b""
        await asyncio.Event().wait()

    has_started = asyncio.Event()
    async with rpcnet.Client(targets["unix"], rpcnet.Config(timeout=1)) as connection:
        upload = asyncio.create_task(api.BehaviourClient(connection).ignore(endless()))
        await has_started.wait()
    await failure_of(upload, ErrorKind.CANCELLED, Executed.MAYBE)


async def test_closing_a_blocking_client_completes_the_calls_of_other_threads(api, config, relay):
    connection = rpcnet.BlockingClient(relay.target, config).__enter__()
    client = api.BehaviourBlockingClient(connection)
    reconnector = connection._client._reconnector
    relay.pause()
    calls = asyncio.gather(asyncio.to_thread(client.echo, b"a"), asyncio.to_thread(list, client.items(3, False)))
    await until(lambda: len(reconnector.connection.attempts) == 2)
    closing = asyncio.create_task(asyncio.to_thread(connection.close))
    await until(reconnector.closed.is_set)
    relay.resume()
    assert await calls == [b"a", [0, 1, 2]]
    await closing
