"""Certificates, and peers that these tests play: one that ends TLS, and one that sends given bytes."""

import asyncio
import random
import socket
import ssl
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import replace

import msgpack
import pytest
import trustme
from conftest import collect, failure_of, needs_unix

import rpcnet
from rpcnet import ErrorClass, ErrorKind, Executed, RpcError
from rpcnet import _frames as wire
from rpcnet import _qmux as qmux
from rpcnet._errors import Status
from rpcnet._frames import frame
from rpcnet._qmux import varints


async def test_certificate_must_be_trusted_and_have_the_name(targets, config, tmp_path):
    trustme.CA().cert_pem.write_to_path(tmp_path / "other.pem")
    for settings, kind in [
        ({"ca_file": tmp_path / "other.pem"}, ErrorKind.TLS),
        ({"ca_file": None}, ErrorKind.TLS),
        ({"server_name": "other.example"}, ErrorKind.TLS),
        ({"ca_file": tmp_path / "missing.pem"}, ErrorKind.CONFIGURATION),
    ]:
        await failure_of(rpcnet.Client(targets["tcp"], replace(config, **settings)).__aenter__(), kind, Executed.NO)


@needs_unix
async def test_client_presents_its_certificate(api, targets, tmp_path):
    authority, context, names = trustme.CA(), ssl.create_default_context(ssl.Purpose.CLIENT_AUTH), []
    authority.issue_cert("server.example").configure_cert(context)
    authority.configure_trust(context)
    context.verify_mode = ssl.CERT_REQUIRED
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    own = authority.issue_cert("client.example")
    own.cert_chain_pems[0].write_to_path(tmp_path / "client.pem")
    own.private_key_pem.write_to_path(tmp_path / "key.pem")
    forwarded = asyncio.Event()

    async def copy(reader, writer):
        with suppress(OSError):
            while data := await reader.read(1 << 16):
                writer.write(data)
        writer.transport.abort()

    async def forward(reader, writer):
        names.extend(writer.get_extra_info("peercert")["subjectAltName"])
        server_reader, server_writer = await asyncio.open_unix_connection(targets["unix"].removeprefix("unix:"))
        await asyncio.gather(copy(reader, server_writer), copy(server_reader, writer))
        forwarded.set()

    files = {"ca_file": tmp_path / "ca.pem", "cert_file": tmp_path / "client.pem", "key_file": tmp_path / "key.pem"}
    async with await asyncio.start_server(forward, "127.0.0.1", 0, ssl=context) as proxy:
        target = f"tcp://127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
        async with rpcnet.Client(target, rpcnet.Config(server_name="server.example", **files)) as client:
            assert await api.BehaviourClient(client).echo(b"a") == b"a"
        await forwarded.wait()
    assert names == [("DNS", "client.example")]


async def test_wrong_scheme_is_an_error_without_the_query(targets):
    for target in (targets["http"].replace("http", "ws"), targets["tcp"].replace("tcp", "ws")):
        error = await failure_of(
            rpcnet.Client(f"{target}/?token=secret").__aenter__(), ErrorKind.CONNECTION, Executed.NO
        )
        assert f"cannot connect to {target}/:" in str(error) and "secret" not in str(error)


def record(*frames):
    return varints(len(data := b"".join(frames))) + data


def data(id, payload, offset=0, is_last=False):
    return record(varints(0x0E | is_last, id, offset, len(payload)), payload)


LIMITS = b"".join(varints(id, 4) + varints(1 << 20) for id in range(4, 10))
PARAMETERS = record(varints(0x3F5153300D0A0D0A, len(LIMITS)), LIMITS)
HELLO = wire.hello(10, 1 << 20, is_duplex=True)
CONTROL, LANE, STREAM = 0, 4, 8
ECHO = frame(wire.RESPONSE, wire.RESPONSE_HEAD.pack(0, 0) + b"\x00\xc4\x01a")
SERVER_CONTROL = data(1, wire.CONTROL + HELLO)


