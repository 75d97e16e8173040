"""Sources of items that block the event loop between two items."""

import asyncio
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import suppress
from typing import Any

import pytest
from conftest import collect, failure_of, until
from relay import Relay
from test_handlers import ITEMS, STREAM, directors

import rpcnet
from rpcnet import ErrorKind, _mux
from rpcnet import _qmux as qmux

# Longer than the time within which items may share a write.
COMPUTATION = 0.005
PATIENCE = 5.0
COUNT = 4
CONFIG = rpcnet.Config(development=True)


@pytest.fixture(params=["busy", "quiet"])
def connection_state(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """A connection that has received nothing for a while reads before it writes."""
    if request.param == "quiet":
        monkeypatch.setattr(_mux, "_STALE_AFTER", 0)


@pytest.fixture
def relay(conformance_relay: Relay) -> Relay:
    return conformance_relay


class Upload:
    """Computes each item only after the previous one has passed the relay."""

    def __init__(self, relay: Relay, size: int) -> None:
        self.delivered = 0
        self._relay = relay
        self._size = size

    def plain(self) -> Iterator[bytes]:
        sent = self._relay.links[0].sent
        for _ in range(COUNT):
            time.sleep(COMPUTATION)
            wanted = len(sent) + self._size
            yield bytes(self._size)
            gives_up_at = time.monotonic() + PATIENCE
            while len(sent) < wanted and time.monotonic() < gives_up_at:
                time.sleep(COMPUTATION)
            if len(sent) < wanted:
                break
            self.delivered += 1

    async def asynchronous(self) -> AsyncIterator[bytes]:
        for item in self.plain():
            yield item

    async def awaiting(self) -> AsyncIterator[bytes]:
        for item in self.plain():
            await asyncio.sleep(0)
            yield item


@pytest.mark.parametrize("size", [1000, 200_000])
@pytest.mark.parametrize("form", ["plain", "asynchronous", "awaiting"])
@pytest.mark.usefixtures("connection_state")
async def test_request_leaves_before_the_next_is_computed(stubs: Any, relay: Relay, form: str, size: int) -> None:
    upload = Upload(relay, size)
    async with rpcnet.Client(relay.target, CONFIG) as client:
        await collect(stubs.ConformanceClient(client).echo(getattr(upload, form)()))
    assert upload.delivered == COUNT


@pytest.mark.parametrize("form", ["plain", "asynchronous"])
def test_request_of_a_blocking_client_leaves_before_the_next_is_computed(stubs: Any, relay: Relay, form: str) -> None:
    upload = Upload(relay, 1000)
    with rpcnet.BlockingClient(relay.target, CONFIG) as client:
        list(stubs.ConformanceBlockingClient(client).echo(getattr(upload, form)()))
    assert upload.delivered == COUNT


@pytest.mark.parametrize("end", ["deadline", "cancellation"])
async def test_call_ends_while_its_requests_are_computed(stubs: Any, relay: Relay, end: str) -> None:
    timeout = 0.1
    late_items = 0

    async def requests() -> AsyncIterator[int]:
        nonlocal late_items
        ends_at = time.monotonic() + timeout
        while late_items < 100:
            late_items += time.monotonic() >= ends_at
            time.sleep(COMPUTATION)  # noqa: ASYNC251 - the source blocks the loop on purpose.
            yield 1

    async with rpcnet.Client(relay.target, CONFIG) as client:
        calls = stubs.ConformanceClient(client)
        if end == "deadline":
            await failure_of(calls.with_options(timeout=timeout).sum(0, requests()), ErrorKind.DEADLINE_EXCEEDED)
        else:
            with suppress(TimeoutError):
                await asyncio.wait_for(calls.sum(0, requests()), timeout)
    assert late_items <= (1 if end == "deadline" else 4)


@pytest.mark.parametrize("size", [1000, 100_000])
@pytest.mark.usefixtures("connection_state")
async def test_response_leaves_before_the_next_is_computed(size: int) -> None:
    delivered: list[int] = []

    async def items() -> AsyncIterator[bytes]:
        for _ in range(COUNT):
            yield bytes(size)
            delivered.append(len(director.received[STREAM]) // size)

    def send_and_confirm(records: list[bytes]) -> None:
        send(records)
        if pings := director.mux._pings_sent:
            director.mux.loop.call_soon(director.mux.receive, qmux.varints(qmux.PONG, pings - 1))

    async with directors([(ITEMS, items)]) as (director, _):
        send = director.mux.send
        director.mux.send = send_and_confirm
        await director.open(ITEMS)
        await until(lambda: len(delivered) == COUNT)
    assert delivered == list(range(1, COUNT + 1))
