"""The client's side of a login, against a server that these tests play."""

import asyncio
from collections import defaultdict
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import dataclass, replace

import pytest
from conftest import collect, failure_of, until
from test_peers import CONTROL, LANE, PARAMETERS, data, final_status, record

import rpcnet
from rpcnet import ErrorKind, Executed
from rpcnet import _frames as wire
from rpcnet import _qmux as qmux
from rpcnet._call import Method, Options
from rpcnet._errors import Status
from rpcnet._frames import frame
from rpcnet._owner import Owner
from rpcnet.codec import STR, U64, Field, Fields

PLAIN = Method("Notes.add", 1, Fields(), U64, STR)
IDEMPOTENT = replace(PLAIN, idempotent=True)
UPLOAD = replace(PLAIN, requests=U64)
WATCH = Method("Notes.watch", 2, Fields(Field("at", "at", U64)), U64, STR, streams_responses=True, resume="at")
VALUE = 7


def greeting(payload):
    return wire.hello(2, 1 << 20, is_duplex=False, features=wire.HAS_LOGIN) + frame(wire.LOGIN, payload)


def user(id, rest=b""):
    return greeting(b"\x00" + len(id).to_bytes(2, "little") + id + rest)


ADA = user(b"ada")
BOB = user(b"bob")
GUEST = user(b"")
REFUSED = greeting(b"\x01\x00\x00")
NO_LOGIN = wire.hello(2, 1 << 20, is_duplex=False)
with_other_logins = pytest.mark.parametrize(
    "other", [BOB, GUEST, REFUSED, NO_LOGIN], ids=["bob", "guest", "refused", "no login"]
)


@dataclass
class Request:
    peer: "Peer"
    stream: int
    id: int
    metadata: dict

    def respond(self, status=Status.OK):
        if self.stream == LANE:
            head = wire.RESPONSE_HEAD.pack(self.id, status) + wire.NO_FIELDS
            self.peer.write(LANE, frame(wire.RESPONSE, head + bytes([VALUE])))
        else:
            self.peer.write(self.stream, final_status(status))

    def start(self, metadata=None):
        started = frame(wire.STARTED, wire.write_fields(metadata or {}))
        self.peer.write(self.stream, started + frame(wire.MESSAGE, bytes([VALUE])))


class Peer:
    """The server's end of one connection. Without `requests` to hold them, it answers all requests with success."""

    def __init__(self, writer):
        self.close = writer.close
        self.requests = None
        self.request_count = 0
        self.answers_pings = True
        self.ended = asyncio.Event()
        self._writer = writer
        self._sent = defaultdict(int)

    def write(self, stream, payload):
        self._writer.write(data(stream, payload, self._sent[stream]))
        self._sent[stream] += len(payload)

    def receive(self, frames, on_hello):
        at = 0
        while at < len(frames):
            kind, at = qmux.read_varint(frames, at)
            if kind & ~qmux.STREAM_FLAGS == qmux.STREAM:
                stream, offset, payload, at = qmux.read_stream_frame(kind, frames, at)
                self._read_stream(stream, payload if offset else payload[1:], on_hello)
                continue
            numbers, _, at = qmux.read_other_frame(kind, frames, at)
            if kind == qmux.PING and self.answers_pings:
                self._writer.write(record(qmux.varints(qmux.PONG, *numbers)))
            elif kind == qmux.APPLICATION_CLOSE:
                self.close()

    def _read_stream(self, stream, payload, on_hello):
        while payload:
            end = wire.U32.size + (wire.U32.unpack_from(payload)[0] >> 8)
            if payload[0] == wire.HELLO:
                on_hello(self)
            elif payload[0] == wire.REQUEST:
                self._on_request(stream, payload[wire.U32.size : end])
            payload = payload[end:]

    def _on_request(self, stream, head):
        fields, _ = wire.read_fields(head, wire.REQUEST_HEAD.size)
        request = Request(self, stream, wire.U32.unpack_from(head)[0], wire.read_metadata(fields)[0])
        self.request_count += 1
        if self.requests:
            self.requests.put_nowait(request)
        else:
            request.respond()


