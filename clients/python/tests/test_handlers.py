"""Plain handlers, slots, load reports and the options of methods, called by directors that these tests play."""

import asyncio
import functools
import json
import os
import struct
import subprocess
import sys
import threading
from contextlib import asynccontextmanager
from dataclasses import replace

import msgpack
import pytest
from conftest import until
from test_peers import PARAMETERS

import rpcnet
from rpcnet import _frames as wire
from rpcnet import _qmux as qmux
from rpcnet import codec
from rpcnet._call import Call, Options
from rpcnet._connection import Connection
from rpcnet._errors import Status
from rpcnet._frames import frame
from rpcnet._host import Host
from rpcnet._identity import certificate_names, is_allowed

UNARY = rpcnet.Method("Model.unary", 1, codec.Fields(), codec.OPAQUE, codec.STR)
ITEMS = replace(UNARY, name="Model.items", id=2, streams_responses=True)
BOTH = replace(ITEMS, name="Other.both", id=3, requests=codec.OPAQUE)
CONTROL, LANE, STREAM = 1, 5, 9
TRANSFER = struct.Struct("<BIIhI")


class Director:
    """The other end of a connection without a socket."""

    def __init__(self, host, features, config=None):
        self.mux = Connection(config or rpcnet.Config(), host, lambda _: None).mux
        self.sent = dict.fromkeys([CONTROL, LANE, STREAM], 0)
        self.received = {id: bytearray() for id in self.sent}
        self.mux.send = lambda records: self._receive(b"".join(records))
        self.mux.set_paused(False)
        self.mux.receive(PARAMETERS[qmux.varint_size(PARAMETERS[0]) :])
        self.write(CONTROL, wire.CONTROL + wire.hello(0, 1 << 20, True, features))
        self.write(LANE, wire.LANE)

    def _receive(self, frames):
        at = 0
        while at < len(frames):
            kind, at = qmux.read_varint(frames, at)
            if kind & ~qmux.STREAM_FLAGS == qmux.STREAM:
                id, _, data, at = qmux.read_stream_frame(kind, frames, at)
                self.received[id] += data
            else:
                *_, at = qmux.read_other_frame(kind, frames, at)

    def write(self, id, data):
        self.mux.receive(qmux.varints(0x0E, id, self.sent[id], len(data)) + data)
        self.sent[id] += len(data)

    async def read(self, id, kind):
        inbox = self.received[id]
        await until(lambda: inbox)
        assert inbox[0] == kind
        end = 4 + int.from_bytes(inbox[1:4], "little")
        payload = bytes(inbox[4:end])
        del inbox[:end]
        return payload

    def call(self, id, time_left_ms=0):
        self.write(LANE, frame(wire.REQUEST, wire.REQUEST_HEAD.pack(id, time_left_ms, UNARY.id) + b"\x00\x80"))

    def cancel(self, id):
        self.write(LANE, frame(wire.CANCEL, wire.U32.pack(id)))

    async def response(self):
        return wire.RESPONSE_HEAD.unpack_from(await self.read(LANE, wire.RESPONSE))

    async def open(self, method):
        head = frame(wire.REQUEST, wire.REQUEST_HEAD.pack(0, 0, method.id) + b"\x00")
        self.write(STREAM, wire.STREAMING + head + frame(wire.MESSAGE, b"\x80"))
        await self.read(STREAM, wire.STARTED)

    def stop_stream(self):
        self.mux.receive(qmux.varints(qmux.STOP, STREAM, 0))


@asynccontextmanager
async def directors(handlers, slots=None, features=0):
    host = Host([rpcnet.Service(handlers)], rpcnet.Config(), slots)
    both = [Director(host, features), Director(host, features)]
    yield both
    for director in both:
        director.mux.close(rpcnet.RpcError(rpcnet.ErrorKind.CANCELLED, rpcnet.Executed.NO, ""))


class Work:
    def __init__(self):
        self.started = 0
        self.may_end = threading.Event()

    def plain(self):
        self.started += 1
        assert self.may_end.wait(60)

    async def to_thread(self):
        await asyncio.to_thread(self.plain)

    async def batched(self):
        await rpcnet.batched(max_size=1)(lambda _: [self.plain()])(None)

    @rpcnet.batched(max_size=1)
    def batched_handler(self, _=None):
        return [self.plain()]


