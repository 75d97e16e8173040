"""The users that a director names to a worker."""

import asyncio
import os
from dataclasses import replace
from struct import pack

import msgpack
import pytest
from test_peers import data, serve_script

import rpcnet
from rpcnet import _frames as wire
from rpcnet._call import Method
from rpcnet._errors import Status
from rpcnet._frames import frame
from rpcnet.codec import STR, Field, Fields

METHOD = Method("Notes.add", 1, Fields(Field("text", "text", STR)), STR, STR)
OTHER = replace(METHOD, name="Notes.list", id=2)
ARGUMENTS = msgpack.packb({"text": ""})
pytest.importorskip("pwd", reason="Windows has no Unix users")
TRUSTED = {"trusted_directors": [f"uid:{os.getuid()}"]}
UNTRUSTED = {"trusted_directors": ["director.example", "spiffe://example/directors/*"]}
PUBLIC = {"public": ["Notes"]}
CALL_ID = 0x0ABC  # Marks the response among the client's bytes.
SERVER_STREAM = 5


def head(user, metadata=None, id=CALL_ID):
    fields = wire.write_fields(metadata or {})[3:]
    if user is not None:
        fields += pack("<BH", wire.USER_FIELD, len(user)) + user
    return wire.REQUEST_HEAD.pack(id, 0, METHOD.id) + pack("<BH", 1, len(fields)) + fields


def on_lane(*heads):
    return wire.LANE + b"".join(frame(wire.REQUEST, head + ARGUMENTS) for head in heads)


def on_stream(head):
    return wire.CALL + frame(wire.REQUEST, head) + frame(wire.MESSAGE, ARGUMENTS)


async def status_of(api, tmp_path, request, handler, settings, method=METHOD):
    statuses = []

    async def script(reader, writer, _):
        writer.write(data(SERVER_STREAM, request))
        await reader.readuntil(wire.U32.pack(CALL_ID))
        statuses.extend(await reader.readexactly(1))

    await serve_script(api, tmp_path, script, [(method, handler), (OTHER, handler)], **settings)
    return statuses[0]


CASES = {
    "trusted": (TRUSTED, head("zoë".encode()), Status.OK, ["zoë"]),
    "longest id": (TRUSTED, head(b"a" * 1024), Status.OK, ["a" * 1024]),
    "untrusted": (UNTRUSTED | PUBLIC, head(b"ada"), Status.PERMISSION_DENIED, []),
    "empty id": (TRUSTED | PUBLIC, head(b""), Status.PERMISSION_DENIED, []),
    "not UTF-8": (TRUSTED, head(b"\xff"), Status.PERMISSION_DENIED, []),
    "long id": (TRUSTED, head(b"a" * 1025), Status.PERMISSION_DENIED, []),
    "no user": (TRUSTED, head(None), Status.UNAUTHENTICATED, []),
    "metadata": (TRUSTED, head(None, {"authorization": "ada", "rpcnet-owner": "ada"}), Status.UNAUTHENTICATED, []),
    "own stream": (TRUSTED, head(b"ada", {"rpcnet-owner": "ada"}), Status.OK, ["ada"]),
    "foreign stream": (TRUSTED, head(b"bob", {"rpcnet-owner": "ada"}), Status.UNAUTHENTICATED, []),
    "public service": (TRUSTED | PUBLIC, head(None), Status.OK, [None]),
    "public with a user": (TRUSTED | PUBLIC, head(b"ada"), Status.OK, ["ada"]),
    "public method": (TRUSTED | {"public": ["Notes.add"]}, head(None), Status.OK, [None]),
    "other public method": (TRUSTED | {"public": ["Notes.list"]}, head(None), Status.UNAUTHENTICATED, []),
    "no login": ({}, head(b"ada"), Status.OK, [None]),
    "no login, invalid id": ({}, head(b"\xff"), Status.OK, [None]),
}


@pytest.mark.parametrize("carry", [on_lane, on_stream])
@pytest.mark.parametrize("name", CASES)
async def test_only_a_trusted_director_names_the_user(api, tmp_path, name, carry):
    settings, request, status, expected_users = CASES[name]
    users = []

    def add(text):
        users.append(rpcnet.Context.current().user_id)
        return text

    assert await status_of(api, tmp_path, carry(request), add, settings) == status
    assert users == expected_users


async def test_call_without_a_user_joins_no_batch(api, tmp_path):
    inputs = []

    @rpcnet.batched(max_size=4)
    async def add(texts):
        inputs.extend(texts)
        return texts

    assert await status_of(api, tmp_path, on_lane(head(None, id=0), head(b"ada")), add, TRUSTED) == Status.OK
    assert inputs == [""]


async def test_refused_call_takes_no_slot(api, tmp_path, monkeypatch):
    requests = []
    monkeypatch.setattr("rpcnet._slots.Pool.request", lambda *arguments: requests.append(arguments))
    status = await status_of(api, tmp_path, on_stream(head(None)), asyncio.sleep, TRUSTED | {"max_calls": 1})
    assert (status, requests) == (Status.UNAUTHENTICATED, [])


@pytest.mark.parametrize(
    ("name", "status"),
    [
        ("rpcnet.Health.ready", Status.OK),
        ("rpcnet.Schema.compare", Status.OK),
        ("rpcnet.Reflection.describe", Status.UNAUTHENTICATED),
    ],
)
async def test_health_and_schemas_stay_public(api, tmp_path, name, status):
    method = replace(METHOD, name=name)
    assert await status_of(api, tmp_path, on_lane(head(None)), lambda text: text, TRUSTED, method) == status


@pytest.mark.parametrize("setting", ["trusted_directors", "public"])
@pytest.mark.parametrize("value", ["Notes", "", None, [1]])
def test_settings_must_be_lists_of_strings(setting, value):
    with pytest.raises(TypeError, match=f"`{setting}`: use a list of strings"):
        rpcnet.Config(**{setting: value})


@pytest.mark.parametrize("pattern", ["", "*", "/*", "*.example", "a b", "zoë"])
def test_invalid_pattern_is_refused(pattern):
    with pytest.raises(ValueError, match="is not a pattern"):
        rpcnet.Config(trusted_directors=[pattern])


def test_public_names_must_be_served(tmp_path):
    target = f"unix:{tmp_path}/socket"
    config = rpcnet.Config(public=["Note"], **TRUSTED)
    services = [rpcnet.Service([(METHOD, print)])]
    with pytest.raises(ValueError, match="`public`: no service or method is named 'Note'"):
        rpcnet.Worker("gpu-1", target, services, config)
    with pytest.raises(ValueError, match="`public`"):
        rpcnet.Client(target, config, services=services)
    assert rpcnet.Client(target, config).config is config


def test_public_without_trusted_directors_is_refused(tmp_path):
    services = [rpcnet.Service([(METHOD, print)])]
    with pytest.raises(ValueError, match="set `trusted_directors`"):
        rpcnet.Worker("gpu-1", f"unix:{tmp_path}/socket", services, rpcnet.Config(**PUBLIC))
