"""Calls to a server with another version of their service."""

from dataclasses import replace
from pathlib import Path

from conftest import failure_of
from played_server import LANE, played
from test_credit import UNARY

from rpcnet import ErrorKind, Executed
from rpcnet import _frames as wire
from rpcnet._call import Options, Schema

SCHEMA = Schema(service_id=1, fingerprint=2, description='{"name": "Flow"}')


async def test_call_waits_for_a_slow_comparison_until_its_deadline(tmp_path: Path) -> None:
    async with played(tmp_path, 0) as (client, server):
        client._reconnector.connection.fingerprints = {SCHEMA.service_id: SCHEMA.fingerprint + 1}
        call = client._call(replace(UNARY, schema=SCHEMA), [b""], Options(timeout=0.1))
        await failure_of(call, ErrorKind.DEADLINE_EXCEEDED, Executed.NO)
        assert b"Flow" in await server.read(LANE, wire.REQUEST)
        await server.settle()
        assert not server.has_unread(LANE)
