"""Exceptions of the application that do not derive from `Exception`."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest
from test_handlers import ITEMS, STREAM, UNARY, directors

import rpcnet
from rpcnet import _frames as wire
from rpcnet._errors import Status

# A call that is never answered fails its test after this time.
PATIENCE = 5


class Panic(BaseException):
    """Like the exception that PyO3 raises for a panic."""


@pytest.fixture(params=["group", "panic"])
def error(request: pytest.FixtureRequest) -> BaseException:
    return Panic() if request.param == "panic" else BaseExceptionGroup("tasks", [asyncio.CancelledError(), OSError()])


@pytest.mark.parametrize("form", ["asynchronous", "plain"])
async def test_failed_handler_is_answered(error: BaseException, form: str, caplog: pytest.LogCaptureFixture) -> None:
    def plain() -> None:
        raise error

    async def asynchronous() -> None:
        raise error

    async with asyncio.timeout(PATIENCE), directors([(UNARY, locals()[form])], slots=1) as (director, _):
        # The second call needs the slot of the first.
        for id in range(2):
            director.call(id)
            assert await director.response() == (id, Status.INTERNAL)
    assert "the handler of Model.unary failed" in caplog.text


async def test_failed_generator_is_answered(error: BaseException) -> None:
    async def items() -> AsyncIterator[int]:
        yield 1
        raise error

    async with asyncio.timeout(PATIENCE), directors([(ITEMS, items)]) as (director, _):
        await director.open(ITEMS)
        await director.read(STREAM, wire.MESSAGE)
        assert wire.RESPONSE_HEAD.unpack_from(await director.read(STREAM, wire.RESPONSE)) == (0, Status.INTERNAL)


async def test_failed_batch_spares_the_next_one(error: BaseException) -> None:
    @rpcnet.batched(max_size=1)
    async def identity(numbers: list[int]) -> list[int]:
        if numbers == [0]:
            raise error
        return numbers

    failure, result = await asyncio.gather(identity(0), identity(1), return_exceptions=True)
    assert isinstance(failure, RuntimeError)
    assert (failure.__cause__, result) == (error, 1)


async def test_failed_source_of_requests_reaches_the_caller(api: Any, targets: Any, error: BaseException) -> None:
    async def chunks() -> AsyncIterator[bytes]:
        yield b""
        raise error

    async with asyncio.timeout(PATIENCE), rpcnet.Client(targets["unix"]) as client:
        with pytest.raises(type(error)):
            await api.BehaviourClient(client).ignore(chunks())
