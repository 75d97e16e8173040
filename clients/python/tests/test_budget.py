"""The memory budget of a worker, with a server that these tests play."""

import asyncio
from dataclasses import replace

import msgpack
import pytest
from played_server import FIRST_SERVER_STREAM, SERVER_LANE, STREAM_STEP, message_frames, played
from test_credit import DONE, ITEMS, OBEYS, UNARY, UPLOAD, head, lane_request, streaming
from test_handlers import Director
from test_nested_calls import DEPTH_FIELD

import rpcnet
from rpcnet import _budget, _intake, _machine
from rpcnet import _frames as wire
from rpcnet._errors import closed
from rpcnet._host import Host
from rpcnet._qmux import RESET, varints

KIB, MIB = 1 << 10, 1 << 20
BUDGET = 4 * MIB
SETTINGS = {"memory_budget": BUDGET, "max_message_size": MIB}
FIRST_WINDOW = 32 * KIB
LARGE_BYTES = 800 * KIB
STREAMS = [FIRST_SERVER_STREAM + STREAM_STEP * number for number in range(24)]
NUMBERED = replace(UPLOAD, fields=UNARY.fields)


def message(value):
    return message_frames(msgpack.packb(value))


def numbered_upload(number, item_bytes):
    items = message(bytes(item_bytes)) * (LARGE_BYTES // item_bytes) + wire.frame(wire.END)
    return wire.STREAMING + wire.frame(wire.REQUEST, head(NUMBERED)) + message({"data": number}) + items


def large_call(depth=0, size=LARGE_BYTES):
    fields = wire.with_field(wire.NO_FIELDS, DEPTH_FIELD, bytes([depth]))
    return wire.CALL + wire.frame(wire.REQUEST, head(UNARY, fields=fields)) + message({"data": bytes(size)})


async def result_of(server, stream):
    await server.read(stream, wire.RESPONSE)
    return msgpack.unpackb(await server.read(stream, wire.MESSAGE))


def budget_of(client):
    return client._reconnector.connection.session.host.budget


def is_idle(budget):
    return not (budget.used or budget._queues or budget._held_back or budget._with_window)


async def size_of(data):
    return len(data)


async def test_slow_upload_arrives_before_its_handler_reads(tmp_path, monkeypatch):
    monkeypatch.setattr(_intake, "exp", lambda _: 0)  # Earlier data has arrived long ago.
    stream, may_read = STREAMS[0], asyncio.Event()

    async def store(number, requests):
        await may_read.wait()
        return sum([len(request) async for request in requests])

    async with played(tmp_path, OBEYS, [(NUMBERED, store)], **SETTINGS) as (_, server):
        server.write(stream, numbered_upload(stream, KIB))
        await server.settle()
        assert server.sent(stream) >= LARGE_BYTES
        may_read.set()
        assert await result_of(server, stream) == LARGE_BYTES


@pytest.mark.parametrize("item_bytes", [KIB, 20 * KIB, 100 * KIB])
async def test_upload_to_an_idle_worker_gets_a_whole_window_after_its_first_one(tmp_path, item_bytes):
    async def store(*_):
        await asyncio.Event().wait()

    async with played(tmp_path, OBEYS, [(NUMBERED, store)], **SETTINGS) as (client, server):
        server.write(STREAMS[0], numbered_upload(0, item_bytes)[:FIRST_WINDOW])
        await server.settle()
        assert client._reconnector.connection.mux._streams[STREAMS[0]].limit >= MIB


@pytest.mark.parametrize("item_bytes", [KIB, 20 * KIB, 100 * KIB, LARGE_BYTES])
async def test_unread_uploads_stay_within_the_budget_and_can_be_read_in_any_order(tmp_path, item_bytes):
    turns = {stream: asyncio.Event() for stream in STREAMS}
    call_stream = STREAMS[-1] + STREAM_STEP

    async def store(number, requests):
        await turns[number].wait()
        return sum([len(request) async for request in requests])

    async with played(tmp_path, OBEYS, [(NUMBERED, store), (UNARY, size_of)], **SETTINGS) as (client, server):
        for stream in STREAMS:
            server.write(stream, numbered_upload(stream, item_bytes))
        await server.settle()
        assert BUDGET // 2 <= server.sent(*STREAMS) <= BUDGET + len(STREAMS) * FIRST_WINDOW

        server.write(SERVER_LANE, wire.LANE + lane_request(0))
        assert (await server.read(SERVER_LANE, wire.RESPONSE)).endswith(msgpack.packb(0))
        server.write(call_stream, large_call())
        assert await result_of(server, call_stream) == LARGE_BYTES
        for stream in reversed(STREAMS):
            turns[stream].set()
            assert await result_of(server, stream) == LARGE_BYTES
        assert is_idle(budget_of(client))


@pytest.mark.parametrize("item_bytes", [KIB, 16 * KIB, 20 * KIB, 100 * KIB, LARGE_BYTES])
async def test_all_calls_complete_with_the_smallest_budget(tmp_path, item_bytes):
    async def store(_, requests):
        return sum([len(request) async for request in requests])

    uploads, calls = STREAMS[:4], STREAMS[4:8]
    async with played(tmp_path, OBEYS, [(NUMBERED, store), (UNARY, size_of)], memory_budget=1) as (client, server):
        for stream in uploads:
            server.write(stream, numbered_upload(stream, item_bytes))
        for stream in calls:
            server.write(stream, large_call())
        assert [await result_of(server, stream) for stream in uploads + calls] == [LARGE_BYTES] * 8
        assert is_idle(budget_of(client))


async def test_handlers_that_stop_after_one_item_get_no_further_windows(tmp_path):
    item_bytes = 100 * KIB
    readers = []

    async def read_one(_, requests):
        readers.append(await anext(requests))
        await asyncio.Event().wait()

    async with played(tmp_path, OBEYS, [(NUMBERED, read_one)], memory_budget=1) as (_, server):
        for stream in STREAMS:
            server.write(stream, numbered_upload(stream, item_bytes))
        await server.settle()
        assert len(readers) == len(STREAMS)
        assert max(map(server.sent, STREAMS)) < item_bytes + 2 * FIRST_WINDOW


async def test_large_requests_wait_for_running_handlers_but_nested_and_small_ones_do_not(tmp_path, caplog):
    may_end = asyncio.Event()
    nested = STREAMS[-1] + STREAM_STEP

    async def hold(data):
        if len(data) == LARGE_BYTES:
            await may_end.wait()
        return len(data)

    async with played(tmp_path, OBEYS, [(UNARY, hold)], **SETTINGS) as (client, server):
        for stream in STREAMS:
            server.write(stream, large_call())
        await server.settle()
        assert BUDGET <= server.sent(*STREAMS) <= BUDGET + MIB + len(STREAMS) * FIRST_WINDOW
        assert caplog.text.count("`Config.memory_budget`") == 1

        server.write(SERVER_LANE, wire.LANE + lane_request(0))
        await server.read(SERVER_LANE, wire.RESPONSE)
        server.write(nested, large_call(depth=1, size=LARGE_BYTES - 1))
        assert await result_of(server, nested) == LARGE_BYTES - 1
        may_end.set()
        assert [await result_of(server, stream) for stream in STREAMS] == [LARGE_BYTES] * len(STREAMS)
        assert is_idle(budget_of(client))


async def test_idle_streams_and_their_arguments_leave_the_budget_to_others(tmp_path):
    watch = replace(ITEMS, fields=UNARY.fields)
    start = wire.STREAMING + wire.frame(wire.REQUEST, head(watch)) + message({"data": bytes(LARGE_BYTES)})
    unread = STREAMS[-1] + STREAM_STEP

    async def items(_):
        yield await asyncio.Event().wait()

    async def ignore(*_):
        await asyncio.Event().wait()

    async with played(tmp_path, OBEYS, [(watch, items), (NUMBERED, ignore)], **SETTINGS) as (_, server):
        for stream in STREAMS:
            server.write(stream, start + wire.frame(wire.END))
            await server.read(stream, wire.STARTED)
        server.write(unread, numbered_upload(0, KIB))
        await server.settle()
        assert server.sent(unread) > LARGE_BYTES


async def test_abandoned_read_and_cancelled_call_give_up_their_turn(tmp_path):
    gives_up = asyncio.Event()

    async def store(requests):
        reading = asyncio.ensure_future(anext(requests))
        await asyncio.wait([reading, waiting := asyncio.create_task(gives_up.wait())], return_when="FIRST_COMPLETED")
        waiting.cancel()
        if not reading.cancel():
            return "done"
        gives_up.clear()
        await asyncio.Event().wait()

    abandoned, upload, cancelled, call = STREAMS[:4]
    item = streaming(UPLOAD) + message(bytes(LARGE_BYTES))
    async with played(tmp_path, OBEYS, [(UPLOAD, store), (UNARY, size_of)], memory_budget=1) as (_, server):
        server.write(abandoned, item[:-1])
        await server.settle()
        gives_up.set()
        await server.settle()
        server.write(upload, item)
        await server.read(upload, wire.RESPONSE)
        assert await server.read(upload, wire.MESSAGE) == DONE

        server.write(cancelled, large_call()[:-1])
        await server.settle()
        server.write(call, large_call())
        await server.settle()
        assert server.sent(call) == FIRST_WINDOW
        server._send(varints(RESET, cancelled, 0, server.sent(cancelled)))
        assert await result_of(server, call) == LARGE_BYTES


async def test_connections_share_the_budget_and_free_it_when_they_end():
    async def hold(*_):
        await asyncio.Event().wait()

    host = Host([rpcnet.Service([(NUMBERED, hold)])], rpcnet.Config())
    directors = [Director(host, 0), Director(host, 0)]
    for director in directors:
        director.write(FIRST_SERVER_STREAM, numbered_upload(0, KIB)[: 10 * KIB])
    while host.budget.used <= 10 * KIB:
        await asyncio.sleep(0)
    for director in directors:
        director.mux.close(closed(rpcnet.Executed.NO))
    await asyncio.wait(host.tasks)
    assert is_idle(host.budget)


@pytest.mark.parametrize(
    ("memory", "budget"), [(None, 128 * MIB), (256 * MIB, 128 * MIB), (4096 * MIB, 512 * MIB), (1 << 40, 2048 * MIB)]
)
def test_default_is_an_eighth_of_the_memory(monkeypatch, memory, budget):
    monkeypatch.setattr(_budget, "usable_memory", lambda: memory)
    assert _budget.default_size.__wrapped__() == budget


@pytest.mark.parametrize(
    ("groups", "files", "limit"),
    [
        ("0::/\n", {"memory.max": "512\n"}, 512),
        ("0::/\n", {"memory.max": "max\n"}, None),
        ("0::/pod/app\n", {"pod/memory.max": "256\n", "pod/app/memory.max": "max\n"}, 256),
        ("5:cpu:/a\n4:memory:/docker/1f\n0::/\n", {"memory/memory.limit_in_bytes": "64\n"}, 64),
        ("0::/\n", {"memory.max": "max\n", "memory.high": "512\n"}, 512),
        ("0::/a/b\n", {"a/b/memory.max": "512\n", "a/memory.high": "256\n"}, 256),
        ("4:memory:/ecs/task\n", {"memory/memory.stat": "cache 0\nhierarchical_memory_limit 64\n"}, 64),
        ("4:cpu,memory:/\n", {"cpu,memory/memory.limit_in_bytes": "64\n"}, 64),
    ],
)
def test_lowest_limit_of_the_control_groups_applies(tmp_path, groups, files, limit):
    machine = _machine.usable_memory(tmp_path)
    for name, text in {"proc/self/cgroup": groups, **{f"sys/fs/cgroup/{it}": files[it] for it in files}}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert _machine.usable_memory(tmp_path) == (limit or machine)


@pytest.mark.parametrize("budget", [0, -1, float("nan")])
def test_budget_must_be_positive(budget):
    with pytest.raises(ValueError, match="memory_budget"):
        rpcnet.Config(memory_budget=budget)
