"""The depth that the calls of a handler carry."""

import asyncio

import msgpack
import pytest
from played_server import FIRST_STREAM, LANE, SERVER_LANE, played
from test_credit import (
    DONE,
    LIMITS,
    UNARY,
    call,
    check_overload_is_not_repeated,
    fields_of,
    head,
    lane_response,
    response,
    upload,
)

from rpcnet import _frames as wire
from rpcnet._errors import Status

# These numbers are from docs/WIRE.md, and not from the package.
DEPTH_FIELD, UNKNOWN_FIELD = 0x0E, 0x0F


def request(fields):
    encoded = wire.NO_FIELDS
    for tag, value in fields.items():
        encoded = wire.with_field(encoded, tag, value)
    return wire.LANE + wire.frame(wire.REQUEST, head(UNARY, fields=encoded) + msgpack.packb({"data": b""}))


@pytest.mark.parametrize(
    ("fields", "depth"),
    [
        ({}, 1),
        ({DEPTH_FIELD: b""}, 1),
        ({DEPTH_FIELD: b"\x03", UNKNOWN_FIELD: b"later"}, 4),
        ({DEPTH_FIELD: b"\xff"}, 255),
    ],
)
async def test_call_of_a_handler_is_one_level_deeper(tmp_path, fields, depth):
    async def nest(_):
        await call(client)
        return await upload(client, [])

    async with played(tmp_path, LIMITS, [(UNARY, nest)]) as (client, server):
        server.write(SERVER_LANE, request(fields))
        assert await fields_of(server, LANE) == {DEPTH_FIELD: bytes([depth])}
        server.write(LANE, lane_response(Status.OK, DONE))
        assert await fields_of(server, FIRST_STREAM) == {DEPTH_FIELD: bytes([depth])}
        server.write(FIRST_STREAM, response())
        assert (await server.read(SERVER_LANE, wire.RESPONSE)).endswith(DONE)


async def test_call_after_the_end_of_its_handler_has_no_depth(tmp_path):
    has_ended = asyncio.Event()
    tasks = []

    async def call_later():
        await has_ended.wait()
        return await call(client)

    async def spawn(_):
        tasks.append(asyncio.create_task(call_later()))

    async with played(tmp_path, LIMITS, [(UNARY, spawn)]) as (client, server):
        server.write(SERVER_LANE, request({DEPTH_FIELD: b"\x03"}))
        await server.read(SERVER_LANE, wire.RESPONSE)
        has_ended.set()
        assert await fields_of(server, LANE) == {}
        server.write(LANE, lane_response(Status.OK, DONE))
        assert await tasks[0] == "done"


async def test_call_that_is_refused_for_its_depth_is_not_repeated(tmp_path):
    await check_overload_is_not_repeated(tmp_path, b"calls are nested too deeply: see `with_memory_budget`")