class Server:
    def __init__(self, target):
        self.target = target
        self.peers = []
        self.hellos = asyncio.Queue()
        self.requests = asyncio.Queue()

    async def serve(self, reader, writer):
        peer = Peer(writer)
        self.peers.append(peer)
        with closing(writer), suppress(OSError, asyncio.IncompleteReadError):
            writer.write(PARAMETERS)
            while True:
                prefix = await reader.readexactly(1)
                prefix += await reader.readexactly(qmux.varint_size(prefix[0]) - 1)
                peer.receive(await reader.readexactly(qmux.read_varint(prefix, 0)[0]), self.hellos.put_nowait)
        peer.ended.set()

    async def accept(self, login, holds_requests=False):
        peer = await self.hellos.get()
        peer.requests = self.requests if holds_requests else None
        peer.write(CONTROL, login)
        return peer

    async def respond(self, status):
        (await self.requests.get()).respond(status)


@pytest.fixture(autouse=True)
def one_attempt_at_a_time(monkeypatch):
    monkeypatch.setattr("rpcnet._reconnect._HEDGE_DELAY", 600)


@asynccontextmanager
async def listening(tmp_path):
    server = Server(f"unix:{tmp_path}/socket")
    async with await asyncio.start_unix_server(server.serve, tmp_path / "socket"):
        try:
            yield server
        finally:
            for peer in server.peers:
                peer.close()
                await peer.ended.wait()


@asynccontextmanager
async def connected(tmp_path, login, interceptors=()):
    """Yields a server, a client, and the server's end of their connection, which holds its requests."""
    async with listening(tmp_path) as server:
        client = rpcnet.Client(server.target, interceptors=interceptors)
        try:
            peer, _ = await asyncio.gather(server.accept(login, holds_requests=True), client.__aenter__())
            yield server, client, peer
        finally:
            await client.close(0)


def call(client, method=PLAIN, requests=()):
    return asyncio.create_task(client._call(method, (), Options(), requests))


async def reconnect(server, client, login):
    peer, _ = await asyncio.gather(server.accept(login), client.reconnect())
    return peer


async def watch(server, client, started_metadata=None):
    """Returns a resumable stream after its first item, and its request."""
    stream = client._stream(WATCH, [0], Options())
    item = asyncio.ensure_future(anext(stream))
    request = await server.requests.get()
    request.start(started_metadata)
    assert await item == VALUE
    return stream, request


async def test_client_shows_the_login_of_each_connection(tmp_path):
    async with connected(tmp_path, ADA) as (server, client, _):
        for login, expected in [
            (REFUSED, (None, True)),
            (user("zoë".encode(), rest=b"ignored"), ("zoë", False)),
            (GUEST, (None, False)),
            (NO_LOGIN, (None, False)),
            (user(b"a" * 1024), ("a" * 1024, False)),
        ]:
            await reconnect(server, client, login)
            assert (client.user, client.is_unauthenticated) == expected
            assert await call(client) == VALUE
    assert client.user is None
    await failure_of(client.reconnect(), ErrorKind.CANCELLED)


@pytest.mark.parametrize(
    "login",
    [greeting(b"\x00"), greeting(b"\x00\x04\x00ada"), user(b"\xff"), user(b"a" * 1025)],
    ids=["short", "truncated", "not UTF-8", "long"],
)
async def test_reconnect_raises_for_an_invalid_login_frame(tmp_path, login):
    async with connected(tmp_path, ADA) as (server, client, _):
        await failure_of(reconnect(server, client, login), ErrorKind.PROTOCOL, Executed.NO)
        assert client.user is None


async def test_first_calls_after_a_login_share_one_new_connection(tmp_path):
    async with connected(tmp_path, REFUSED) as (server, client, _):
        calls = [call(client) for _ in range(2)]
        for _ in calls:
            await server.respond(Status.UNAUTHENTICATED)
        await server.accept(ADA)
        assert await asyncio.gather(*calls) == [VALUE] * 2
        assert (client.user, len(server.peers)) == ("ada", 2)