async def test_batched_handler_returns_large_values_and_errors_and_keeps_its_decorators(api, targets):
    @rpcnet.batched(max_size=4)
    def shout(texts):
        special = {"large": "A" * 100_000, "error": api.StringException("own error"), "type": 5}
        return [special.get(text, text) for text in texts]

    @functools.wraps(shout)
    async def wrapped(text):
        return (await shout(text)).upper()

    for handler, expected in ((shout, "a"), (wrapped, "A")):
        async with rpcnet.Client(
            targets["unix"], services=[rpcnet.Service([(api._Callback_shout, handler)])]
        ) as client:
            calls = map(api.BehaviourClient(client).call_back, ["a", "large", "error", "type"])
            small, large, error, mistyped = await asyncio.gather(*calls, return_exceptions=True)
        assert (small, len(large)) == (expected, 100_000)
        assert "own error" in str(error) and "the handler failed" in str(mistyped)


@pytest.mark.parametrize("kind", ["plain", "to_thread", "batched", "batched_handler"])
async def test_work_of_a_cancelled_call_keeps_its_slot_from_all_directors(kind):
    work = Work()
    async with directors([(UNARY, getattr(work, kind))], slots=1) as (first, second):
        first.call(0)
        await until(lambda: work.started)
        first.cancel(0)
        assert await first.response() == (0, Status.CANCELLED)
        second.call(0, time_left_ms=50)
        second.call(1)
        assert (await second.response(), work.started) == ((0, Status.EXPIRED), 1)
        work.may_end.set()
        assert await second.response() == (1, Status.OK)


async def test_slots_move_to_the_director_that_claims_them():
    async with directors([(UNARY, int), (ITEMS, list)], {"Model.unary": 2}, wire.SLOTS) as (first, second):
        for director, granted in ((first, 2), (second, 0)):
            assert wire.read_hello(await director.read(CONTROL, wire.HELLO))[2] & wire.SLOTS
            assert await director.read(CONTROL, wire.POOLS) == struct.pack("<IIHQ", 2, granted, 1, UNARY.id)
        second.write(CONTROL, frame(wire.DEMAND, TRANSFER.pack(0, 0, 3, -5, wire.U32_MAX)))
        assert TRANSFER.unpack(await first.read(CONTROL, wire.OFFER)) == (0, 0, 3, -5, wire.U32_MAX)
        # The first director never answers.
        assert TRANSFER.unpack(await second.read(CONTROL, wire.OFFER)) == (0, 2, 0, 0, 0)
        second.write(CONTROL, frame(wire.DEMAND, TRANSFER.pack(1, 0, 0, 0, 0)))
        await until(lambda: "unknown pool" in str(second.mux.error))


@pytest.mark.parametrize("slots", [0, 1.5, {"Mod": 1}, {(): 1}, {"Model": 1, ("Other", "Model.items"): 1}])
def test_invalid_slots_are_refused(slots):
    with pytest.raises(ValueError, match="invalid `slots`"):
        rpcnet.Worker("w", "unix:none", [rpcnet.Service([(it, list) for it in (UNARY, ITEMS, BOTH)])], slots=slots)


def test_fewer_slots_than_a_batch_cause_a_warning(caplog):
    service = rpcnet.Service([(UNARY, rpcnet.batched(max_size=8)(lambda inputs: inputs))])
    rpcnet.Worker("w", "unix:none", [service], rpcnet.Config(max_calls=4))
    assert "the batches of Model.unary never fill" in caplog.text


async def test_load_counts_the_calls_of_other_directors():
    async def wait():
        yield await asyncio.Event().wait()

    async with directors([(UNARY, int), (ITEMS, wait)], features=wire.WANTS_LOAD) as (first, second):
        await first.open(ITEMS)
        for director, load in ((first, 0), (second, 1)):
            director.call(0)
            assert await director.response() == (0, Status.OK)
            assert await director.read(LANE, wire.LOAD) == wire.U32.pack(load)


