"""The parts `python`, `to_json` and `worker`."""

import asyncio
import subprocess
import sys
from collections.abc import AsyncIterable, Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import echo_api
import extra_api
import grpc
import msgspec
import numpy
from bench import Bench, Call, clock_of
from cases import CASES, message_class
from connections import our_method, our_settings, raw_grpc_call, their_method, their_settings
from inputs import INPUTS, SMALL, service_of

import rpcnet

# Entering the event loop takes longer than a small call. The time of the asyncio clients is that of this many calls.
SMALL_CALLS = 20


@dataclass
class Clients:
    loop: asyncio.AbstractEventLoop
    ours: rpcnet.Client
    theirs: grpc.aio.Channel
    ours_blocking: rpcnet.BlockingClient
    theirs_blocking: grpc.Channel

    def methods(self, name: str) -> list[Callable[[Any], Any]]:
        return [
            our_method(self.ours, name),
            their_method(self.theirs, name),
            our_method(self.ours_blocking, name),
            their_method(self.theirs_blocking, name),
        ]


def unary_calls(clients: Clients, name: str) -> dict[str, Call]:
    case, message = CASES[name], message_class(name)
    value, (build, read), (their_build, their_read) = case.value, case.ours, case.theirs
    ours, theirs, ours_blocking, theirs_blocking = clients.methods(name)

    async def our_call() -> object:
        return read(await ours(build(value)))

    async def their_call() -> object:
        return their_read((await theirs(message(value=their_build(value)))).value)

    async def repeat(call: Callable[[], Awaitable[object]]) -> object:
        return [await call() for _ in range(SMALL_CALLS if name in SMALL else 1)][-1]

    systems: dict[str, Call] = {
        "Python, asyncio": lambda: clients.loop.run_until_complete(repeat(our_call)),
        "grpcio, asyncio": lambda: clients.loop.run_until_complete(repeat(their_call)),
        "Python, blocking": lambda: read(ours_blocking(build(value))),
        "grpcio, blocking": lambda: their_read(theirs_blocking(message(value=their_build(value))).value),
    }
    for system, call in systems.items():
        if not numpy.all(call() == value):
            raise ValueError(f"{system}: the server returned other data for `{name}`")
    if case.msgspec_type:
        decode = msgspec.msgpack.Decoder(case.msgspec_type).decode
        systems["msgspec alone"] = lambda: read(decode(msgspec.msgpack.encode(build(value))))
    return systems


def stream_calls(clients: Clients) -> dict[str, Call]:
    count = INPUTS["ticks"]
    request = message_class("ticks")(value=count)
    ours, theirs, ours_blocking, theirs_blocking = clients.methods("ticks")

    async def total(start: Callable[[Any], AsyncIterable[Any]], argument: object) -> object:
        return sum([tick.price async for tick in start(argument)])

    return {
        "Python, asyncio": lambda: clients.loop.run_until_complete(total(ours, count)),
        "grpcio, asyncio": lambda: clients.loop.run_until_complete(total(theirs, request)),
        "Python, blocking": lambda: sum(tick.price for tick in ours_blocking(count)),
        "grpcio, blocking": lambda: sum(tick.price for tick in theirs_blocking(request)),
    }


def python(bench: Bench) -> None:
    ours, theirs = our_settings(bench, "rpcnet"), their_settings(bench, bench.address("grpc_tls"))

    async def connect() -> tuple[rpcnet.Client, grpc.aio.Channel]:
        return rpcnet.Client(*ours), grpc.aio.secure_channel(*theirs)

    with asyncio.Runner() as runner, rpcnet.BlockingClient(*ours) as client, grpc.secure_channel(*theirs) as channel:
        clients = Clients(runner.get_loop(), *runner.run(connect()), client, channel)
        for name in bench.selected([*CASES, "ticks"]):
            bench.compare(name, stream_calls(clients) if name == "ticks" else unary_calls(clients, name))
        runner.run(clients.ours.close())
        runner.run(clients.theirs.close(None))


def json_calls(name: str) -> dict[str, Call]:
    case = CASES[name]
    value = case.ours.build(case.value)
    method = getattr(echo_api.EchoClient if service_of(name) == "Echo" else extra_api.ExtraClient, name)
    decode = msgspec.json.Decoder(case.msgspec_type).decode
    return {
        "Python, to_json and from_json": lambda: rpcnet.from_json(rpcnet.to_json(value, method), method),
        "msgspec.json": lambda: decode(msgspec.json.encode(value)),
    }


def to_json(bench: Bench) -> None:
    for name in bench.selected([name for name, case in CASES.items() if case.msgspec_type]):
        bench.compare(name, json_calls(name))


@contextmanager
def running_worker(*arguments: str | Path) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen([sys.executable, "worker.py", *arguments], stdout=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()


def worker_call(client: rpcnet.BlockingClient, name: str) -> Call:
    method = our_method(client, name)
    if name == "ticks":
        return lambda: list(method(INPUTS[name]))
    value = CASES[name].ours.build(CASES[name].value)
    return lambda: method(value)


def worker(bench: Bench) -> None:
    director = our_settings(bench, "director")
    with running_worker(bench.certs, director[0]) as ours, running_worker(bench.certs) as theirs:
        assert theirs.stdout
        server = their_settings(bench, f"127.0.0.1:{int(theirs.stdout.readline())}")
        clocks = {"Python worker": clock_of(ours.pid), "grpcio server": clock_of(theirs.pid)}
        with rpcnet.BlockingClient(*director) as client, grpc.secure_channel(*server) as channel:
            for name in bench.selected([*CASES, "ticks"]):
                systems = {"Python worker": worker_call(client, name), "grpcio server": raw_grpc_call(channel, name)}
                bench.compare(name, systems, clocks)
