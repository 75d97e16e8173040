"""Prints the echo calls per second of one Python client: `rate.py rpcnet|grpc ADDRESS CA SECONDS`."""

import asyncio
import sys
import time
from collections.abc import Awaitable, Callable

import extra_pb2
import extra_pb2_grpc
import grpc
from extra_api import ExtraClient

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


async def with_rpcnet(address: str, ca: str, seconds: float) -> float:
    async with rpcnet.Client(f"tcp://{address}", rpcnet.Config(ca_file=ca)) as connection:
        client = ExtraClient(connection)

        async def echo() -> bytes:
            return await client.blob(DATA)

        return await measure(echo, seconds)


async def with_grpc(address: str, seconds: float) -> float:
    async with grpc.aio.insecure_channel(address, options=[("grpc.enable_http_proxy", 0)]) as channel:
        stub = extra_pb2_grpc.ExtraStub(channel)

        async def echo() -> bytes:
            return (await stub.Blob(extra_pb2.BlobValue(value=DATA))).value

        return await measure(echo, seconds)


if __name__ == "__main__":
    system, address, ca, seconds = sys.argv[1:]
    rate = with_rpcnet(address, ca, float(seconds)) if system == "rpcnet" else with_grpc(address, float(seconds))
    print(asyncio.run(rate))
