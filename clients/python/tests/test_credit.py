"""The frames of credit and of waiting for memory, with a server that these tests play."""

import asyncio
import struct
import time
from dataclasses import replace

import msgpack
import pytest
from conftest import failure_of
from played_server import (
    CONTROL,
    FIRST_SERVER_STREAM,
    FIRST_STREAM,
    LANE,
    SERVER_CONTROL,
    SERVER_LANE,
    STREAM_STEP,
    message_frames,
    played,
)

import rpcnet
from rpcnet import ErrorKind, Executed, codec
from rpcnet import _frames as wire
from rpcnet._call import Options
from rpcnet._errors import Status
from rpcnet._frames import frame

# These numbers are from docs/WIRE.md, and not from the package.
OBEYS, LIMITS = 1 << 9, 1 << 9 | 1 << 10
CREDIT, ALLOWANCE, SIZE, PROBE, CONTINUE = 0x0B, 0x0C, 0xA3, 0xA4, 0xA5
SIZE_FIELD, WAITING_FIELD, CREDIT_FIELD = 0x0B, 0x0C, 0x0D
FIRST_LIMIT = 16 << 10
GRANT = struct.Struct("<QQB")
BUDGET_FULL = b"memory budget full: see `with_memory_budget`"

UNARY = rpcnet.Method("Flow.unary", 1, codec.Fields(codec.Field("data", "data", codec.OPAQUE)), codec.OPAQUE, codec.STR)
ITEMS = replace(UNARY, name="Flow.items", id=2, fields=codec.Fields(), streams_responses=True)
UPLOAD = replace(UNARY, name="Flow.upload", id=3, fields=codec.Fields(), requests=codec.OPAQUE)
ONE, TWO, THREE, FOUR = (FIRST_STREAM + STREAM_STEP * number for number in range(4))
STARTED = frame(wire.STARTED, wire.NO_FIELDS)
NO_ARGUMENTS = msgpack.packb({})
DONE = msgpack.packb("done")


def grant(stream, limit):
    return frame(CREDIT, GRANT.pack(stream, limit, 0))


def response(status=Status.OK, message=DONE):
    return frame(wire.RESPONSE, wire.RESPONSE_HEAD.pack(0, status) + wire.NO_FIELDS) + frame(wire.MESSAGE, message)


def lane_response(status, message):
    return frame(wire.RESPONSE, wire.RESPONSE_HEAD.pack(0, status) + wire.NO_FIELDS + message)


def call(client, data=b"", **options):
    return asyncio.create_task(client._call(UNARY, [data], Options(**options)))


def upload(client, requests):
    return asyncio.create_task(client._call(UPLOAD, [], Options(), requests))


async def fields_of(server, stream):
    return wire.read_fields(await server.read(stream, wire.REQUEST), wire.REQUEST_HEAD.size)[0]


async def finish(server, stream, task):
    server.write(stream, response())
    assert await task == "done"


async def test_server_that_sets_no_limits_gets_no_sizes(tmp_path):
    async with played(tmp_path, OBEYS) as (client, server):
        assert server.client_features & LIMITS == OBEYS
        uploading = upload(client, [bytes(50_000)])
        assert await fields_of(server, ONE) == {}
        for kind in (wire.MESSAGE, wire.MESSAGE, wire.END):
            await server.read(ONE, kind)
        await finish(server, ONE, uploading)

        calling = call(client, bytes(100_000))
        assert await fields_of(server, TWO) == {}
        server.write(TWO, response(Status.OVERLOADED, BUDGET_FULL))
        await failure_of(calling, ErrorKind.OVERLOADED, Executed.NO)
        assert CONTROL not in server.ended


async def test_requests_stop_at_their_limit_and_large_ones_follow_their_size(tmp_path):
    # MessagePack adds three bytes.
    requests = [bytes((8 << 10) - 3), bytes((8 << 10) - 2), bytes(50_000)]
    async with played(tmp_path, LIMITS) as (client, server):
        uploading = upload(client, requests)
        assert await server.offsets(ONE) == [FIRST_LIMIT]
        server.write(CONTROL, grant(ONE, 30_000) + grant(ONE, 20_000) + grant(TWO, 40_000))
        assert await server.offsets(ONE) == [30_000]
        server.write(CONTROL, grant(ONE, 2**64 - 1))
        for kind in (wire.REQUEST, wire.MESSAGE, wire.MESSAGE):
            await server.read(ONE, kind)
        for _ in range(2):
            assert await server.read(ONE, SIZE) == wire.U32.pack(len(await server.read(ONE, wire.MESSAGE)))
        await server.read(ONE, wire.END)
        await finish(server, ONE, uploading)


