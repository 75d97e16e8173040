"""The memory of calls that a client cannot send yet."""

import asyncio
import random
import tracemalloc
from dataclasses import dataclass, replace

import msgpack
import pytest
from played_server import CONTROL, played
from test_credit import ITEMS, LIMITS, ONE, UNARY, call, finish, grant

from rpcnet import _frames as wire
from rpcnet._call import Options
from rpcnet._sharing import share

MIB = 1 << 20
CALLS = 100
DATA = random.Random(0).randbytes(MIB)


async def message_of(server, stream, size):
    fragments = [await server.read(stream, wire.FRAGMENT) for _ in range((size - 1) // wire.PART_BYTES)]
    return b"".join([*fragments, await server.read(stream, wire.MESSAGE)])


@pytest.mark.parametrize("is_streaming", [False, True])
@pytest.mark.parametrize("streams", [50, 1156], ids=["for permits", "for the link"])
async def test_waiting_calls_share_their_bytes(tmp_path, streams, is_streaming):
    async def start(number):
        if is_streaming:
            return await anext(client._stream(replace(ITEMS, fields=UNARY.fields), [[number, DATA]], Options()))
        return await client._call(UNARY, [[number, DATA]], Options())

    async with played(tmp_path, LIMITS, streams=streams) as (client, _):
        client._reconnector.connection.mux.set_paused(True)
        tracemalloc.start()
        try:
            calls = [asyncio.create_task(start(number)) for number in range(CALLS)]
            for _ in range(CALLS):
                await asyncio.sleep(0)
            used, _ = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
        assert not any(it.done() for it in calls)
        for it in calls:
            it.cancel()
        await asyncio.wait(calls)
    assert used < CALLS * MIB / 16


@pytest.mark.parametrize("size", [wire.PART_BYTES, 100_000, MIB])
async def test_waiting_call_sends_its_arguments_as_they_were_at_its_start(tmp_path, size):
    buffer = bytearray(DATA[:size])
    arguments = [DATA[:size], buffer, {"again": DATA[:size]}, "end"]
    expected = msgpack.packb({"data": arguments})
    async with played(tmp_path, LIMITS) as (client, server):
        calling = call(client, arguments)
        await asyncio.sleep(0)
        buffer[:] = bytes(size)
        arguments.clear()
        await server.read(ONE, wire.REQUEST)
        assert await message_of(server, ONE, len(expected)) == expected
        await finish(server, ONE, calling)


async def test_end_of_a_streaming_call_follows_its_shared_arguments(tmp_path):
    expected = msgpack.packb({"data": DATA})
    async with played(tmp_path, LIMITS) as (client, server):
        first = asyncio.create_task(anext(client._stream(replace(ITEMS, fields=UNARY.fields), [DATA], Options())))
        await server.read(ONE, wire.REQUEST)
        server.write(CONTROL, grant(ONE, 2 * MIB))
        assert await server.read(ONE, wire.SIZE) == wire.U32.pack(len(expected))
        assert await message_of(server, ONE, len(expected)) == expected
        await server.read(ONE, wire.END)
        first.cancel()
        await asyncio.wait([first])


def test_bytes_in_a_struct_are_shared_only_if_the_message_has_them():
    @dataclass(slots=True)
    class Image:
        skipped: bytes
        pixels: bytes

    message = msgpack.packb({"pixels": DATA})
    shared = share(message, [Image(DATA[:-1] + b"!", DATA)])
    assert bytes(shared) == message
    assert [part is DATA for part in shared.parts] == [False, True, False]