@asynccontextmanager
async def scripted(tmp_path, *answers, services=(), successor=None, **settings):
    """Yields a client whose server answers the request with `ping` on its nth connection with the nth answer.

    An answer is the last bytes of the connection, or a coroutine function that takes the reader and the writer.
    Further connections get no hello before the event `successor` is set.
    """
    answers, handlers = list(answers), []

    async def serve(reader, writer):
        handlers.append(asyncio.current_task())
        with closing(writer), suppress(OSError, asyncio.IncompleteReadError):
            await reader.readuntil(b"rpcn")
            if successor and len(handlers) > 1:
                await successor.wait()
            writer.write(data(CONTROL, HELLO))
            await reader.readuntil(b"ping")
            if callable(answer := answers.pop(0)):
                await answer(reader, writer)
            else:
                writer.write(answer)
            writer.write_eof()
            await reader.read()

    def accept(reader, writer):
        writer.write(PARAMETERS)
        return serve(reader, writer)

    async with await asyncio.start_unix_server(accept, tmp_path / "socket") as server:
        async with rpcnet.Client(f"unix:{tmp_path}/socket", rpcnet.Config(**settings), services=services) as client:
            yield client
        server.close()
        await asyncio.gather(*handlers)


VIOLATIONS = {
    "oversized record": varints(16_383),
    "unknown QMux frame": record(b"\x21"),
    "truncated QMux frame": record(varints(0x0E, LANE, 0, 100)),
    "repeated parameters": PARAMETERS,
    "ping whose number does not increase": record(varints(qmux.PING, 5, qmux.PING, 5)),
    "answer to an unsent ping": record(varints(qmux.PONG, 1000)),
    "oversized frame outside the lane": data(CONTROL, wire.U32.pack(0x7F | 16_385 << 8), offset=len(HELLO)),
    "gap": data(LANE, b"a", offset=1),
    "unopened stream": data(400, b"a"),
    "too many streams": data(2**40 + 3, b"a"),
    "beyond the window": record(varints(0x04, LANE, 0, 2**40)),
    "oversized frame": data(LANE, b"\x91\xff\xff\xff"),
    "unknown critical frame": data(LANE, frame(0xFF)),
    "short head": data(LANE, frame(wire.RESPONSE, b"\x00")),
    "unknown flags": data(LANE, frame(wire.RESPONSE, bytes(5) + b"\x04\x00\x00")),
    "unknown call": data(LANE, frame(wire.RESPONSE, b"\x07" + bytes(5))),
    "second hello": data(CONTROL, HELLO, offset=len(HELLO)),
    "unknown kind of stream": data(3, b"\x09"),
    "lane before the hello": data(1, wire.LANE),
    "call id above the limit": SERVER_CONTROL + data(5, wire.LANE + frame(wire.REQUEST, b"\xff" * 16 + b"\x00")),
    "invalid metadata": SERVER_CONTROL
    + data(5, wire.LANE + frame(wire.REQUEST, bytes(16) + b"\x01\x04\x00\x01\x01\x00A")),
}


@pytest.mark.parametrize("name", VIOLATIONS)
async def test_violation_closes_the_connection(api, tmp_path, name):
    async with scripted(tmp_path, VIOLATIONS[name], services=[rpcnet.Service([(api._Callback_shout, None)])]) as client:
        await failure_of(api.BehaviourClient(client).echo(b"ping"), ErrorKind.PROTOCOL, Executed.MAYBE)


def parameters(*entries):
    listed = LIMITS + b"".join(entries)
    return record(varints(qmux.PARAMETERS, len(listed)), listed)


OTHER_VERSION = frame(wire.HELLO, b"rpcn\x02\x00\x03\x00" + bytes(16))
WITHOUT_CREDIT = frame(wire.HELLO, b"rpcn\x01\x00\x01\x00" + bytes(16))
BAD_STARTS = {
    "no credit": (parameters(varints(0x1234, 0)), data(CONTROL, WITHOUT_CREDIT), varints(0x1D, 0x02, 0)),
    "wrong first frame": (record(varints(qmux.PING, 0)), b"", varints(0x1C, 0x0A, 0, 0)),
    "prohibited parameter": (parameters(varints(0x0C, 0)), b"", varints(0x1C, 0x08, 0, 0)),
    "parameter with further bytes": (parameters(varints(1, 2, 0, 0)), b"", varints(0x1C, 0x08, 0, 0)),
    "small records": (parameters(varints(0x0571C59429CD0845, 1, 1)), b"", varints(0x1C, 0x08, 0, 0)),
    "no common version": (parameters(varints(0x1234, 0)), data(CONTROL, OTHER_VERSION), varints(0x1D, 0x02, 0)),
}