async def test_call_without_a_login_costs_one_attempt(tmp_path):
    async with connected(tmp_path, REFUSED) as (server, client, _):
        pending = call(client)
        await server.respond(Status.UNAUTHENTICATED)
        await server.accept(REFUSED, holds_requests=True)
        await server.respond(Status.UNAUTHENTICATED)
        await failure_of(pending, ErrorKind.UNAUTHENTICATED, Executed.NO)
        assert (client.is_unauthenticated, len(server.peers)) == (True, 2)


async def test_connection_that_is_newer_than_the_call_is_not_renewed(tmp_path):
    async with listening(tmp_path) as server:
        client = rpcnet.Client(server.target)
        pending = call(client)
        await server.accept(REFUSED, holds_requests=True)
        await server.respond(Status.UNAUTHENTICATED)
        await failure_of(pending, ErrorKind.UNAUTHENTICATED, Executed.NO)
        assert client.is_unauthenticated
        await client.close()


@pytest.mark.parametrize(
    ("login", "status", "executed"),
    [
        (GUEST, Status.UNAUTHENTICATED, Executed.NO),
        (NO_LOGIN, Status.UNAUTHENTICATED, Executed.NO),
        (REFUSED, Status.LOGIN_ENDED, Executed.YES),
    ],
    ids=["guest", "no login", "has run"],
)
async def test_other_failures_keep_the_connection(tmp_path, login, status, executed):
    async with connected(tmp_path, login) as (server, client, _):
        pending = call(client, IDEMPOTENT)
        await server.respond(status)
        await failure_of(pending, ErrorKind.UNAUTHENTICATED, executed)
        assert client.is_connected


async def test_upload_renews_the_connection_but_is_not_repeated(tmp_path):
    async with connected(tmp_path, REFUSED) as (server, client, _):
        pending = call(client, UPLOAD, [1])
        await server.respond(Status.UNAUTHENTICATED)
        await failure_of(pending, ErrorKind.UNAUTHENTICATED, Executed.NO)
        second = await server.accept(ADA)
        assert (await call(client), second.request_count) == (VALUE, 1)


async def test_work_continues_in_a_new_session_of_its_user(tmp_path):
    async with connected(tmp_path, ADA) as (server, client, first):
        stream, _ = await watch(server, client)
        pending = call(client, IDEMPOTENT)
        await server.requests.get()
        first.close()
        (await server.hellos.get()).close()
        await server.accept(ADA)
        assert (await pending, await collect(stream), stream.resumptions) == (VALUE, [], 1)


@with_other_logins
async def test_retry_keeps_its_owner(tmp_path, other):
    async with connected(tmp_path, ADA) as (server, client, first):
        pending = call(client, IDEMPOTENT)
        await server.requests.get()
        first.close()
        second = await server.accept(other)
        await failure_of(pending, ErrorKind.UNAUTHENTICATED, Executed.MAYBE)
        assert (await call(client), second.request_count) == (VALUE, 1)


@with_other_logins
async def test_resumption_keeps_its_owner(tmp_path, other):
    async with connected(tmp_path, ADA) as (server, client, _):
        stream, _ = await watch(server, client)
        second = await reconnect(server, client, other)
        await failure_of(collect(stream), ErrorKind.UNAUTHENTICATED)
        assert (await call(client), second.request_count) == (VALUE, 1)


async def test_stream_of_a_guest_keeps_its_owner(tmp_path):
    async with connected(tmp_path, GUEST) as (server, client, first):
        stream, _ = await watch(server, client)
        first.close()
        await server.accept(BOB)
        await failure_of(collect(stream), ErrorKind.UNAUTHENTICATED)


@pytest.mark.parametrize("login", [ADA, GUEST], ids=["ada", "guest"])
async def test_call_during_an_outage_keeps_its_owner(tmp_path, login):
    async with connected(tmp_path, login) as (server, client, first):
        first.close()
        failing = await server.hellos.get()
        pending = call(client)
        failing.close()
        await server.accept(BOB)
        await failure_of(pending, ErrorKind.UNAUTHENTICATED, Executed.NO)


