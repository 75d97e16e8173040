"""Prints the CPU time of Python's clients for each call: `python cpu.py ADDRESS CA_FILE CERTS ROUNDS SECONDS`."""

import asyncio
import operator
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Any

import arrays
import grpc
import items
import numpy
import values_pb2 as pb
from grpc_mirror import ITEMS

import rpcnet

Echo = Callable[[Any], Awaitable[Any]]
GRPC_METHOD = "/Mirror/Echo"
ROWS = [
    {
        "id": number,
        "name": f"name {number}",
        "city": "Lisbon",
        "age": number,
        "score": number / 7,
        "weight": number / 2,
        "active": True,
        "created": 1 << 40,
        "kind": "a",
        "note": "b",
    }
    for number in range(100)
]
read_row = operator.attrgetter(*ROWS[0])


@dataclass
class Case:
    """A row of the table. Both functions take `value`, and return it unless the case has `expected`."""

    name: str
    value: Any
    ours: Echo
    theirs: Echo
    expected: Any = None
    items: int = 1  # The time is divided by this number.


class Grpc:
    """Builds Protobuf's messages from Python's values, and reads all values of the responses."""

    def __init__(self, channel: grpc.aio.Channel, blocking: grpc.Channel) -> None:
        def method(channel: Any, message: Any) -> Any:
            # Generated stubs also register their methods.
            return channel.unary_unary(
                GRPC_METHOD, message.SerializeToString, message.FromString, _registered_method=True
            )

        self._rows = method(channel, pb.Rows)
        self._floats = method(channel, pb.Floats)
        self._matrix = method(channel, pb.Matrix)
        self._blob = method(channel, pb.Blob)
        self._tensor = method(channel, pb.Tensor)
        self._blocking = method(blocking, pb.Blob)
        blobs = pb.Blob.SerializeToString, pb.Blob.FromString
        self._repeat: Any = blocking.unary_stream("/Mirror/Repeat", *blobs, _registered_method=True)  # type: ignore[call-arg]
        self._join: Any = blocking.stream_unary("/Mirror/Join", *blobs, _registered_method=True)  # type: ignore[call-arg]

    async def rows(self, rows: list[dict[str, Any]]) -> Any:
        response = await self._rows(pb.Rows(value=[pb.Row(**row) for row in rows]))
        return [read_row(row) for row in response.value]

    async def floats(self, floats: list[float]) -> Any:
        response = await self._floats(pb.Floats(value=floats))
        return list(response.value)

    async def matrix(self, matrix: list[list[float]]) -> Any:
        response = await self._matrix(pb.Matrix(value=[pb.Floats(value=row) for row in matrix]))
        return [list(row.value) for row in response.value]

    async def blob(self, data: bytes) -> Any:
        response = await self._blob(pb.Blob(value=data))
        return response.value

    async def tensor(self, array: Any) -> Any:
        response = await self._tensor(pb.Tensor(shape=array.shape, data=array.tobytes()))
        return numpy.frombuffer(response.data, numpy.float32).reshape(response.shape).copy()

    async def blocking(self, data: bytes) -> Any:
        return self._blocking(pb.Blob(value=data)).value

    async def receive(self, data: bytes) -> int:
        return sum(len(response.value) for response in self._repeat(pb.Blob(value=data)))

    async def send(self, data: bytes) -> int:
        return len(self._join(pb.Blob(value=data) for _ in range(ITEMS)).value) * len(data)


def stream_cases(ours: items.ItemsBlockingClient, theirs: Grpc) -> list[Case]:
    async def receive(data: bytes) -> int:
        return sum(len(response) for response in ours.repeat(data, ITEMS))

    async def send(data: bytes) -> int:
        return ours.total(data for _ in range(ITEMS))

    return [
        Case("item of 64 bytes, received by a blocking client", bytes(64), receive, theirs.receive, 64 * ITEMS, ITEMS),
        Case("the same, sent from a generator", bytes(64), send, theirs.send, 64 * ITEMS, ITEMS),
    ]


