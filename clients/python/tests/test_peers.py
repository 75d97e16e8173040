"""Certificates, and peers that these tests play: one that ends TLS, and one that sends given bytes."""

import asyncio
import random
import ssl
from contextlib import asynccontextmanager, suppress
from dataclasses import replace

import pytest
import trustme
from conftest import collect, failure_of

import rpcnet
from rpcnet import ErrorKind, Executed, RpcError
from rpcnet import _frames as wire
from rpcnet._frames import frame
from rpcnet._mux import varints


async def test_certificate_must_be_trusted_and_have_the_name(targets, config, tmp_path):
    trustme.CA().cert_pem.write_to_path(tmp_path / "other.pem")
    for settings, kind in [
        ({"ca_file": tmp_path / "other.pem"}, ErrorKind.TLS),
        ({"ca_file": None}, ErrorKind.TLS),
        ({"server_name": "other.example"}, ErrorKind.TLS),
        ({"ca_file": tmp_path / "missing.pem"}, ErrorKind.CONFIGURATION),
    ]:
        await failure_of(rpcnet.Client(targets["tcp"], replace(config, **settings)).__aenter__(), kind, Executed.NO)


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
async def scripted(tmp_path, *answers, services=(), **settings):
    """Yields a client whose server answers the request with `ping` on its nth connection with the nth bytes."""
    answers, handlers = list(answers), []

    async def serve(reader, writer):
        handlers.append(asyncio.current_task())
        with suppress(OSError, asyncio.IncompleteReadError):
            await reader.readuntil(b"rpcn")
            writer.write(data(CONTROL, HELLO))
            await reader.readuntil(b"ping")
            writer.write(answers.pop(0))
            writer.write_eof()
            await reader.read()
        writer.close()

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