async def test_first_call_outlasts_failed_attempts_to_an_unknown_server(tmp_path):
    async with listening(tmp_path) as server:
        client = rpcnet.Client(server.target, rpcnet.Config(wait_for_ready=True))
        pending = call(client)
        (await server.hellos.get()).close()
        await server.accept(ADA)
        assert await pending == VALUE
        await client.close()


@pytest.mark.parametrize("login", [ADA, GUEST], ids=["ada", "guest"])
async def test_call_that_waits_for_a_permit_keeps_its_owner(tmp_path, login):
    async with connected(tmp_path, login) as (server, client, first):
        *running, waiting = [call(client) for _ in range(3)]
        await reconnect(server, client, BOB)
        await failure_of(waiting, ErrorKind.UNAUTHENTICATED, Executed.NO)
        for pending in running:
            await server.respond(Status.OK)
            assert await pending == VALUE
        await first.ended.wait()


async def test_call_that_waits_in_an_interceptor_keeps_its_owner(tmp_path):
    async def change_user(_, proceed):
        await reconnect(server, client, BOB)
        await proceed()

    async with connected(tmp_path, ADA, [change_user]) as (server, client, _):
        await failure_of(call(client), ErrorKind.UNAUTHENTICATED, Executed.NO)


async def test_second_attempt_keeps_its_owner(tmp_path):
    async with connected(tmp_path, ADA) as (server, client, first):
        first.answers_pings = False
        pending = call(client, IDEMPOTENT)
        second = await server.accept(BOB)
        await until(lambda: client.user == "bob")
        assert await call(client) == VALUE
        first.close()
        await failure_of(pending, ErrorKind.CONNECTION, Executed.MAYBE)
        assert second.request_count == 1


@pytest.mark.parametrize("login", [ADA, GUEST], ids=["ada", "guest"])
async def test_blocking_call_keeps_its_owner(tmp_path, monkeypatch, login):
    monkeypatch.setattr("rpcnet._mux._STALE_AFTER", 600)
    async with listening(tmp_path) as server:
        with closing(rpcnet.BlockingClient(server.target)) as client:
            await asyncio.gather(server.accept(login, holds_requests=True), asyncio.to_thread(client.reconnect))
            pending = asyncio.create_task(asyncio.to_thread(client._call, PLAIN, (), Options()))
            await server.respond(Status.DRAINING)
            await server.accept(BOB)
            await failure_of(pending, ErrorKind.UNAUTHENTICATED, Executed.NO)
            assert (client.user, client.is_unauthenticated) == ("bob", False)
            await asyncio.gather(server.accept(REFUSED), asyncio.to_thread(client.reconnect))
            assert (client.user, client.is_unauthenticated) == (None, True)
            await asyncio.to_thread(client.close)


async def test_blocking_call_that_is_overtaken_by_a_login_keeps_its_owner(tmp_path, monkeypatch):
    def change_user_after_start(logins):
        owner = Owner(logins)
        client.reconnect()
        return owner

    monkeypatch.setattr("rpcnet._blocking.Owner", change_user_after_start)
    async with listening(tmp_path) as server:
        with closing(rpcnet.BlockingClient(server.target)) as client:
            await asyncio.gather(server.accept(ADA), asyncio.to_thread(client.reconnect))
            pending = asyncio.gather(server.accept(BOB), asyncio.to_thread(client._call, PLAIN, (), Options()))
            await failure_of(pending, ErrorKind.UNAUTHENTICATED, Executed.NO)
            await asyncio.to_thread(client.close)


async def test_reconnect_reads_and_checks_the_current_headers(api, targets, config):
    headers = {}
    async with rpcnet.Client(targets["wss"], replace(config, websocket_headers=headers)) as client:
        headers["Cookie"] = "session=ada\n"
        await failure_of(client.reconnect(), ErrorKind.CONFIGURATION, Executed.NO)
        headers["Cookie"] = "session=ada"
        await client.reconnect()
        assert await api.BehaviourClient(client).echo(b"a") == b"a"