@pytest.mark.parametrize("name", BAD_STARTS)
async def test_bad_handshake_is_closed_with_its_code(tmp_path, name):
    first, hello, close_frame = BAD_STARTS[name]
    received = asyncio.Queue()

    async def serve(reader, writer):
        with closing(writer):
            writer.write(first)
            if hello:
                await reader.readuntil(b"rpcn")
                writer.write(hello)
            received.put_nowait(await reader.read())

    async with await asyncio.start_unix_server(serve, tmp_path / "socket"):
        await failure_of(rpcnet.Client(f"unix:{tmp_path}/socket").__aenter__(), ErrorKind.PROTOCOL, Executed.NO)
        assert (await received.get()).endswith(close_frame)


GO_AWAY = data(CONTROL, frame(wire.GO_AWAY, bytes(4)), offset=len(HELLO))
REFUSALS = {
    "status": data(LANE, frame(wire.RESPONSE, wire.RESPONSE_HEAD.pack(0, 0x12) + b"\x00")),
    "end of the lane": GO_AWAY + data(LANE, b"", is_last=True),
    "close code": record(varints(0x1D, 5, 0)),
}


@pytest.mark.parametrize("name", REFUSALS)
async def test_call_that_never_ran_is_sent_again(api, tmp_path, name):
    async with scripted(tmp_path, REFUSALS[name], data(LANE, ECHO)) as client:
        assert await api.BehaviourClient(client).echo(b"ping") == b"a"


@pytest.mark.parametrize(
    "response",
    [
        data(LANE, frame(0x7F, b"ignored") + ECHO),
        data(
            3,
            wire.RESPONSE_STREAM
            + frame(wire.LANE_ID, bytes(8))
            + frame(wire.RESPONSE, bytes(6))
            + frame(wire.MESSAGE, b"\xc4\x01a"),
        ),
    ],
    ids=["lane", "response stream"],
)
async def test_response_before_a_close_is_delivered(api, tmp_path, response):
    async with scripted(tmp_path, response + record(varints(0x1D, 5, 0))) as client:
        assert await api.BehaviourClient(client).echo(b"ping") == b"a"


async def test_stream_without_a_response_is_truncated(api, tmp_path):
    items = frame(wire.STARTED, b"\x00") + frame(wire.MESSAGE, b"\xc4\x01a")
    async with scripted(tmp_path, data(STREAM, items, is_last=True)) as client:
        stream = api.BehaviourClient(client).flood("ping")
        assert await anext(stream) == b"a"
        await failure_of(collect(stream), ErrorKind.TRUNCATED, Executed.YES)


async def test_damaged_responses_give_a_value_or_an_error(api, tmp_path):
    generator, outcomes = random.Random(1), set()
    for _ in range(300):
        damaged = bytearray(data(LANE, ECHO))
        damaged[generator.randrange(len(damaged))] = generator.randrange(256)
        async with scripted(tmp_path, damaged, data(LANE, ECHO)) as client:
            try:
                outcomes.add(type(await api.BehaviourClient(client).echo(b"ping")))
            except RpcError as error:
                outcomes.add(error.kind)
    assert {bytes, ErrorKind.PROTOCOL, ErrorKind.SERIALIZATION} <= outcomes
    assert ErrorKind.DEADLINE_EXCEEDED not in outcomes


async def test_calls_move_when_the_server_stops_reading_the_lane(api, tmp_path):
    async def stop(reader, writer):
        writer.write(record(varints(0x05, LANE, 0)) + data(LANE, ECHO))
        await has_moved.wait()

    has_moved = asyncio.Event()
    async with scripted(tmp_path, stop, data(LANE, ECHO), timeout=10) as client:
        try:
            assert [await api.BehaviourClient(client).echo(b"ping") for _ in range(2)] == [b"a", b"a"]
        finally:
            has_moved.set()