async def test_plain_generator_runs_on_one_thread_and_keeps_its_slot_until_it_is_closed():
    threads, work = set(), Work()

    def count():
        try:
            while True:
                threads.add(threading.get_ident())
                yield rpcnet.Context.current().has_ended
        finally:
            threads.add(threading.get_ident())
            work.plain()

    async with directors([(UNARY, int), (ITEMS, count)], slots=1) as (director, _):
        await director.open(ITEMS)
        director.stop_stream()
        await until(lambda: work.started)
        director.call(0, time_left_ms=50)
        director.call(1)
        assert await director.response() == (0, Status.EXPIRED)
        work.may_end.set()
        assert await director.response() == (1, Status.OK)
    assert len(threads) == 1 and threading.get_ident() not in threads


async def test_plain_generator_reads_requests_until_its_call_is_cancelled():
    def double(requests):
        for number in requests:
            yield 2 * number

    async with directors([(UNARY, int), (BOTH, double)], slots=1) as (director, _):
        await director.open(BOTH)
        director.write(STREAM, frame(wire.MESSAGE, msgpack.packb(4)))
        assert msgpack.unpackb(await director.read(STREAM, wire.MESSAGE)) == 8
        director.stop_stream()
        director.call(0)
        assert await director.response() == (0, Status.OK)


def spawn():
    return asyncio.create_task(asyncio.sleep(0))


def annotated() -> "Awaitable[None]":  # noqa: F821
    return spawn()


@pytest.mark.parametrize("handler", [lambda: asyncio.sleep(0), spawn, annotated])
async def test_plain_function_can_return_an_awaitable(handler):
    async with directors([(UNARY, handler)]) as (director, _):
        for _ in range(2):
            director.call(0)
            assert await director.response() == (0, Status.OK)


async def test_no_cancel_handler_completes_and_passes_no_deadline_on():
    work, deadlines = Work(), []

    async def handler():
        await work.to_thread()
        deadlines.append(Call(UNARY, [], Options(), rpcnet.Config(timeout=30)).deadline)

    async with directors([(replace(UNARY, no_cancel=True), handler)], slots=1) as (director, _):
        director.call(0, time_left_ms=60_000)
        director.call(1)
        await until(lambda: work.started)
        director.cancel(0)
        director.cancel(1)
        assert await director.response() == (1, Status.CANCELLED_BEFORE_START)
        work.may_end.set()
        assert (await director.response(), deadlines) == ((0, Status.OK), [float("inf")])


async def test_call_that_expires_while_it_waits_for_a_slot_logs_the_holders(caplog):
    caplog.set_level("INFO", "rpcnet")
    work = Work()
    async with directors([(UNARY, work.to_thread)], slots=1) as (director, _):
        director.call(0)
        await until(lambda: work.started)
        director.call(1, time_left_ms=50)
        response = await director.read(LANE, wire.RESPONSE)
        work.may_end.set()
    assert wire.RESPONSE_HEAD.unpack_from(response) == (1, Status.EXPIRED)
    assert response.endswith(b"waiting for a slot")
    assert f"waiting for a slot; the slots are held by {UNARY.name} (1)" in caplog.text


async def test_no_cancel_generator_outlasts_its_connection():
    is_lost, has_ended = asyncio.Event(), asyncio.Event()

    async def items():
        yield await is_lost.wait()
        yield 2
        has_ended.set()

    async with directors([(replace(ITEMS, no_cancel=True), items)]) as (director, _):
        await director.open(ITEMS)
    is_lost.set()
    await has_ended.wait()


UNIX_IDENTITY = [("unix", f"uid:{os.getuid()}")] if hasattr(os, "getuid") else []


@pytest.mark.parametrize(("carrier", "name"), [("tcp", "localhost"), *UNIX_IDENTITY])
async def test_allow_checks_the_verified_names_of_the_server(api, targets, config, carrier, name):
    async def call(allow, config):
        service = rpcnet.Service([(replace(api._Callback_shout, allow=allow), str.upper)])
        async with rpcnet.Client(targets[carrier], config, services=[service]) as client:
            return await api.BehaviourClient(client).call_back("a")

    assert await call(["other.example", name], config) == "A"
    for arguments in ((["other.example"], config), (["localhost"], rpcnet.Config(development=True))):
        with pytest.raises(api.ProblemException, match="`allow` of Callback.shout"):
            await call(*arguments)


