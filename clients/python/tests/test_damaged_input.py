"""Damaged input from a peer gives a value or the decoder's own error. All damage is seeded."""

import random
from struct import pack

import pytest
from conftest import collect
from test_peers import CONTROL, HELLO, LIMITS, SERVER_CONTROL, STREAM, data, request, scripted

import rpcnet
from rpcnet import ErrorKind, RpcError
from rpcnet import _frames as wire
from rpcnet._errors import Violation
from rpcnet._frames import frame
from rpcnet._qmux import Parameters

HEADER_BYTES = 4
FIELDS = wire.write_fields({"authorization": "a"}, {"traceparent": b"\x00\xff"}, error_class=2)


def damaged(original, count):
    """Yields copies in which up to three bytes are replaced, removed or inserted."""
    generator = random.Random(1)
    for _ in range(count):
        copy = bytearray(original)
        for _ in range(generator.randint(1, 3)):
            at = generator.randrange(len(copy))
            byte = generator.choice([0, 0xFF, generator.randrange(256), generator.choice(original)])
            copy[at : at + generator.randint(0, 1)] = [byte] * generator.choice([0, 1, 1, 1])
        yield bytes(copy)


def outcomes_of(read, original, refusal):
    outcomes = set()
    read(original)
    for copy in damaged(original, 5000):
        try:
            read(copy)
            outcomes.add("accepted")
        except refusal:
            outcomes.add("refused")
    return outcomes


HEADS = {
    "hello": (
        lambda payload: (wire.read_hello(payload), wire.read_fingerprints(payload)),
        HELLO[HEADER_BYTES:] + pack("<QHQQ", 7, 1, 2, 3),
    ),
    "login": (wire.read_login, b"\x00\x04\x00\xc3\xa4da"),
    "metadata": (lambda payload: wire.read_metadata(wire.read_fields(payload, 0)[0]), FIELDS + b"message"),
    "parameters": (Parameters.read, LIMITS),
}


@pytest.mark.parametrize("name", HEADS)
def test_damaged_heads_are_read_or_are_violations(name):
    assert outcomes_of(*HEADS[name], Violation) == {"accepted", "refused"}


def test_damaged_json_is_read_or_is_a_value_error(api):
    text = b'{"a":[{"x":1,"y":-2}],"\\u00e4\\n":[],"c":null}'
    kind = dict[str, list[api.Point] | None]
    assert outcomes_of(lambda copy: rpcnet.from_json(copy, kind), text, ValueError) == {"accepted", "refused"}


async def check_calls(api, tmp_path, call, wrap, original, usual=None):
    """Answers each call with a damaged copy. No call may hang, and no error may reach the event loop.

    `usual` is the kind of error without damage. The server closes the connection after its answer.
    """

    async def shout(text):
        return text

    kinds = set()
    for copy in [original, *damaged(original, 150)]:
        services = [rpcnet.Service([(api._Callback_shout, shout)])]
        async with scripted(tmp_path, *[wrap(copy)] * 5, services=services) as client:
            try:
                await call(api.BehaviourClient(client))
                kinds.add(None)
            except RpcError as error:
                kinds.add(error.kind)
    assert {usual, ErrorKind.PROTOCOL} <= kinds and ErrorKind.DEADLINE_EXCEEDED not in kinds


async def test_damaged_control_frames_are_ignored_or_are_violations(api, tmp_path):
    frames = frame(wire.CREDIT, pack("<QQB", STREAM, 1 << 20, 2)) + frame(wire.PING, b"ab")
    frames += frame(wire.UNUSED, pack("<QQ", STREAM, 9)) + frame(wire.GO_AWAY, pack("<I", 5000))

    def wrap(copy):
        return data(CONTROL, copy, offset=len(HELLO))

    await check_calls(api, tmp_path, lambda client: client.echo(b"ping"), wrap, frames, ErrorKind.CONNECTION)


async def test_damaged_streams_give_items_or_an_error(api, tmp_path):
    frames = frame(wire.STARTED, FIELDS) + frame(wire.FRAGMENT, b"\xc4") + frame(wire.MESSAGE, b"\x01a")
    frames += frame(wire.RESPONSE, bytes(5) + FIELDS) + frame(wire.MESSAGE)

    def wrap(copy):
        return data(STREAM, copy, is_last=True)

    await check_calls(api, tmp_path, lambda client: collect(client.flood("ping")), wrap, frames)


async def test_damaged_requests_are_answered_or_are_violations(api, tmp_path):
    frames = wire.LANE + request(api._Callback_shout, 0, text="a") + frame(wire.CANCEL, bytes(4))

    def wrap(copy):
        return SERVER_CONTROL + data(5, copy)

    await check_calls(api, tmp_path, lambda client: client.echo(b"ping"), wrap, frames, ErrorKind.CONNECTION)