async def test_refused_tcp_connection_names_the_setting_of_the_server(config):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        with pytest.raises(RpcError, match="tcp_fallback = true"):
            async with rpcnet.Client(f"tcp://127.0.0.1:{unused.getsockname()[1]}", config):
                pass


async def test_resumable_stream_leaves_a_draining_server(api, tmp_path):
    def items(*numbers):
        return frame(wire.STARTED, b"\x00") + b"".join(frame(wire.MESSAGE, bytes([number])) for number in numbers)

    async def drain(reader, writer):
        writer.write(data(STREAM, items(0, 1)) + GO_AWAY)
        await reader.readuntil(varints(0x1D, 0, 0))

    async def complete(reader, writer):
        await reader.readuntil(msgpack.packb("from") + b"\x02")
        writer.write(data(STREAM, items(2) + frame(wire.RESPONSE, bytes(6)) + frame(wire.MESSAGE), is_last=True))

    async with scripted(tmp_path, drain, complete) as client:
        stream = api.BehaviourClient(client).with_options(metadata={"ping": ""}).numbers(3, 3, 0)
        assert (await collect(stream), stream.resumptions) == ([0, 1, 2], 1)


async def test_resumable_stream_makes_room_for_the_successor_of_its_server(api, tmp_path):
    has_started, has_left = asyncio.Event(), asyncio.Event()

    async def drain(reader, writer):
        writer.write(data(STREAM, frame(wire.STARTED, b"\x00") + frame(wire.MESSAGE, b"\x00")))
        await has_started.wait()
        writer.write(data(CONTROL, frame(wire.GO_AWAY, wire.U32.pack(25_000)) + frame(wire.LEAVE), offset=len(HELLO)))
        await reader.readuntil(varints(0x1D, 0, 0))
        has_left.set()

    async def complete(reader, writer):
        await reader.readuntil(msgpack.packb("from") + b"\x01")
        items = frame(wire.STARTED, b"\x00") + frame(wire.MESSAGE, b"\x01")
        writer.write(data(STREAM, items + final_status(Status.OK), is_last=True))

    async with asyncio.timeout(20), scripted(tmp_path, drain, complete, successor=has_left) as client:
        stream = api.BehaviourClient(client).with_options(metadata={"ping": ""}).numbers(2, 2, 0)
        assert await anext(stream) == 0
        has_started.set()
        assert (await collect(stream), stream.resumptions) == ([1], 1)


def final_status(status):
    return frame(wire.RESPONSE, wire.RESPONSE_HEAD.pack(0, status) + b"\x00") + frame(wire.MESSAGE)


async def test_resumption_has_current_metadata_and_ends_only_with_a_permanent_error(api, tmp_path):
    tokens = (f"ping-{number}" for number in range(100))
    statuses = [Status.OVERLOADED, Status.RESOURCE_EXHAUSTED] * 2 + [Status.UNAUTHENTICATED]

    async def answer(reader, writer):
        started = frame(wire.STARTED, b"\x00") + frame(wire.MESSAGE, b"\x00")
        writer.write(data(STREAM, started + final_status(Status.DISCARDED), is_last=True))
        for number, status in enumerate(statuses, 1):
            await reader.readuntil(b"ping-%d" % number)
            writer.write(data(STREAM + 4 * number, final_status(status), is_last=True))

    async with scripted(tmp_path, answer) as client:
        stream = api.BehaviourClient(client).with_options(metadata=lambda: {"token": next(tokens)}).numbers(3, 3, 0)
        assert await anext(stream) == 0
        await failure_of(anext(stream), ErrorKind.UNAUTHENTICATED, Executed.YES)


async def test_resumption_that_does_not_start_in_time_is_repeated(api, tmp_path):
    tokens = (f"ping-{number}" for number in range(100))
    started = frame(wire.STARTED, b"\x00")

    async def answer(reader, writer):
        writer.write(data(STREAM, started + final_status(Status.DISCARDED), is_last=True))
        await reader.readuntil(b"ping-2")
        writer.write(data(STREAM + 8, started + frame(wire.MESSAGE, b"\x00") + final_status(Status.OK), is_last=True))

    async with scripted(tmp_path, answer, timeout=1) as client:
        stream = api.BehaviourClient(client).with_options(metadata=lambda: {"token": next(tokens)}).numbers(1, 1, 0)
        assert await collect(stream) == [0]


