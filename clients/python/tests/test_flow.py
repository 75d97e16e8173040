"""Heavy, honest traffic with the Rust program of testing/conformance, as a client and as a worker."""

import asyncio
from contextlib import AsyncExitStack

import pytest
from conftest import CHECKOUT, collect
from test_conformance import CARRIERS, CONFIG, Handler, conformance, pattern

import rpcnet

CHUNK = pattern(256 << 10)
REQUEST = pattern(3 << 20)


@pytest.fixture(params=CARRIERS)
def target(request, directory):
    with conformance(request.param, directory, "server", "127.0.0.1:0") as (_, port, target):
        yield target(port)


async def test_unread_streams_slow_only_themselves(stubs, target):
    async def endless():
        while True:
            yield CHUNK

    async def read(items):
        for _ in range(32):
            assert await anext(items) == CHUNK

    async with rpcnet.Client(target, CONFIG) as connection, AsyncExitStack() as streams:
        client = stubs.ConformanceClient(connection)
        unread = [await streams.enter_async_context(client.echo(endless())) for _ in range(24)]
        await read(await streams.enter_async_context(client.echo(endless())))
        assert await client.upload(REQUEST) == len(REQUEST)
        assert await client.download(len(REQUEST)) == REQUEST
        await read(unread[0])


async def test_full_budget_makes_senders_wait(stubs, target):
    async with rpcnet.Client(target, CONFIG) as connection:
        client = stubs.ConformanceClient(connection)
        gate = await client.new_gate()
        calls = asyncio.gather(*(client.pass_(gate, REQUEST) for _ in range(26)))
        await client.arrived(gate, 12)
        await client.open(gate)
        assert all(response == REQUEST for response in await calls)


@pytest.mark.parametrize("chunks", [[pattern(64 << 10)] * 48, [REQUEST]], ids=["small items", "one item"])
async def test_uploads_complete_while_their_handlers_wait_their_turn(stubs, conformance_address, chunks):
    """A handler of `echo` stops reading until its responses are read. The last call has the first turn."""
    async with rpcnet.Client(f"tcp://{conformance_address}", CONFIG) as connection, AsyncExitStack() as streams:
        client = stubs.ConformanceClient(connection)
        calls = [await streams.enter_async_context(client.echo(chunks)) for _ in range(32)]
        for call in reversed(calls):
            assert await collect(call) == chunks


@pytest.fixture(scope="module")
def dialer(generate):
    return generate("flow_dialer", CHECKOUT / "testing/conformance/dialer.lock")


@pytest.mark.parametrize("carrier", CARRIERS)
async def test_worker_passes_the_flow_cases(stubs, dialer, directory, carrier):
    with conformance(carrier, directory, "host", "--flow") as (process, port, target):
        async with AsyncExitStack() as clients:
            services = [dialer.DialerServer(Handler(stubs, target, clients))]
            await clients.enter_async_context(rpcnet.Client(target(port), CONFIG, services=services))
            output = await asyncio.to_thread(process.stdout.read)
    cases = ["unread_streams_slow_only_themselves", "full_budget_makes_senders_wait"]
    assert output.splitlines() == [*(f"pass {name}" for name in cases), "2 passed, 0 failed"]
