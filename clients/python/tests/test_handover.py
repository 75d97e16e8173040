"""A resumed stream takes over its slot at a worker."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from struct import pack
from typing import Any

import msgpack
import pytest
from test_peers import data, serve_script

from rpcnet import _frames as wire
from rpcnet._call import Method
from rpcnet._errors import Status
from rpcnet._frames import frame
from rpcnet._handover import StreamCall
from rpcnet._slots import Pool
from rpcnet.codec import STR, Field, Fields

METHOD = Method("Model.tokens", 1, Fields(Field("at", "at", STR)), STR, STR, streams_responses=True, resume="at")


def call_in(pool: Pool, ticket: bytes = b"", method_id: int = METHOD.id) -> StreamCall:
    return StreamCall(pool, method_id, ticket, lambda: None)


async def full_pool() -> tuple[Pool, StreamCall, asyncio.Future[None]]:
    """Returns a pool, the stream in its only slot, and the turn of a waiting call."""
    pool = Pool(1)
    first = call_in(pool)
    await first.acquire("old", False)
    turn = pool.request("rival").turn
    assert turn
    return pool, first, turn


@pytest.mark.parametrize("has_passed_queue", [False, True])
async def test_resumption_follows_the_lingering_work_and_precedes_waiting_calls(has_passed_queue: bool) -> None:
    pool, first, rival = await full_pool()
    end_work = first.keep()
    first.end(was_interrupted=True)
    second = call_in(pool, first.ticket)
    acquiring = asyncio.create_task(second.acquire("new", has_passed_queue))
    await asyncio.sleep(0)
    assert first.is_superseded and not acquiring.done()
    end_work()
    assert await acquiring and not rival.done()
    second.end(was_interrupted=False)
    assert rival.done() and not pool.streams


@pytest.mark.parametrize("was_interrupted", [False, True])
async def test_slot_is_kept_only_after_an_interruption(was_interrupted: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("rpcnet._handover.SLOT_KEPT_FOR", 0)
    pool, first, rival = await full_pool()
    first.end(was_interrupted)
    assert rival.done() != was_interrupted
    await rival
    assert not pool.streams


async def test_wrong_ticket_takes_no_slot() -> None:
    pool, first, _ = await full_pool()
    for other in (call_in(pool, bytes(16)), call_in(pool, first.ticket[:-1]), call_in(pool, first.ticket, 2)):
        assert not await other.acquire("other", True)
        other.end(was_interrupted=True)
    assert not first.is_superseded


def request(stream_id: int, metadata: wire.Metadata) -> bytes:
    head = frame(wire.REQUEST, wire.REQUEST_HEAD.pack(0, 0, METHOD.id) + wire.write_fields(metadata))
    return data(stream_id, wire.STREAMING + head + frame(wire.MESSAGE, msgpack.packb({"at": f"item {stream_id}"})))


async def test_director_finds_the_slot_and_supersedes_its_call(
    api: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    greeting = wire.CONTROL + wire.hello(0, 1 << 20, is_duplex=True, features=wire.SLOTS)
    monkeypatch.setattr("test_peers.SERVER_CONTROL", data(1, greeting))

    async def tokens(at: str) -> AsyncIterator[str]:
        yield at
        await asyncio.Event().wait()

    async def script(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, _: object) -> None:
        writer.write(request(5, {}))
        await reader.readuntil(b"rpcnet-ticket\x10\x00")
        ticket = await reader.readexactly(16)
        lookups = b"".join(frame(wire.LOOKUP, pack("<Q", METHOD.id) + asked) for asked in (bytes(16), ticket))
        writer.write(data(1, lookups, len(greeting)))
        await reader.readuntil(frame(wire.LOOKUP, b"\x00"))
        await reader.readuntil(frame(wire.LOOKUP, b"\x01"))
        writer.write(request(9, {"rpcnet-ticket": bytes(16), "rpcnet-ticket-only": ""}))
        await reader.readuntil(frame(wire.RESPONSE, wire.RESPONSE_HEAD.pack(0, Status.OVERLOADED) + wire.NO_FIELDS))
        writer.write(request(13, {"rpcnet-ticket": ticket, "rpcnet-ticket-only": ""}))
        stopped = frame(wire.RESPONSE, wire.RESPONSE_HEAD.pack(0, Status.STOPPED) + wire.NO_FIELDS)
        await reader.readuntil(stopped + frame(wire.MESSAGE, b"superseded"))
        await reader.readuntil(b"item 13")

    await serve_script(api, tmp_path, script, [(METHOD, tokens)], max_calls=1)
