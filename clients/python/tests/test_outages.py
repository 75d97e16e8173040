"""A server that is back is used at once."""

import asyncio
import time
from typing import Any

import pytest
from conftest import until
from relay import Relay
from test_handlers import UNARY

import rpcnet

OUTAGE = 3600.0
# Shorter than the timeouts that would also end a wait.
PATIENCE = 20.0
CONFIG = rpcnet.Config(development=True, silence_timeout=0.1)


@pytest.fixture
def relay(conformance_relay: Relay) -> Relay:
    return conformance_relay


async def test_outage_does_not_count_as_the_duration_of_a_handshake(
    stubs: Any, relay: Relay, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = rpcnet.Config(development=True, silence_timeout=0.1, connect_timeout=2 * OUTAGE)
    async with rpcnet.Client(relay.target, config) as client:
        calls = stubs.ConformanceClient(client)
        relay.pause()
        stalled = asyncio.create_task(calls.add(1, 2))
        await until(lambda: len(relay.links) > 1)
        monkeypatch.setattr("rpcnet._reconnect.monotonic", lambda: time.monotonic() + OUTAGE)
        relay.links[1].flows.set()
        assert await asyncio.wait_for(calls.add(1, 2), PATIENCE) == 3

        # The attempts of the next outage are not spaced by the length of this one.
        earlier = len(relay.links)
        relay.links[1].cut()
        await until(lambda: not client.is_connected)
        waiting = asyncio.create_task(calls.add(1, 2))
        await asyncio.wait_for(until(lambda: len(relay.links) >= earlier + 2), PATIENCE)
        relay.resume()
        await asyncio.gather(stalled, waiting)


async def test_worker_registers_as_soon_as_it_is_connected(
    relay: Relay, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    registers = asyncio.Event()

    def metadata() -> dict[str, str]:
        registers.set()
        return {}

    monkeypatch.setattr("rpcnet._worker.REPEAT_MIN", 600)
    relay.stop()
    async with rpcnet.Worker("returning", relay.target, [rpcnet.Service([(UNARY, int)])], CONFIG, metadata=metadata):
        await until(lambda: "cannot connect" in caplog.text)
        relay.start()
        await asyncio.wait_for(registers.wait(), 10)


async def test_attempts_do_not_overlap_within_the_time_that_each_upgrade_has_needed(
    targets: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def slow_upgrade(_: object) -> bool:
        monkeypatch.setattr("rpcnet._reconnect.monotonic", lambda: time.monotonic() + 10)
        return True

    with Relay(targets["ws"]) as relay:
        relay.prelude = slow_upgrade
        async with rpcnet.Client(relay.target, rpcnet.Config(connect_timeout=OUTAGE)) as client:
            relay.new_links_flow = False
            reconnecting = asyncio.create_task(client.reconnect())
            await until(lambda: len(relay.links) > 1)
            await asyncio.sleep(1)
            assert len(relay.links) == 2
            relay.resume()
            await reconnecting