async def test_overloaded_call_is_not_repeated_on_its_connection(api, tmp_path):
    overloaded = frame(wire.RESPONSE, wire.RESPONSE_HEAD.pack(0, Status.OVERLOADED) + b"\x00")

    async def answer(reader, writer):
        writer.write(data(LANE, overloaded))
        assert b"ping" not in await reader.read()

    async with scripted(tmp_path, answer) as client:
        await failure_of(api.BehaviourClient(client).lose_idempotent("ping", 0), ErrorKind.OVERLOADED, Executed.NO)


def request(method, id=0, **arguments):
    return frame(wire.REQUEST, wire.REQUEST_HEAD.pack(id, 0, method.id) + b"\x00" + msgpack.packb(arguments))


def streaming(id, method, **arguments):
    head = frame(wire.REQUEST, wire.REQUEST_HEAD.pack(0, 0, method.id) + b"\x00")
    return data(id, wire.STREAMING + head + frame(wire.MESSAGE, msgpack.packb(arguments)) + frame(wire.END))


async def serve_script(api, tmp_path, script, handlers, **settings):
    """Runs a script that calls the client's handlers."""

    async def answer(reader, writer):
        writer.write(SERVER_CONTROL)
        await script(reader, writer, client)
        writer.write(data(LANE, ECHO))

    async with scripted(tmp_path, answer, services=[rpcnet.Service(handlers)], **settings) as client:
        assert await api.BehaviourClient(client).echo(b"ping") == b"a"


async def test_responses_have_the_status_and_the_class(api, tmp_path):
    method = api._Callback_shout

    async def shout(text):
        raise api.StringException(text, ErrorClass.UNAVAILABLE)

    async def script(reader, writer, _):
        calls = request(method, 0, text="a") + request(api._Behaviour_flood, 1, key="")
        writer.write(data(5, wire.LANE + calls))
        await reader.readuntil(frame(wire.RESPONSE, bytes(4) + b"\x01\x01\x04\x00\x07\x01\x00\x05\xa1a"))
        await reader.readuntil(b"\x01\x00\x00\x00\x14\x00Behaviour.flood is a streaming method")

    async def overload(reader, writer, _):
        writer.write(streaming(5, api._Behaviour_flood, key="") + streaming(9, api._Behaviour_flood, key=""))
        await reader.readuntil(frame(wire.RESPONSE, bytes(4) + b"\x11\x00"))

    handlers = [(method, shout), (api._Behaviour_flood, lambda _: asyncio.Event().wait())]
    await serve_script(api, tmp_path, script, handlers)
    await serve_script(api, tmp_path, overload, handlers, max_calls=1)


async def test_requests_do_not_look_complete_after_a_cancelled_or_failed_read(api, tmp_path):
    method, has_waited, results = api._Behaviour_ignore, asyncio.Event(), asyncio.Queue()
    start = wire.STREAMING + frame(wire.REQUEST, wire.REQUEST_HEAD.pack(0, 0, method.id) + b"\x00")
    start += frame(wire.MESSAGE, b"\x80")

    async def read(requests):
        with suppress(TimeoutError):
            await asyncio.wait_for(anext(requests), 0.01)
        has_waited.set()
        results.put_nowait(await asyncio.gather(*(anext(requests) for _ in range(3)), return_exceptions=True))

    async def script(_, writer, __):
        writer.write(data(5, start))
        await has_waited.wait()
        rest = frame(wire.MESSAGE, b"\xc4\x01a") + frame(wire.MESSAGE, b"\xc1") + frame(wire.END)
        writer.write(data(5, rest, len(start)))
        first, *others = await results.get()
        assert (first, [type(other) for other in others]) == (b"a", [RpcError] * 2)

    await serve_script(api, tmp_path, script, [(method, read)])


