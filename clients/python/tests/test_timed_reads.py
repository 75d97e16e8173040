"""Waits for an item with a timeout, and the ways to end a stream after one."""

import asyncio
import gc
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from queue import SimpleQueue
from typing import Any

import pytest
from conftest import TEST_TIMEOUT, collect, failure_of, until
from relay import Relay
from test_handlers import BOTH, STREAM, directors

import rpcnet
from rpcnet import ErrorKind
from rpcnet import _frames as wire

CONFIG = rpcnet.Config(development=True)
BRIEFLY = 0.01


async def time_out(stream: Any) -> None:
    with pytest.raises(rpcnet.ReadTimeout):
        await stream.next(timeout=BRIEFLY)


class Gate:
    """An interceptor that holds back each call and resumption until it gets a permit."""

    def __init__(self, permits: int = 0) -> None:
        self.permits = asyncio.Semaphore(permits)
        self.started = 0
        self.ended = 0

    async def __call__(self, call: rpcnet.OutgoingCall, proceed: rpcnet.Proceed) -> None:
        self.started += 1
        call.on_end(self._on_end)
        await self.permits.acquire()
        await proceed()

    def _on_end(self, _: BaseException | None) -> None:
        self.ended += 1


async def test_stream_continues_after_timeouts(stubs: Any, conformance_relay: Relay) -> None:
    requests: asyncio.Queue[bytes] = asyncio.Queue()

    async def source() -> AsyncIterator[bytes]:
        while request := await requests.get():
            yield request

    async with rpcnet.Client(conformance_relay.target, CONFIG) as client:
        stream = stubs.ConformanceClient(client).echo(source())
        await time_out(stream)
        await time_out(stream)
        requests.put_nowait(b"a")
        assert await stream.next(timeout=TEST_TIMEOUT) == b"a"
        await time_out(stream)
        for request in (b"b", b"c", b""):
            requests.put_nowait(request)
        assert await collect(stream) == [b"b", b"c"]
        with pytest.raises(StopAsyncIteration):
            await stream.next(timeout=BRIEFLY)


async def test_polling_reads_each_item_once(api: Any, targets: Any) -> None:
    items = []
    async with rpcnet.Client(targets["unix"]) as client:
        stream = api.BehaviourClient(client).items(200, True)
        with pytest.raises(rpcnet.ApplicationError):
            while True:
                try:
                    items.append(await stream.next(timeout=0))
                except TimeoutError:
                    pass
    assert items == list(range(200))


async def test_timeouts_neither_repeat_nor_cancel_a_start_or_a_resumption(api: Any, targets: Any) -> None:
    gate = Gate()
    async with rpcnet.Client(targets["unix"], interceptors=[gate]) as client:
        stream = api.BehaviourClient(client).numbers(2, 1, 0)
        await time_out(stream)
        async with stream:
            gate.permits.release()
            assert await stream.next() == 0
            await client.reconnect()
            while gate.started < 2:
                await time_out(stream)
            await time_out(stream)
            gate.permits.release()
            assert await collect(stream) == [1]
    assert (gate.started, stream.resumptions) == (2, 1)


async def test_timeout_includes_the_wait_for_another_reader(api: Any, targets: Any) -> None:
    async with rpcnet.Client(targets["unix"]) as client, api.BehaviourClient(client).numbers(9, 0, 0) as stream:
        other = asyncio.create_task(collect(stream))
        await asyncio.sleep(0)
        await time_out(stream)
        assert not other.done()
        await stream.aclose()
        await failure_of(other, ErrorKind.CANCELLED)


@pytest.mark.parametrize("has_started", [True, False])
@pytest.mark.parametrize("end", ["drop", "close", "cancel", "cancel_timed"])
async def test_abandoned_stream_ends_its_call(api: Any, targets: Any, end: str, has_started: bool) -> None:
    gate = Gate(permits=int(has_started))
    async with rpcnet.Client(targets["unix"], interceptors=[gate]) as client:
        stream = api.BehaviourClient(client).numbers(9, 0, 0)
        if has_started:
            await stream.__aenter__()
        await time_out(stream)
        if end == "drop":
            del stream
            gc.collect()
        else:
            reading = asyncio.create_task(stream.next(None if end == "cancel" else TEST_TIMEOUT))
            await asyncio.sleep(0)
            if end == "close":
                await stream.aclose()
                await failure_of(reading, ErrorKind.CANCELLED)
            else:
                reading.cancel()
            await failure_of(stream.next(timeout=TEST_TIMEOUT), ErrorKind.CANCELLED)
        await until(lambda: gate.ended)
        assert not client._reconnector.connection.attempts


async def test_handler_keeps_its_requests_after_a_timeout() -> None:
    async def echo(requests: rpcnet.RequestStream[int]) -> AsyncIterator[int]:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(requests), BRIEFLY)
        yield 0
        yield await anext(requests)

    async with directors([(BOTH, echo)]) as (director, _):
        await director.open(BOTH)
        assert await director.read(STREAM, wire.MESSAGE) == b"\x00"
        director.write(STREAM, wire.frame(wire.MESSAGE, b"\x07"))
        assert await director.read(STREAM, wire.MESSAGE) == b"\x07"


def test_blocking_stream_continues_after_a_timeout(stubs: Any, conformance_relay: Relay) -> None:
    requests: SimpleQueue[bytes] = SimpleQueue()

    def source() -> Iterator[bytes]:
        yield from iter(requests.get, b"")

    with rpcnet.BlockingClient(conformance_relay.target, CONFIG) as client:
        stream = stubs.ConformanceBlockingClient(client).echo(source())
        with pytest.raises(rpcnet.ReadTimeout):
            stream.next(timeout=BRIEFLY)
        for request in (b"a", b"b", b""):
            requests.put(request)
        assert stream.next(timeout=TEST_TIMEOUT) == b"a"
        assert list(stream) == [b"b"]
        with pytest.raises(StopIteration):
            stream.next(timeout=BRIEFLY)


def test_closing_a_blocking_stream_ends_its_call_and_its_reader(api: Any, targets: Any) -> None:
    with ThreadPoolExecutor(1) as threads, rpcnet.BlockingClient(targets["unix"]) as client:
        stream = api.BehaviourBlockingClient(client).numbers(9, 1, 0)
        assert next(stream) == 0
        reading = threads.submit(next, stream)
        stream.close()
        assert reading.exception(TEST_TIMEOUT).kind is ErrorKind.CANCELLED
        assert not client._client._reconnector.connection.attempts
    stream.close()


@pytest.mark.parametrize("timeout", [-1, float("nan")])
async def test_invalid_timeout_is_refused(api: Any, targets: Any, timeout: float) -> None:
    with pytest.raises(ValueError, match="invalid `timeout`"):
        await api.BehaviourClient(rpcnet.Client(targets["unix"])).items(1, False).next(timeout)
