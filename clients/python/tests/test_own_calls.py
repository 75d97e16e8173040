"""The calls that a trusted director makes in its own name."""

import pytest
from played_server import played
from test_handlers import LANE, UNARY, Director

import rpcnet
from rpcnet import _frames as wire
from rpcnet._errors import Status, lost
from rpcnet._host import Host

MARKS = 1 << 12  # From docs/WIRE.md, and not from the package.
NAMES = ["other.example", "spiffe://example/directors/a", "control"]
TRUSTED = {"trusted_directors": ["control", "spiffe://example/directors/*"]}
PUBLIC = {"public": ["Model"]}
OWN = wire.NO_FIELDS
FORWARDED = wire.with_field(OWN, wire.FORWARDED_FIELD, b"\x01")

CASES = {
    "own call": (TRUSTED, MARKS, OWN, Status.OK, [NAMES[1]]),
    "own public call": (TRUSTED | PUBLIC, MARKS, OWN, Status.OK, [NAMES[1]]),
    "own stream": (TRUSTED, MARKS, wire.write_fields({"rpcnet-owner": NAMES[1]}), Status.OK, [NAMES[1]]),
    "foreign stream": (TRUSTED, MARKS, wire.write_fields({"rpcnet-owner": "ada"}), Status.UNAUTHENTICATED, []),
    "named user": (TRUSTED, MARKS, wire.with_field(OWN, wire.USER_FIELD, b"ada"), Status.OK, ["ada"]),
    "empty user": (TRUSTED, MARKS, wire.with_field(OWN, wire.USER_FIELD, b""), Status.PERMISSION_DENIED, []),
    "forwarded": (TRUSTED, MARKS, FORWARDED, Status.UNAUTHENTICATED, []),
    "forwarded public call": (TRUSTED | PUBLIC, MARKS, FORWARDED, Status.OK, [None]),
    "director without the bit": (TRUSTED, 0, OWN, Status.UNAUTHENTICATED, []),
    "untrusted peer": ({"trusted_directors": ["director.example"]}, MARKS, OWN, Status.UNAUTHENTICATED, []),
    "no trusted directors": ({}, MARKS, OWN, Status.OK, [None]),
}


@pytest.mark.parametrize("name", CASES)
async def test_only_the_own_calls_of_a_trusted_director_run_in_its_name(name):
    settings, features, fields, status, expected_users = CASES[name]
    users = []

    async def unary():
        users.append(rpcnet.Context.current().user_id)

    config = rpcnet.Config(**settings)
    director = Director(Host([rpcnet.Service([(UNARY, unary)])], config), features, config)
    director.mux.peer_names = NAMES
    director.write(LANE, wire.frame(wire.REQUEST, wire.REQUEST_HEAD.pack(0, 0, UNARY.id) + fields + b"\x80"))
    assert await director.response() == (0, status)
    assert users == expected_users
    director.mux.close(lost(""))


async def test_hello_says_that_unmarked_calls_are_the_clients_own(tmp_path):
    async with played(tmp_path, features=0) as (_, server):
        assert server.client_features & MARKS
