"""Serves both services in Python: `worker.py CERTS DIRECTOR` with rpcnet, and `worker.py CERTS` with grpcio."""

import asyncio
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import echo_api
import echo_pb2
import echo_pb2_grpc
import extra_api
import extra_pb2_grpc
import grpc
from cases import CASES, message_class

import rpcnet


async def our_echo(value: object, signature: bytes = b"") -> object:
    return value


async def our_ticks(value: int) -> AsyncIterator[echo_api.Tick]:
    for index in range(value):
        yield echo_api.Tick(index=index, symbol="ACME", price=index / 8)


def their_echo(name: str) -> Callable[[Any, object], Awaitable[object]]:
    """Returns a handler that, like rpcnet, reads all values of the request and builds the response from them."""
    (build, read), message = CASES[name].theirs, message_class(name)

    async def echo(request: Any, _: object) -> object:
        return message(value=build(read(request.value)))

    return echo


async def their_ticks(request: echo_pb2.Count, _: object) -> AsyncIterator[echo_pb2.Tick]:
    for index in range(request.value):
        yield echo_pb2.Tick(index=index, symbol="ACME", price=index / 8)


async def with_rpcnet(certs: Path, director: str) -> None:
    handler: Any = SimpleNamespace(**dict.fromkeys(CASES, our_echo), signed=our_echo, ticks=our_ticks)
    services = [echo_api.EchoServer(handler), extra_api.ExtraServer(handler)]
    config = rpcnet.Config(ca_file=certs / "ca.pem")
    await rpcnet.Worker("python", director, services, config, tags={"role": "echo"}).run()


async def with_grpcio(certs: Path) -> None:
    """Prints its port."""
    methods = {name.title(): their_echo(name) for name in CASES}
    handler: Any = SimpleNamespace(**methods, Signed=their_echo("records"), Ticks=their_ticks)
    server = grpc.aio.server()
    echo_pb2_grpc.add_EchoServicer_to_server(handler, server)
    extra_pb2_grpc.add_ExtraServicer_to_server(handler, server)
    identity = (certs / "server-key.pem").read_bytes(), (certs / "server.pem").read_bytes()
    print(server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([identity])), flush=True)
    await server.start()
    await server.wait_for_termination()


if __name__ == "__main__":
    certs = Path(sys.argv[1])
    asyncio.run(with_rpcnet(certs, sys.argv[2]) if sys.argv[2:] else with_grpcio(certs))
