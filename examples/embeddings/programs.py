"""Starts the director in `$BINARIES` and workers, for the checks."""

import asyncio
import os
import sys
from asyncio.subprocess import PIPE, Process
from contextlib import AsyncExitStack, closing, suppress
from dataclasses import dataclass
from http.client import HTTPConnection

import rpcnet

TIMEOUT = 300
CONFIG = rpcnet.Config(development=True, timeout=TIMEOUT)
POLL_INTERVAL = 0.05


@dataclass
class Director:
    process: Process
    target: str
    dashboard: str

    async def status(self, path: str) -> int:
        with closing(HTTPConnection(self.dashboard.removeprefix("http://"), timeout=TIMEOUT)) as connection:
            connection.request("GET", path)
            return (await asyncio.to_thread(connection.getresponse)).status

    async def until_readiness_is(self, status: int) -> None:
        while await self.status("/readyz") != status:
            await asyncio.sleep(POLL_INTERVAL)


async def start_director(cleanup: AsyncExitStack) -> Director:
    process = await asyncio.create_subprocess_exec(f"{os.environ['BINARIES']}/embeddings", stdout=PIPE)
    cleanup.push_async_callback(kill, process)
    assert process.stdout
    target = await process.stdout.readline()
    dashboard = await process.stdout.readline()
    return Director(process, target.decode().strip(), dashboard.decode().strip())


async def start_worker(name: str, director: Director, cleanup: AsyncExitStack) -> Process:
    """Returns the process of a worker once it is registered."""
    worker = await asyncio.create_subprocess_exec(sys.executable, "worker.py", name, director.target, stderr=PIPE)
    cleanup.push_async_callback(kill, worker)
    await until_logged(worker, "is registered")
    return worker


async def until_logged(worker: Process, text: str) -> None:
    assert worker.stderr
    async for line in worker.stderr:
        sys.stderr.write(line.decode())
        if text in line.decode():
            return
    raise RuntimeError(f"the worker has ended without logging {text!r}")


async def kill(process: Process) -> None:
    with suppress(ProcessLookupError):
        process.kill()
    await process.wait()
