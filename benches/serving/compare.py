"""Measures the throughput and the latency of each system in turn, and prints the medians of the rounds."""

import argparse
import asyncio
import json
import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AsyncExitStack, ExitStack, contextmanager
from dataclasses import dataclass
from statistics import median
from time import monotonic

import numpy
from embedder import EmbedderClient
from workload import BATCH_SIZE, Vector, load

import rpcnet

Embed = Callable[[str], Awaitable[Vector]]
CALLERS = 64
# All have the same number of tokens, so that the cost of a batch does not depend on its members.
TEXTS = [f"The night train number {number} to Vienna departs from platform nine." for number in range(CALLERS)]
START_TIMEOUT = 120
CONTENT_LENGTH = re.compile(rb"content-length: (\d+)", re.IGNORECASE)


@dataclass
class Round:
    calls_per_second: float
    p99: float


@dataclass
class System:
    name: str
    process: subprocess.Popen[bytes]
    address: str | int  # The target of a director, or a port for HTTP.

    async def connect(self, cleanup: AsyncExitStack) -> list[Embed]:
        """Returns a function for each caller."""
        if isinstance(self.address, int):
            return [await http_caller(self.address, cleanup) for _ in range(CALLERS)]
        config = rpcnet.Config(development=True, timeout=START_TIMEOUT)
        client = await cleanup.enter_async_context(rpcnet.Client(self.address, config))
        return [EmbedderClient(client).embed] * CALLERS

    @contextmanager
    def running(self) -> Iterator[None]:
        """Suspends a peer between its rounds, because an idle one may poll."""
        os.killpg(self.process.pid, signal.SIGCONT)
        yield
        if isinstance(self.address, int):
            os.killpg(self.process.pid, signal.SIGSTOP)


async def http_caller(port: int, cleanup: AsyncExitStack) -> Embed:
    """Returns a minimal HTTP/1.1 client, which takes less CPU time from the server than a library would."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    cleanup.callback(writer.close)
    start = b"POST /inference HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n"

    async def embed(text: str) -> Vector:
        body = json.dumps({"text": text}).encode()
        writer.write(b"%bcontent-length: %d\r\n\r\n%b" % (start, len(body), body))
        head = await reader.readuntil(b"\r\n\r\n")
        length = CONTENT_LENGTH.search(head)
        if not head.startswith(b"HTTP/1.1 200") or not length:
            raise ConnectionError(head.decode())
        return numpy.frombuffer(await reader.readexactly(int(length[1])), numpy.float32)

    return embed


def start(name: str, director: str, cleanup: ExitStack) -> System:
    with socket.create_server(("127.0.0.1", 0)) as reserved:
        port: int = reserved.getsockname()[1]
    arguments = {
        "rpcnet": [director],
        "mosec": ["--address", "127.0.0.1", "--port", str(port), "--timeout", "30000", "--log-level", "error"],
        "LitServe": [str(port)],
    }
    command = [sys.executable, f"serve_{name.lower()}.py", *arguments[name]]
    process = cleanup.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL, start_new_session=True))
    cleanup.callback(os.killpg, process.pid, signal.SIGKILL)
    return System(name, process, director if name == "rpcnet" else port)


async def first_vectors(system: System) -> list[Vector]:
    """Waits until the system has started."""
    async with asyncio.timeout(START_TIMEOUT):
        while True:
            try:
                async with AsyncExitStack() as cleanup:
                    callers = await system.connect(cleanup)
                    return await asyncio.gather(*(embed(text) for embed, text in zip(callers, TEXTS, strict=True)))
            except ConnectionRefusedError:
                await asyncio.sleep(0.2)


async def measure(system: System, seconds: float) -> Round:
    latencies: list[float] = []

    async def call(embed: Embed, text: str) -> None:
        while (sent_at := monotonic()) < started_at + seconds:
            await embed(text)
            latencies.append(monotonic() - sent_at)

    async with AsyncExitStack() as cleanup:
        callers = await system.connect(cleanup)
        # This warms the connections up.
        await asyncio.gather(*(embed(TEXTS[0]) for embed in callers))
        started_at = monotonic()
        await asyncio.gather(*map(call, callers, TEXTS))
        return Round(len(latencies) / (monotonic() - started_at), float(numpy.percentile(latencies, 99)))


def measure_alone(seconds: float) -> Round:
    embed = load()
    latencies: list[float] = []
    started_at = monotonic()
    while (batch_at := monotonic()) < started_at + seconds:
        embed(TEXTS[:BATCH_SIZE])
        latencies.append(monotonic() - batch_at)
    return Round(BATCH_SIZE * len(latencies) / sum(latencies), float(numpy.percentile(latencies, 99)))


def compare(director: str, model: str, rounds: int, seconds: float) -> None:
    os.environ["MODEL"] = model
    expected = load()(TEXTS)
    results: dict[str, list[Round]] = {}
    with ExitStack() as cleanup:
        systems = [start(name, director, cleanup) for name in ("rpcnet", "mosec", "LitServe")]
        for system in systems:
            with system.running():
                numpy.testing.assert_allclose(asyncio.run(first_vectors(system)), expected, atol=1e-5)
        for _ in range(rounds):
            for system in systems:
                with system.running():
                    results.setdefault(system.name, []).append(asyncio.run(measure(system, seconds)))
            if model == "real":
                results.setdefault("the model alone", []).append(measure_alone(seconds))
    for name, measured in results.items():
        rates = [it.calls_per_second for it in measured]
        p99 = median(it.p99 for it in measured) * 1000
        print(f"| {model} | {name} | {median(rates):,.0f} | {min(rates):,.0f} to {max(rates):,.0f} | {p99:.1f} ms |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("director")
    parser.add_argument("--model", choices=["real", "free"])
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--seconds", type=float, default=2)
    options = parser.parse_args()
    # The servers are also stopped when this program is terminated.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print("| model | system | calls per second | range | p99 |\n|---|---|---|---|---|")
    for model in [options.model] if options.model else ["real", "free"]:
        compare(options.director, model, options.rounds, options.seconds)


main()
