"""Tasks whose next step is always ready still let their event loop run."""

import asyncio
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from typing import Any

import pytest
from conftest import failure_of, until
from test_handlers import BOTH, ITEMS, STREAM, directors

import rpcnet
from rpcnet import ErrorKind
from rpcnet import _frames as wire

STEPS = 20
# Longer than the time for which a task may keep the loop.
COMPUTATION = 0.011


class Steps:
    """Counts the steps of a computation that have followed another one without an iteration of the loop."""

    def __init__(self) -> None:
        self.count = 0
        self.uninterrupted = 0
        self._has_loop_run = True

    def compute(self) -> None:
        self.count += 1
        self.uninterrupted += not self._has_loop_run
        self._has_loop_run = False
        asyncio.get_running_loop().call_soon(setattr, self, "_has_loop_run", True)
        time.sleep(COMPUTATION)


@pytest.fixture
def steps() -> Iterator[Steps]:
    steps = Steps()
    yield steps
    assert (steps.count, steps.uninterrupted) == (STEPS, 0)


async def has_arrived(client: Any) -> None:
    """Waits until the client's only stream is buffered to its end."""
    (attempt,) = client._reconnector.connection.attempts
    await until(lambda: attempt._reader.stream.has_ended)


async def test_reader_of_buffered_responses_yields(api: Any, targets: Any, steps: Steps) -> None:
    async with rpcnet.Client(targets["unix"]) as client, api.BehaviourClient(client).items(STEPS, False) as stream:
        await has_arrived(client)
        async for _ in stream:
            steps.compute()


async def test_reader_that_is_cancelled_while_it_yields_ends_its_call(api: Any, targets: Any) -> None:
    async def read() -> None:
        async for _ in stream:
            reading.cancel()
            Steps().compute()

    async with rpcnet.Client(targets["unix"]) as client, api.BehaviourClient(client).items(STEPS, False) as stream:
        await has_arrived(client)
        reading = asyncio.create_task(read())
        await asyncio.wait([reading])
        await failure_of(anext(stream), ErrorKind.CANCELLED)


async def test_reader_of_a_failed_stream_yields(api: Any, targets: Any, steps: Steps) -> None:
    async with rpcnet.Client(targets["unix"]) as client:
        stream = api.BehaviourClient(client).items(0, True)
        for _ in range(STEPS):
            await failure_of(anext(stream), ErrorKind.APPLICATION)
            steps.compute()


@pytest.mark.parametrize("form", ["unary", "read", "enter"])
@pytest.mark.parametrize("reason", ["closed", "interceptor"])
async def test_refused_calls_yield(api: Any, targets: Any, steps: Steps, form: str, reason: str) -> None:
    async def refuse(call: rpcnet.OutgoingCall, proceed: rpcnet.Proceed) -> None:
        raise PermissionError

    client = rpcnet.Client(targets["unix"], interceptors=[refuse])
    if reason == "closed":
        await client.close()
    calls = api.BehaviourClient(client)
    for _ in range(STEPS):
        with pytest.raises(rpcnet.RpcError if reason == "closed" else PermissionError):
            if form == "unary":
                await calls.echo(b"")
            else:
                stream = calls.items(1, False)
                await (anext(stream) if form == "read" else stream.__aenter__())
        steps.compute()


async def test_calls_with_invalid_arguments_yield(api: Any, targets: Any, steps: Steps) -> None:
    calls = api.BehaviourClient(rpcnet.Client(targets["unix"]))
    for _ in range(STEPS):
        await failure_of(calls.echo("text"), ErrorKind.SERIALIZATION)
        steps.compute()


async def test_queued_batches_yield(steps: Steps) -> None:
    @rpcnet.batched(max_size=1)
    async def identity(numbers: list[int]) -> list[int]:
        steps.compute()
        return numbers

    assert await asyncio.gather(*map(identity, range(STEPS))) == list(range(STEPS))


async def test_source_of_requests_yields(api: Any, targets: Any, steps: Steps) -> None:
    async def chunks() -> AsyncIterator[bytes]:
        for _ in range(STEPS):
            steps.compute()
            yield b""
        raise EOFError

    async with rpcnet.Client(targets["unix"]) as client:
        with suppress(EOFError):
            await api.BehaviourClient(client).ignore(chunks())


async def test_source_of_responses_yields(steps: Steps) -> None:
    async def items() -> AsyncIterator[int]:
        for number in range(STEPS):
            steps.compute()
            yield number

    async with directors([(ITEMS, items)]) as (director, _):
        await director.open(ITEMS)
        await until(lambda: steps.count == STEPS)


async def test_reader_of_buffered_requests_yields(steps: Steps) -> None:
    async def read(requests: rpcnet.RequestStream[int]) -> AsyncIterator[int]:
        async for _ in requests:
            steps.compute()
        yield 0

    async with directors([(BOTH, read)]) as (director, _):
        await director.open(BOTH)
        director.write(STREAM, wire.frame(wire.MESSAGE, b"\x01") * STEPS + wire.frame(wire.END))
        await director.read(STREAM, wire.MESSAGE)