async def test_reconnect_discards_an_attempt_in_progress(tmp_path):
    async with connected(tmp_path, ADA) as (server, client, first):
        first.close()
        stale = await server.hellos.get()
        reconnecting = asyncio.create_task(client.reconnect())
        pending = call(client)
        stale.write(CONTROL, ADA)
        await server.accept(BOB)
        await reconnecting
        await stale.ended.wait()
        assert (client.user, await pending, stale.request_count) == ("bob", VALUE, 0)


async def test_reconnect_reaches_other_loops(tmp_path):
    async with connected(tmp_path, ADA) as (server, client, first):
        await asyncio.gather(asyncio.to_thread(asyncio.run, client.reconnect()), server.accept(BOB), server.accept(BOB))
        assert (await call(client), client.user, first.request_count) == (VALUE, "bob", 0)


async def add_token(outgoing, proceed):
    outgoing.metadata["authorization"] = "token"
    await proceed()


@pytest.mark.parametrize("interceptors", [[], [add_token]])
async def test_resumptions_repeat_the_first_owner_entry(tmp_path, interceptors):
    async with connected(tmp_path, REFUSED, interceptors) as (server, client, _):
        stream, request = await watch(server, client, {"rpcnet-owner": "ada"})
        assert "rpcnet-owner" not in request.metadata
        rest = asyncio.create_task(collect(stream))
        for _ in range(2):
            request.respond(Status.LOGIN_ENDED)
            request = await server.requests.get()
            assert request.metadata["rpcnet-owner"] == b"ada"
            request.start({"rpcnet-owner": "bob"})
        request.respond(Status.LOGIN_ENDED)
        await server.respond(Status.UNAUTHENTICATED)
        await failure_of(rest, ErrorKind.UNAUTHENTICATED)
        assert client.is_connected


async def test_stream_that_a_drain_has_cut_fails_unless_it_can_resume(tmp_path):
    async with connected(tmp_path, GUEST) as (server, client, _):
        items = asyncio.create_task(collect(client._stream(replace(WATCH, resume=None), [0], Options())))
        request = await server.requests.get()
        request.start()
        request.respond(Status.STOPPED)
        await failure_of(items, ErrorKind.CONNECTION)


async def test_resumptions_repeat_the_latest_ticket(tmp_path):
    async with connected(tmp_path, REFUSED) as (server, client, _):
        stream, request = await watch(server, client, {"rpcnet-ticket": "first"})
        rest = asyncio.create_task(collect(stream))
        for expected in (b"first", b"second"):
            request.respond(Status.STOPPED)
            request = await server.requests.get()
            assert request.metadata["rpcnet-ticket"] == expected
            request.start({"rpcnet-ticket": "second"})
        request.respond(Status.INTERNAL)
        await failure_of(rest, ErrorKind.INTERNAL)


@pytest.mark.parametrize("login", [REFUSED, GUEST], ids=["websocket", "other carriers"])
async def test_worker_renews_a_refused_connection(tmp_path, login):
    services = [rpcnet.Service([(PLAIN, lambda: VALUE)])]
    async with listening(tmp_path) as server, rpcnet.Worker("gpu-1", server.target, services) as worker:
        first = await server.accept(login, holds_requests=True)
        await server.respond(Status.UNAUTHENTICATED)
        await server.accept(ADA)
        await worker.ready()
        assert first.request_count == 1


async def test_reconnection_logs_in_once_although_the_hook_is_slow(tmp_path, monkeypatch):
    async with connected(tmp_path, ADA) as (server, client, _):
        monkeypatch.setattr("rpcnet._reconnect._HEDGE_DELAY", 0.01)
        reconnecting = asyncio.create_task(client.reconnect())
        peer = await server.hellos.get()
        await asyncio.sleep(0.7)
        assert server.hellos.empty()
        peer.write(CONTROL, ADA)
        await reconnecting