async def test_one_stream_at_a_time_uses_the_allowance(tmp_path):
    allowance, requests = 100_000, [bytes(200_000)]
    async with played(tmp_path, LIMITS) as (client, server):
        server.write(CONTROL, frame(ALLOWANCE, wire.U32.pack(allowance)))
        await server.settle()
        first = upload(client, requests)
        assert await server.offsets(ONE) == [allowance]

        server.write(CONTROL, grant(ONE, allowance - 1))
        await server.settle()
        second = upload(client, requests)
        assert await server.offsets(ONE, TWO) == [allowance, FIRST_LIMIT]
        await finish(server, TWO, second)

        server.write(CONTROL, grant(ONE, allowance))
        await server.settle()
        third = upload(client, requests)
        assert await server.offsets(THREE) == [allowance]

        await finish(server, THREE, third)
        fourth = upload(client, requests)
        assert await server.offsets(FOUR) == [allowance]
        await finish(server, FOUR, fourth)
        await finish(server, ONE, first)


async def test_probe_is_answered_when_the_application_awaits_the_next_item(tmp_path):
    async with played(tmp_path, LIMITS) as (client, server):
        items = client._stream(ITEMS, [], Options())
        first = asyncio.create_task(anext(items))
        await server.read(ONE, wire.REQUEST)
        server.write(ONE, STARTED + frame(wire.MESSAGE, b"\x01") + frame(PROBE))
        assert await first == 1
        await server.settle()
        assert not server.has_unread(CONTROL)

        second = asyncio.create_task(anext(items))
        assert await server.read(CONTROL, CREDIT) == GRANT.pack(ONE, 0, 1)
        server.write(ONE, frame(wire.MESSAGE, b"\x02"))
        assert await second == 2


async def test_each_credit_frame_restarts_the_timeout_of_an_upload(tmp_path):
    timeout = 1.0
    async with played(tmp_path, LIMITS, timeout=timeout) as (client, server):
        uploading = upload(client, [b"row"])
        await server.settle()
        for _ in range(7):
            reported_at = time.monotonic()
            server.write(CONTROL, grant(ONE, 0))
            is_done, _ = await asyncio.wait([uploading], timeout=timeout / 5)
            assert not is_done
        await failure_of(uploading, ErrorKind.DEADLINE_EXCEEDED, Executed.MAYBE)
        assert time.monotonic() - reported_at >= timeout


async def test_credit_does_not_move_the_deadline_of_an_upload(tmp_path):
    async with played(tmp_path, LIMITS) as (client, server):
        uploading = asyncio.create_task(client._call(UPLOAD, [], Options(timeout=0.5), [b"row"]))
        await server.read(ONE, wire.REQUEST)
        while not uploading.done():
            server.write(CONTROL, grant(ONE, 0))
            await server.settle()
        await failure_of(uploading, ErrorKind.DEADLINE_EXCEEDED)


async def refused(client, server, **options):
    """Returns a small call that waits for memory on the first stream."""
    calling = call(client, **options)
    await server.read(LANE, wire.REQUEST)
    server.write(LANE, lane_response(Status.OVERLOADED, BUDGET_FULL))
    assert WAITING_FIELD in await fields_of(server, ONE)
    return calling


async def test_refused_call_waits_for_memory_without_using_up_its_attempts(tmp_path):
    data = bytes(100_000)
    size = wire.U32.pack(len(msgpack.packb({"data": data})))
    async with played(tmp_path, LIMITS) as (client, server):
        calling = call(client, data, metadata={"key": "value"})
        stream = FIRST_STREAM
        fields = await fields_of(server, stream)
        metadata = {wire.METADATA_FIELD: fields[wire.METADATA_FIELD]}
        assert fields == metadata | {SIZE_FIELD: size}
        await server.read(stream, wire.FRAGMENT)
        for _ in range(5):
            server.write(stream, response(Status.OVERLOADED, BUDGET_FULL))
            stream += STREAM_STEP
            assert await fields_of(server, stream) == metadata | {WAITING_FIELD: size}
            await server.settle()
            assert not server.has_unread(stream)
        server.write(stream, frame(CONTINUE))
        message = await server.read(stream, wire.FRAGMENT) + await server.read(stream, wire.MESSAGE)
        assert msgpack.unpackb(message) == {"data": data}
        await finish(server, stream, calling)


