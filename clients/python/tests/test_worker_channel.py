"""A worker's calls to its directors, most of which these tests play."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from types import SimpleNamespace

import msgpack
import pytest
from conftest import collect, failure_of
from played_server import CONTROL, FIRST_STREAM, LANE, SERVER_CONTROL, SERVER_LANE, PlayedServer
from relay import Relay
from virtual_time import virtual_time

import rpcnet
from rpcnet import ErrorKind, Executed, codec
from rpcnet import _frames as wire
from rpcnet._call import Options
from rpcnet._errors import Status
from rpcnet._frames import frame

PLAIN = rpcnet.Method("Events.publish", 1, codec.Fields(), codec.OPAQUE, codec.STR)
IDEMPOTENT = replace(PLAIN, idempotent=True)
POSITION = codec.Fields(codec.Field("start", "start", codec.U64))
RESUMABLE = replace(IDEMPOTENT, id=2, fields=POSITION, streams_responses=True, resume="start")
SERVED = replace(PLAIN, name="Agent.run", id=3)
NO_WORKER = wire.with_field(wire.NO_FIELDS, wire.FORWARDED_FIELD, b"\x09")
STREAMS = 1156
LIFETIME_MS = 86_400_000


class Director(PlayedServer):
    """Takes one connection."""

    def __init__(self):
        super().__init__(STREAMS)
        self.is_silent = False

    def _send(self, frames):
        if not self.is_silent:
            super()._send(frames)

    async def greet(self, login=b""):
        """Returns when the worker has asked to register."""
        await self.read(CONTROL, wire.HELLO)
        hello = wire.hello(100, 1 << 20, is_duplex=True, features=wire.HAS_LOGIN if login else 0)
        self.write(CONTROL, hello + login)
        self.write(SERVER_CONTROL, wire.CONTROL + wire.hello(0, 1 << 20, is_duplex=True))
        await self.take_call()

    async def take_call(self):
        self.call_id, _, _ = wire.REQUEST_HEAD.unpack_from(await self.read(LANE, wire.REQUEST))

    async def respond(self, value, status=Status.OK, fields=wire.NO_FIELDS):
        head = wire.RESPONSE_HEAD.pack(self.call_id, status) + fields
        self.write(LANE, frame(wire.RESPONSE, head + msgpack.packb(value)))
        await self.settle()

    async def accept(self):
        await self.respond(LIFETIME_MS)

    async def answer(self, value, status=Status.OK, fields=wire.NO_FIELDS):
        await self.take_call()
        await self.respond(value, status, fields)

    async def start_stream(self, item):
        """Returns the arguments of the stream."""
        await self.read(FIRST_STREAM, wire.REQUEST)
        arguments = msgpack.unpackb(await self.read(FIRST_STREAM, wire.MESSAGE))
        self.write(FIRST_STREAM, frame(wire.STARTED, wire.NO_FIELDS) + frame(wire.MESSAGE, msgpack.packb(item)))
        return arguments


def create_worker(tmp_path, count=2, handler=print):
    targets = [f"unix:{tmp_path}/{number}" for number in range(count)]
    return rpcnet.Worker("web-1", targets, [rpcnet.Service([(SERVED, handler)])], shutdown_timeout=1000)


@asynccontextmanager
async def running(worker, login=b""):
    """Yields the worker's directors, which have not answered its registration yet."""
    tasks = []
    directors = [Director() for _ in worker._targets]

    async def listen(director, target):
        def accept(reader, writer):
            listener.close()
            tasks.append(asyncio.create_task(director.run(reader, writer)))

        listener = await asyncio.start_unix_server(accept, target.url.path)

    async with AsyncExitStack() as stack:
        stack.enter_context(virtual_time())
        await asyncio.gather(*map(listen, directors, worker._targets))
        await stack.enter_async_context(worker)
        for director in directors:
            await director.greet(login)
            stack.callback(director.cut)
        yield directors
    await asyncio.gather(*tasks)


def call(worker, method=PLAIN, **options):
    return asyncio.create_task(worker.channel()._call(method, [], Options(**options)))


async def test_call_waits_for_the_director_that_accepts_the_worker(tmp_path):
    worker = create_worker(tmp_path)
    calling = call(worker)
    await asyncio.sleep(0)
    async with running(worker) as (undecided, accepting):
        await accepting.settle()
        assert not accepting.has_unread(LANE)
        await accepting.accept()
        await accepting.answer("done")
        assert await calling == "done"
        assert not undecided.has_unread(LANE)


async def test_call_expires_with_the_reason_of_a_refusal(tmp_path):
    worker = create_worker(tmp_path, count=1)
    async with running(worker) as (director,):
        await director.respond("revoked", Status.APPLICATION)
        error = await failure_of(call(worker, timeout=1), ErrorKind.DEADLINE_EXCEEDED, Executed.NO)
        assert "a director that has accepted the worker" in str(error)
        assert "revoked" in str(error.__cause__)


@asynccontextmanager
async def call_at_first_of_two(tmp_path, method):
    """Yields a call that the first director has received, and both directors, which have accepted the worker."""
    worker = create_worker(tmp_path)
    async with running(worker) as (first, second):
        await first.accept()
        calling = call(worker, method)
        await first.take_call()
        await second.accept()
        yield calling, first, second