def test_patterns_match_as_in_rust():
    entries = [("DNS", "A.example"), ("URI", "spiffe://prod/a"), ("URI", "b.example"), ("URI", "uid:0")]
    names = certificate_names({"subjectAltName": entries})
    assert all(is_allowed(names, [it]) for it in ("a.EXAMPLE", "spiffe://prod/a", "spiffe://prod/*"))
    assert not any(is_allowed(names, [it]) for it in ("b.example", "uid:0", "spiffe://prod/A", "spiffe://prod/a/*"))


async def test_refusal_by_allow_names_the_fix_at_both_ends(api, targets, config, caplog):
    service = rpcnet.Service([(replace(api._Callback_shout, allow=["other.example"]), str.upper)])
    async with rpcnet.Client(targets["unix"], config, services=[service]) as client:
        for _ in range(2):
            with pytest.raises(api.ProblemException, match="add a name from its certificate to `allow`"):
                await api.BehaviourClient(client).call_back("a")
    assert caplog.text.count("call refused: `allow` of Callback.shout") == 1


def test_priority_is_an_entry_of_the_metadata():
    stub = rpcnet.Stub(None).with_options(priority=5).with_options(priority=-128, metadata=lambda: {"a": "b"})
    assert stub._options.fields({}) == wire.write_fields({"a": "b", "rpcnet-priority": "-128"})
    with pytest.raises(ValueError, match="invalid `priority`"):
        stub.with_options(priority=128)


HANDLERS = """
from collections.abc import AsyncIterator, Iterator
import rpcnet
from options import ModelHandler, ModelServer

class Plain(ModelHandler):
    def one(self, data: bytes) -> bytes:
        return data
    def many(self, data: bytes, requests: Iterator[bytes]) -> Iterator[bytes]:
        yield from requests

class Asynchronous(ModelHandler):
    async def one(self, data: bytes) -> bytes:
        return data
    async def many(self, data: bytes, requests: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
        yield data

class Batched:
    many = Plain().many
    @rpcnet.batched(max_size=2)
    def one(self, inputs: list[bytes]) -> list[bytes]:
        return inputs

class Wrong:
    many = Plain().many
    @rpcnet.batched(max_size=2)
    async def one(self, inputs: list[bytes]) -> list[int]:
        return []

ModelServer(Wrong())  # type: ignore[arg-type]
services = [ModelServer(Plain()), ModelServer(Asynchronous()), ModelServer(Batched())]
rpcnet.Worker("w", "", services, slots={"Model.one": 1, ("Model.many",): 2})
"""


def test_generated_module_has_the_options_and_accepts_all_kinds_of_handlers(generate, directory):
    one = {"name": "one", "arguments": [{"name": "data", "type": "binary"}], "response": "binary", "error": "binary"}
    many = one | {"name": "many", "requests": "binary", "streams_responses": True}
    one |= {"no_cancel": True, "allowed_callers": ["a.example"]}
    (directory / "options.json").write_text(json.dumps([{"name": "Model", "methods": [one, many], "types": {}}]))
    method = generate("options", directory / "options.json")._Model_one
    assert (method.no_cancel, method.allow) == (True, ["a.example"])
    cache = f"{os.environ['WORK']}/python-mypy-generated"
    command = [sys.executable, "-m", "mypy", "--strict", "--cache-dir", cache, "-c", HANDLERS]
    subprocess.run(command, check=True, cwd=directory)


async def test_response_that_is_too_large_is_logged(caplog):
    async with directors([(UNARY, lambda: bytes(2 << 20))], slots=1) as (director, _):
        director.call(0)
        assert await director.response() == (0, Status.RESPONSE_TOO_LARGE)
    assert "response too large: Model.unary returned at least 2097152 bytes, the limit is 1048576" in caplog.text