async def test_call_that_expires_while_it_waits_for_memory_has_not_run(tmp_path):
    async with played(tmp_path, LIMITS) as (client, server):
        error = await failure_of(await refused(client, server, timeout=0.5), ErrorKind.DEADLINE_EXCEEDED, Executed.NO)
        assert "with_memory_budget" in str(error)


@pytest.mark.parametrize(("is_sent", "executed"), [(False, Executed.NO), (True, Executed.MAYBE)])
async def test_waiting_call_may_have_run_only_after_its_message(tmp_path, is_sent, executed):
    async with played(tmp_path, LIMITS) as (client, server):
        calling = await refused(client, server)
        if is_sent:
            server.write(ONE, frame(CONTINUE))
            await server.read(ONE, wire.MESSAGE)
        await client.close(0)
        await failure_of(calling, ErrorKind.CANCELLED, executed)


async def check_overload_is_not_repeated(tmp_path, description):
    async with played(tmp_path, LIMITS) as (client, server):
        calling = call(client)
        await server.read(LANE, wire.REQUEST)
        server.write(LANE, lane_response(Status.OVERLOADED, description))
        await failure_of(calling, ErrorKind.OVERLOADED, Executed.NO)


async def test_other_overload_is_not_repeated(tmp_path):
    await check_overload_is_not_repeated(tmp_path, b"too many calls")


async def test_streaming_calls_at_their_limit_leave_streams_for_unary_calls(tmp_path):
    # The limit of streaming calls is 49 lower.
    async with played(tmp_path, LIMITS, streams=50) as (client, server):
        first, second = upload(client, []), upload(client, [])
        await server.read(ONE, wire.REQUEST)
        calling = call(client, bytes(100_000))
        assert SIZE_FIELD in await fields_of(server, TWO)
        await finish(server, TWO, calling)
        await finish(server, ONE, first)
        await server.read(THREE, wire.REQUEST)
        await finish(server, THREE, second)


def head(method, id=0, fields=wire.NO_FIELDS):
    return wire.REQUEST_HEAD.pack(id, 0, method.id) + fields


def streaming(method, fields=wire.NO_FIELDS):
    return wire.STREAMING + frame(wire.REQUEST, head(method, fields=fields)) + frame(wire.MESSAGE, NO_ARGUMENTS)


def lane_request(id):
    return frame(wire.REQUEST, head(UNARY, id) + msgpack.packb({"data": b""}))


async def test_callback_does_not_wait_for_memory(tmp_path):
    async def call_back(_):
        return (await failure_of(call(client), ErrorKind.OVERLOADED, Executed.NO)).message

    async with played(tmp_path, LIMITS, [(UNARY, call_back)]) as (client, server):
        server.write(SERVER_LANE, wire.LANE + lane_request(0))
        await server.read(LANE, wire.REQUEST)
        server.write(LANE, lane_response(Status.OVERLOADED, BUDGET_FULL))
        assert BUDGET_FULL in await server.read(SERVER_LANE, wire.RESPONSE)


async def test_large_callback_of_a_streaming_handler_does_not_wait_for_memory(tmp_path):
    async def items():
        yield (await failure_of(call(client, bytes(100_000)), ErrorKind.OVERLOADED, Executed.NO)).message

    async with played(tmp_path, LIMITS, [(ITEMS, items)]) as (client, server):
        server.write(FIRST_SERVER_STREAM, streaming(ITEMS) + frame(wire.END))
        assert SIZE_FIELD in await fields_of(server, ONE)
        server.write(ONE, response(Status.OVERLOADED, BUDGET_FULL))
        await server.read(FIRST_SERVER_STREAM, wire.STARTED)
        assert BUDGET_FULL in await server.read(FIRST_SERVER_STREAM, wire.MESSAGE)


