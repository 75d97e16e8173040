"""Prints the echo calls per second of one Python client: `python calls.py rpcnet|grpc ADDRESS SECONDS`."""

import asyncio
import sys
import time
from collections.abc import Awaitable, Callable

import echo_pb2
import echo_pb2_grpc
import grpc
from echo import EchoClient

import rpcnet

DATA, IN_FLIGHT = bytes(range(64)), 64


async def measure(echo: Callable[[], Awaitable[bytes]], seconds: float) -> float:
    async def call_until(end: float) -> int:
        calls = 0
        while time.monotonic() < end:
            if await echo() != DATA:
                raise ValueError("the server returned other data")
            calls += 1
        return calls

    # The first pass warms up.
    for duration in (seconds / 2, seconds):
        start = time.monotonic()
        calls = await asyncio.gather(*(call_until(start + duration) for _ in range(IN_FLIGHT)))
    return sum(calls) / (time.monotonic() - start)


async def with_rpcnet(address: str, seconds: float) -> float:
    async with rpcnet.Client(f"tcp://{address}", rpcnet.Config(development=True)) as connection:
        client = EchoClient(connection)

        async def echo() -> bytes:
            return await client.echo(DATA)

        return await measure(echo, seconds)


async def with_grpc(address: str, seconds: float) -> float:
    async with grpc.aio.insecure_channel(address, options=[("grpc.enable_http_proxy", 0)]) as channel:
        stub = echo_pb2_grpc.EchoStub(channel)

        async def echo() -> bytes:
            return (await stub.Echo(echo_pb2.Message(data=DATA))).data

        return await measure(echo, seconds)


if __name__ == "__main__":
    system, address, seconds = sys.argv[1:]
    print(asyncio.run({"rpcnet": with_rpcnet, "grpc": with_grpc}[system](address, float(seconds))))