def cases(ours: arrays.ArraysClient, ours_blocking: arrays.ArraysBlockingClient, theirs: Grpc) -> list[Case]:
    async def rows(rows: list[dict[str, Any]]) -> Any:
        response = await ours.rows([arrays.Row(**row) for row in rows])
        return [read_row(row) for row in response]

    async def blocking(data: bytes) -> bytes:
        return ours_blocking.blob(data)

    def floats(*shape: int) -> Any:
        return numpy.random.default_rng(0).standard_normal(shape, numpy.float32)

    image = floats(3, 224, 224)
    return [
        Case("64 bytes", bytes(64), ours.blob, theirs.blob),
        Case("64 bytes, blocking client", bytes(64), blocking, theirs.blocking),
        Case("100 structs of 10 fields", ROWS, rows, theirs.rows, [tuple(row.values()) for row in ROWS]),
        Case("list of 768 `f32`", floats(768).tolist(), ours.floats, theirs.floats),
        Case("64 lists of 384 `f32`", floats(64, 384).tolist(), ours.matrix, theirs.matrix),
        Case("image as a list of `f32`", image.ravel().tolist(), ours.floats, theirs.floats),
        Case("image as `Tensor<f32>`", image, ours.tensor, theirs.tensor),
        Case("image as `Bytes`", image.tobytes(), ours.blob, theirs.blob),
    ]


async def measure(case: Case, echo: Echo, seconds: float) -> float:
    """Checks one response, and then returns the microseconds of CPU time for each call, in all threads."""
    response = await echo(case.value)
    if not numpy.all(response == (case.expected or case.value)):
        raise ValueError(f"{case.name}: the server returned other data")
    calls = 0
    end = time.monotonic() + seconds
    start = time.process_time()
    while calls == 0 or time.monotonic() < end:
        await echo(case.value)
        calls += 1
    return (time.process_time() - start) / calls / case.items * 1e6


async def compare(cases: list[Case], rounds: int, seconds: float) -> None:
    times: dict[tuple[str, Echo], list[float]] = {}
    for number in range(rounds):
        for case in cases:
            for echo in (case.theirs, case.ours) if number % 2 else (case.ours, case.theirs):
                times.setdefault((case.name, echo), []).append(await measure(case, echo, seconds))
    print("| value | rpcnet, µs | grpcio, µs | ratio | lowest and highest round |\n|---|---|---|---|---|")
    for case in cases:
        ours, theirs = times[case.name, case.ours], times[case.name, case.theirs]
        ratios = [own / other for own, other in zip(ours, theirs, strict=True)]
        spread = f"{min(ratios):.2f}x, {max(ratios):.2f}x"
        print(f"| {case.name} | {median(ours):,.0f} | {median(theirs):,.0f} | {median(ratios):.2f}x | {spread} |")


async def main(address: str, ca_file: str, certs: str, rounds: str, seconds: str) -> None:
    pipe = subprocess.PIPE
    mirror = await asyncio.create_subprocess_exec(sys.executable, "grpc_mirror.py", certs, stdin=pipe, stdout=pipe)
    assert mirror.stdin and mirror.stdout
    port = int(await mirror.stdout.readline())
    credentials = grpc.ssl_channel_credentials(Path(certs, "ca.pem").read_bytes())
    theirs = f"127.0.0.1:{port}", credentials, [("grpc.enable_http_proxy", 0)]
    ours = f"tcp://{address}", rpcnet.Config(ca_file=ca_file)
    async with rpcnet.Client(*ours) as client, grpc.aio.secure_channel(*theirs) as channel:
        with rpcnet.BlockingClient(*ours) as blocking_client, grpc.secure_channel(*theirs) as blocking_channel:
            stubs = arrays.ArraysClient(client), arrays.ArraysBlockingClient(blocking_client)
            peer = Grpc(channel, blocking_channel)
            streams = stream_cases(items.ItemsBlockingClient(blocking_client), peer)
            await compare(cases(*stubs, peer) + streams, int(rounds), float(seconds))
    mirror.stdin.close()
    await mirror.wait()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