@pytest.mark.parametrize("has_field", [True, False])
async def test_responses_stop_at_their_limit_if_the_caller_sets_one(tmp_path, has_field):
    async def items():
        for _ in range(10):
            yield bytes(10_000)

    stream = FIRST_SERVER_STREAM
    fields = struct.pack("<BHBHI", 1, 7, CREDIT_FIELD, 4, 1000) if has_field else wire.NO_FIELDS
    async with played(tmp_path, OBEYS, [(ITEMS, items)]) as (_, server):
        assert server.worker_features & LIMITS == OBEYS
        server.write(stream, streaming(ITEMS, fields) + frame(wire.END))
        await server.read(stream, wire.STARTED)
        if has_field:
            assert await server.offsets(stream) == [1000]
            server.write(SERVER_CONTROL, grant(stream, 50_000) + grant(stream, 2000))
            assert await server.offsets(stream) == [50_000]
            server.write(SERVER_CONTROL, grant(stream, 200_000))
        await server.changed.until(lambda: stream in server.ended)


async def test_worker_reports_while_a_handler_takes_requests(tmp_path, monkeypatch):
    monkeypatch.setattr("rpcnet._progress.REPORT_INTERVAL", 0)
    turns = asyncio.Semaphore(0)

    async def read(requests):
        await turns.acquire()
        async for _ in requests:
            await turns.acquire()

    stream = FIRST_SERVER_STREAM
    async with played(tmp_path, OBEYS, [(UPLOAD, read)]) as (_, server):
        server.write(stream, streaming(UPLOAD) + frame(wire.MESSAGE, b"\x01") * 3 + frame(wire.END))
        for _ in range(3):
            await server.settle()
            assert not server.has_unread(SERVER_CONTROL)
            turns.release()
            assert await server.read(SERVER_CONTROL, CREDIT) == GRANT.pack(stream, 0, 0)


async def test_handler_that_computes_between_requests_lets_other_calls_run(tmp_path):
    has_started, has_other_call = asyncio.Event(), asyncio.Event()

    async def compute(requests):
        has_started.set()
        async for _ in requests:
            if has_other_call.is_set():
                return "done"
            time.sleep(0.005)  # noqa: ASYNC251
        return "too late"

    async def other(_):
        has_other_call.set()

    stream = FIRST_SERVER_STREAM
    async with played(tmp_path, OBEYS, [(UPLOAD, compute), (UNARY, other)]) as (_, server):
        server.write(stream, streaming(UPLOAD) + frame(wire.MESSAGE, b"\x01") * 500 + frame(wire.END))
        await has_started.wait()
        server.write(SERVER_LANE, wire.LANE + lane_request(0))
        await server.read(stream, wire.RESPONSE)
        assert await server.read(stream, wire.MESSAGE) == DONE


async def test_worker_completes_uploads_whose_handlers_wait_their_turn(tmp_path):
    pool = asyncio.Semaphore(0)

    async def store(requests):
        async with pool:
            return sum([len(request) async for request in requests])

    async def open_pool(_):
        pool.release()

    streams = [FIRST_SERVER_STREAM + STREAM_STEP * number for number in range(32)]
    requests = message_frames(msgpack.packb(bytes(64 << 10))) * 48 + frame(wire.END)
    async with played(tmp_path, OBEYS, [(UPLOAD, store), (UNARY, open_pool)]) as (_, server):
        for stream in streams:
            server.write(stream, streaming(UPLOAD) + requests)
        server.write(SERVER_LANE, wire.LANE + lane_request(0))
        for stream in streams:
            await server.read(stream, wire.RESPONSE)
            assert await server.read(stream, wire.MESSAGE) == msgpack.packb(3 << 20)


async def test_streaming_calls_do_not_count_against_the_default_limit_of_calls(tmp_path):
    calls_max, is_open = rpcnet.Config().max_calls, asyncio.Event()

    async def wait(_):
        await is_open.wait()

    async with played(tmp_path, OBEYS, [(UPLOAD, wait), (UNARY, wait)]) as (_, server):
        before, excess, after = (FIRST_SERVER_STREAM + STREAM_STEP * number for number in range(3))
        server.write(before, streaming(UPLOAD))
        await server.settle()
        server.write(SERVER_LANE, wire.LANE + b"".join(map(lane_request, range(calls_max))))
        await server.settle()
        server.write(after, streaming(UPLOAD))
        server.write(excess, wire.CALL + frame(wire.REQUEST, head(UNARY)))
        assert wire.RESPONSE_HEAD.unpack_from(await server.read(excess, wire.RESPONSE)) == (0, Status.OVERLOADED)
        assert b"`Config.max_calls`" in await server.read(excess, wire.MESSAGE)
        await server.settle()
        assert not server.has_unread(SERVER_LANE) and not server.has_unread(after)
