"""Idempotent calls whose connections fall silent, against a server that these tests play in virtual time."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from conftest import failure_of
from test_login import IDEMPOTENT, NO_LOGIN, VALUE, WATCH, Request, Server, call, listening
from virtual_time import virtual_time

import rpcnet
from rpcnet import ErrorKind, Executed
from rpcnet._call import Options
from rpcnet._errors import Status

# Seconds in which a client finds a connection silent, and replaces it.
REPLACEMENT = 5
TIMEOUT = 600


@asynccontextmanager
async def served(tmp_path: Path, **settings: Any) -> AsyncIterator[tuple[Server, rpcnet.Client]]:
    """Yields a server that accepts all connections and holds their requests, and its client."""

    async def accept_all() -> None:
        while True:
            await server.accept(NO_LOGIN, holds_requests=True)

    with virtual_time():
        async with listening(tmp_path) as server:
            accepting = asyncio.create_task(accept_all())
            client = rpcnet.Client(server.target, rpcnet.Config(timeout=TIMEOUT, **settings))
            try:
                yield server, client
            finally:
                accepting.cancel()
                await client.close(0)


async def next_request(server: Server) -> Request:
    return await asyncio.wait_for(server.requests.get(), REPLACEMENT)


async def silence_next(server: Server) -> Request:
    """Returns the next request, whose connection then answers no pings."""
    request = await next_request(server)
    request.peer.answers_pings = False
    return request


async def expect_no_request(server: Server) -> None:
    await asyncio.sleep(REPLACEMENT)
    assert server.requests.empty()


@pytest.mark.parametrize("winner", range(3))
async def test_call_starts_beside_two_silent_attempts_and_any_response_wins(tmp_path: Path, winner: int) -> None:
    async with served(tmp_path) as (server, client):
        pending = call(client, IDEMPOTENT)
        requests = [await silence_next(server), await silence_next(server), await next_request(server)]
        requests[winner].respond()
        assert await pending == VALUE
        for request in requests[:2]:
            await asyncio.wait_for(request.peer.ended.wait(), REPLACEMENT)


async def test_stream_starts_beside_two_silent_attempts(tmp_path: Path) -> None:
    async with served(tmp_path) as (server, client):
        method = replace(WATCH, idempotent=True)
        stream = client._stream(method, [0], Options())
        item = asyncio.ensure_future(anext(stream))
        await silence_next(server)
        await silence_next(server)
        (await next_request(server)).start()
        assert await item == VALUE
        await stream.aclose()


async def test_call_has_no_fourth_attempt(tmp_path: Path) -> None:
    async with served(tmp_path) as (server, client):
        pending = call(client, IDEMPOTENT)
        requests = [await silence_next(server) for _ in range(3)]
        await expect_no_request(server)
        for request in requests:
            request.peer.close()
        assert "keeps losing its server" in str(await failure_of(pending, ErrorKind.CONNECTION, Executed.MAYBE))


async def test_no_attempt_starts_while_an_earlier_connection_answers_again(tmp_path: Path) -> None:
    async with served(tmp_path) as (server, client):
        pending = call(client, IDEMPOTENT)
        first = await silence_next(server)
        await silence_next(server)
        first.peer.answers_pings = True
        first.peer.write(first.stream, b"")
        await expect_no_request(server)
        first.peer.answers_pings = False
        (await asyncio.wait_for(server.requests.get(), 3 * REPLACEMENT)).respond()
        assert await pending == VALUE


async def test_lost_attempt_beside_a_silent_one_leaves_the_third(tmp_path: Path) -> None:
    async with served(tmp_path) as (server, client):
        pending = call(client, IDEMPOTENT)
        await silence_next(server)
        (await next_request(server)).peer.close()
        (await next_request(server)).respond()
        assert await pending == VALUE


@pytest.mark.parametrize("status", [Status.OVERLOADED, Status.UNKNOWN_METHOD, Status.PERMISSION_DENIED])
async def test_refusal_waits_for_the_silent_attempt_and_is_not_repeated(tmp_path: Path, status: Status) -> None:
    async with served(tmp_path) as (server, client):
        pending = call(client, IDEMPOTENT)
        first = await silence_next(server)
        (await next_request(server)).respond(status)
        await expect_no_request(server)
        first.respond()
        assert await pending == VALUE


async def test_failure_of_the_handler_ends_the_silent_attempt(tmp_path: Path) -> None:
    async with served(tmp_path) as (server, client):
        pending = call(client, IDEMPOTENT)
        first = await silence_next(server)
        (await next_request(server)).respond(Status.INTERNAL)
        await failure_of(pending, ErrorKind.INTERNAL, Executed.YES)
        await asyncio.wait_for(first.peer.ended.wait(), REPLACEMENT)


async def test_cancellation_ends_all_attempts(tmp_path: Path) -> None:
    async with served(tmp_path) as (server, client):
        pending = call(client, IDEMPOTENT)
        requests = [await silence_next(server), await silence_next(server)]
        await next_request(server)
        pending.cancel()
        for request in requests:
            await asyncio.wait_for(request.peer.ended.wait(), REPLACEMENT)
        assert not client._reconnector.connection.attempts


async def test_silence_timeout_delays_each_further_attempt(tmp_path: Path) -> None:
    async with served(tmp_path, silence_timeout=1.5 * REPLACEMENT) as (server, client):
        pending = call(client, IDEMPOTENT)
        for _ in range(2):
            await silence_next(server)
            await expect_no_request(server)
        (await next_request(server)).respond()
        assert await pending == VALUE
