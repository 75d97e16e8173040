"""Answers the HTTP probes of an orchestrator. This runs on the worker's loop, so they fail while it is blocked."""

import asyncio
import socket
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from http import HTTPStatus

from ._forks import sockets

_Readiness = Callable[[], str | None]  # Returns the body of a failed probe.
_TIMEOUT = 5.0
_REQUEST_BYTES_MAX = 8192


async def serve_probes(address: tuple[str, int], readiness: _Readiness) -> asyncio.Server:
    if ":" in address[0]:
        # As in Rust, "::" includes IPv4.
        listener = socket.create_server(address, family=socket.AF_INET6, dualstack_ipv6=socket.has_dualstack_ipv6())
    else:
        listener = socket.create_server(address)
    sockets.add(listener)
    return await asyncio.start_server(partial(_answer, readiness), sock=listener, limit=_REQUEST_BYTES_MAX)


async def _answer(readiness: _Readiness, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with closing(writer), suppress(OSError, EOFError, asyncio.LimitOverrunError, asyncio.CancelledError):
        async with asyncio.timeout(_TIMEOUT):
            request = await reader.readuntil(b"\r\n\r\n")
        status, text = _route(request, readiness)
        body = text.encode(errors="replace")
        headers = f"Content-Type: text/plain; charset=utf-8\r\nContent-Length: {len(body)}\r\n"
        writer.write(f"HTTP/1.0 {status.value} {status.phrase}\r\n{headers}\r\n".encode() + body)


def _route(request: bytes, readiness: _Readiness) -> tuple[HTTPStatus, str]:
    match request.partition(b"?")[0].split()[:2]:
        case [b"GET", b"/readyz"] if body := readiness():
            return HTTPStatus.SERVICE_UNAVAILABLE, body
        case [b"GET", b"/readyz" | b"/livez"]:
            return HTTPStatus.OK, "ok\n"
    return HTTPStatus.NOT_FOUND, "use GET /readyz or GET /livez\n"