async def test_plain_call_is_not_repeated_after_a_loss(tmp_path):
    async with call_at_first_of_two(tmp_path, PLAIN) as (calling, first, second):
        first.cut()
        await failure_of(calling, ErrorKind.CONNECTION, Executed.MAYBE)
        await second.settle()
        assert not second.has_unread(LANE)


def cut(director):
    director.cut()


def silence(director):
    director.is_silent = True


def drain(director):
    director.write(CONTROL, frame(wire.GO_AWAY, bytes(4)))


@pytest.mark.parametrize("fault", [cut, silence])
async def test_idempotent_call_moves_to_another_director(tmp_path, fault):
    async with call_at_first_of_two(tmp_path, IDEMPOTENT) as (calling, first, second):
        fault(first)
        await second.answer("done")
        assert await calling == "done"


async def test_call_without_a_worker_tries_another_director(tmp_path):
    async with call_at_first_of_two(tmp_path, PLAIN) as (calling, first, second):
        await first.respond("", Status.OVERLOADED, NO_WORKER)
        await second.answer("done")
        assert await calling == "done"


@pytest.mark.parametrize(
    ("status", "fields", "kind"),
    [
        (Status.OVERLOADED, NO_WORKER, ErrorKind.NO_WORKER),
        (Status.UNKNOWN_METHOD, wire.NO_FIELDS, ErrorKind.UNKNOWN_METHOD),
    ],
)
async def test_refused_call_tries_each_director_once(tmp_path, status, fields, kind):
    async with call_at_first_of_two(tmp_path, PLAIN) as (calling, first, second):
        await first.respond("", status, fields)
        await second.answer("", status, fields)
        await failure_of(calling, kind, Executed.NO)
        assert not first.has_unread(LANE)


@pytest.mark.parametrize("fault", [cut, silence, drain])
async def test_resumable_stream_continues_at_another_director(tmp_path, fault):
    worker = create_worker(tmp_path)
    async with running(worker) as (first, second):
        await first.accept()
        async with asyncio.TaskGroup() as group:
            group.create_task(first.start_stream("a"))
            items = worker.channel()._stream(RESUMABLE, [0], Options())
            assert await anext(items) == "a"
        await second.accept()
        fault(first)
        reading = asyncio.create_task(anext(items))
        assert await second.start_stream("b") == {"start": 1}
        assert await reading == "b"


async def test_refused_login_of_a_call_keeps_the_registration(tmp_path):
    worker = create_worker(tmp_path, count=1)
    async with running(worker, login=frame(wire.LOGIN, b"\x01\x00\x00")) as (director,):
        await director.accept()
        calling = call(worker)
        await director.answer("", Status.UNAUTHENTICATED)
        await failure_of(calling, ErrorKind.UNAUTHENTICATED, Executed.NO)
        assert worker.readiness() == {}


async def test_shutdown_ends_waiting_calls_and_a_restart_revives_the_channel(tmp_path):
    worker = create_worker(tmp_path, count=1)
    channel = worker.channel()
    async with running(worker):
        waiting = call(worker)
        await asyncio.sleep(0)
    await failure_of(waiting, ErrorKind.CANCELLED, Executed.NO)
    await failure_of(call(worker), ErrorKind.CANCELLED, Executed.NO)
    async with running(worker) as (director,):
        await director.accept()
        assert await asyncio.gather(channel._call(PLAIN, [], Options()), director.answer("done")) == ["done", None]


async def test_only_handlers_can_call_during_a_shutdown(tmp_path):
    may_publish = asyncio.Event()

    async def run():
        await may_publish.wait()
        return await call(worker)

    worker = create_worker(tmp_path, count=1, handler=run)
    async with running(worker) as (director,):
        await director.accept()
        request = wire.REQUEST_HEAD.pack(0, 0, SERVED.id) + wire.NO_FIELDS + msgpack.packb({})
        director.write(SERVER_LANE, wire.LANE + frame(wire.REQUEST, request))
        await director.read(SERVER_CONTROL, wire.HELLO)
        stopping = asyncio.create_task(worker.__aexit__())
        await director.read(SERVER_CONTROL, wire.GO_AWAY)
        await failure_of(call(worker), ErrorKind.CANCELLED, Executed.NO)
        may_publish.set()
        await director.answer("done")
        assert (await director.read(SERVER_LANE, wire.RESPONSE)).endswith(msgpack.packb("done"))
        await stopping


async def test_channel_refuses_another_event_loop(tmp_path):
    async with create_worker(tmp_path) as worker:
        calling = asyncio.to_thread(asyncio.run, worker.channel()._call(PLAIN, [], Options()))
        error = await failure_of(calling, ErrorKind.CONFIGURATION, Executed.NO)
        assert "run_coroutine_threadsafe" in str(error)


async def test_generated_client_shares_the_connection_to_a_rust_director(api, targets, config):
    methods = []

    async def record(call, proceed):
        methods.append(call.method)
        await proceed()

    services = [api.CallbackServer(SimpleNamespace(shout=str.upper))]
    with Relay(targets["ws"]) as relay:
        async with rpcnet.Worker("caller", f"ws://127.0.0.1:{relay.port}", services, config) as worker:
            director = api.BehaviourClient(worker.channel(interceptors=[record]))
            assert await director.call_back("a") == "A"
            assert await collect(director.items(3, False)) == [0, 1, 2]
            assert len(relay.links) == 1
    assert methods == ["Behaviour.call_back", "Behaviour.items"]