async def read_and_answer_pings(reader, writer, size):
    """Reads about `size` bytes of whole records. A ping is the last frame of its record."""
    while size > 0:
        prefix = await reader.readexactly(1)
        prefix += await reader.readexactly(qmux.varint_size(prefix[0]) - 1)
        frames = await reader.readexactly(qmux.read_varint(prefix, 0)[0])
        size -= len(frames)
        _, ping, number = frames.rpartition(varints(qmux.PING))
        if ping:
            writer.write(record(varints(qmux.PONG), number))


async def test_unread_stream_suspends_its_generator_until_it_is_cancelled(api, tmp_path):
    produced, is_closed = [], asyncio.Event()

    async def flood(_):
        try:
            while True:
                produced.append(None)
                yield bytes(16 << 10)
        finally:
            is_closed.set()

    async def script(reader, writer, _):
        await reader.readuntil(wire.hello(4096, 4 << 20, is_duplex=True))
        writer.write(streaming(5, api._Behaviour_flood, key=""))
        await read_and_answer_pings(reader, writer, 1_000_000)
        for _ in range(1000):
            await asyncio.sleep(0)
        assert len(produced) < 100 and not is_closed.is_set()
        writer.write(record(varints(0x05, 5, 0), varints(0x10, 1 << 30)))
        await is_closed.wait()

    await serve_script(api, tmp_path, script, [(api._Behaviour_flood, flood)])


async def test_shutdown_refuses_the_calls_of_a_peer_that_ignores_the_go_away(api, tmp_path):
    method, release, shutdowns = api._Callback_shout, asyncio.Event(), []

    async def shout(text):
        shutdowns.append(asyncio.create_task(client.close(30)))
        await release.wait()
        return text

    async def answer(reader, writer):
        first = wire.LANE + request(method, 0, text="a")
        writer.write(SERVER_CONTROL + data(LANE, ECHO) + data(5, first))
        await reader.readuntil(frame(wire.GO_AWAY, wire.U32.pack(30_001)))
        while not client._reconnector.connection.session.is_refusing:
            await asyncio.sleep(0.05)
        writer.write(data(5, request(method, 1, text="b"), offset=len(first)))
        await reader.readuntil(frame(wire.RESPONSE, b"\x01\x00\x00\x00\x12\x00"))
        release.set()
        await reader.readuntil(frame(wire.RESPONSE, bytes(6) + b"\xa1a"))
        shutdowns.append(await reader.readuntil(varints(0x1D, 0, 0)))

    async with scripted(tmp_path, answer, services=[rpcnet.Service([(method, shout)])]) as client:
        await api.BehaviourClient(client).echo(b"ping")
        await release.wait()
        await shutdowns[0]
    assert len(shutdowns) == 2


def forwarded(status: Status, flags: int) -> bytes:
    fields = bytes([1, 4, 0, wire.FORWARDED_FIELD, 1, 0, flags])
    return frame(wire.RESPONSE, wire.RESPONSE_HEAD.pack(0, status) + fields)


@pytest.mark.parametrize(("flags", "executed"), [(1, Executed.YES), (2, Executed.MAYBE), (3, Executed.MAYBE)])
async def test_director_tells_whether_its_worker_has_run_the_call(api, tmp_path, flags, executed):
    async with scripted(tmp_path, data(LANE, forwarded(Status.DEADLINE_EXCEEDED, flags))) as client:
        await failure_of(api.BehaviourClient(client).echo(b"ping"), ErrorKind.DEADLINE_EXCEEDED, executed)


async def test_director_keeps_its_connection_when_it_loses_a_worker(api, tmp_path):
    async def answer(reader, writer):
        lost_worker = forwarded(Status.STOPPED, 3)
        writer.write(data(LANE, lost_worker))
        await reader.readuntil(b"again")
        writer.write(data(LANE, ECHO, offset=len(lost_worker)))

    async with scripted(tmp_path, answer, timeout=10) as client:
        await failure_of(api.BehaviourClient(client).echo(b"ping"), ErrorKind.CONNECTION, Executed.MAYBE)
        assert await api.BehaviourClient(client).echo(b"again") == b"a"
