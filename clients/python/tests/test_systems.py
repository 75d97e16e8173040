"""Behaviour that depends on the operating system."""

import asyncio
import socket

import pytest
from conftest import failure_of

import rpcnet
from rpcnet import ErrorKind, Executed, _dial
from rpcnet._probes import serve_probes


async def test_probes_on_all_ipv6_addresses_include_ipv4():
    async with await serve_probes(("::", 0), dict) as server:
        for host in ("::1", "127.0.0.1"):
            reader, writer = await asyncio.open_connection(host, server.sockets[0].getsockname()[1])
            writer.write(b"GET /livez HTTP/1.0\r\n\r\n")
            assert (await reader.read()).startswith(b"HTTP/1.0 200")
            writer.close()


async def test_unix_target_fails_at_once_without_unix_sockets(monkeypatch):
    monkeypatch.delattr(socket, "AF_UNIX", raising=False)
    error = await failure_of(rpcnet.Client("unix:socket").__aenter__(), ErrorKind.CONFIGURATION, Executed.NO)
    assert "use tcp://" in str(error)


@pytest.mark.parametrize("step", ["_routes", "_connect"])
async def test_unexpected_exception_fails_the_attempt_to_connect(monkeypatch, step):
    async def fail(*_):
        raise NotImplementedError

    monkeypatch.setattr(_dial.Dial, step, fail)
    error = await failure_of(rpcnet.Client("tcp://127.0.0.1:1").__aenter__(), ErrorKind.INTERNAL, Executed.NO)
    assert "NotImplementedError" in str(error)
