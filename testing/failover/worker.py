"""The worker of src/history/jobs.rs in Python: `worker.py NAME SLOTS DIRECTOR...`."""

import asyncio
import json
import logging
import os
import sys
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from pathlib import Path

from jobs import Job, JobsServer

import rpcnet

NAME, SLOTS, *DIRECTORS = sys.argv[1:]
METHODS_WITH_SLOTS = ("Jobs.put", "Jobs.get", "Jobs.commit", "Jobs.feed", "Jobs.upload")
HISTORY = os.open("history.jsonl", os.O_WRONLY | os.O_APPEND)
SAMPLE_INTERVAL = 1.0


def record(event: str, **fields: object) -> None:
    entry = {"at_ms": int(time.time() * 1000), "node": NAME, "event": {event: fields}}
    os.write(HISTORY, json.dumps(entry, separators=(",", ":")).encode() + b"\n")


def payload(job: Job, index: int) -> str:
    return f"{job.call} {index};" * job.repeats


def expect(job: Job, is_intact: bool) -> None:
    if not is_intact:
        record("Corrupt", call=job.call)


@contextmanager
def running(job: Job) -> Iterator[None]:
    record("Started", call=job.call)
    try:
        yield
    finally:
        record("Ended", call=job.call)


class Worker:
    async def put(self, job: Job, data: str) -> str:
        with running(job):
            expect(job, data == payload(job, 0))
            await asyncio.sleep(job.pause_ms / 1000)
            return data

    get = commit = poke = peek = put

    async def feed(self, job: Job, start: int) -> AsyncIterator[str]:
        with running(job):
            for index in range(start, job.items):
                await asyncio.sleep(job.pause_ms / 1000)
                yield payload(job, index)

    watch = feed

    async def upload(self, job: Job, requests: AsyncIterator[str]) -> str:
        with running(job):
            received = [chunk async for chunk in requests]
            expect(job, received == [payload(job, index) for index in range(job.items)])
            return payload(job, 0)

    async def chat(self, job: Job, requests: AsyncIterator[str]) -> AsyncIterator[str]:
        with running(job):
            async for chunk in requests:
                yield chunk


def record_sample() -> None:
    memory_kib = int(Path("/proc/self/status").read_text().split("RssAnon:")[1].split()[0])
    descriptors = len(os.listdir("/proc/self/fd"))
    record("Sample", peers=0, tasks=len(asyncio.all_tasks()), descriptors=descriptors, memory_kib=memory_kib)
    asyncio.get_running_loop().call_later(SAMPLE_INTERVAL, record_sample)


async def main() -> None:
    config = rpcnet.Config(ca_file="ca.pem", server_name="history.test")
    services = [JobsServer(Worker())]
    worker = rpcnet.Worker(
        NAME, DIRECTORS, services, config, tags={"role": "worker"}, slots={METHODS_WITH_SLOTS: int(SLOTS)}
    )
    # The first sample says that the process handles SIGTERM.
    asyncio.get_running_loop().call_soon(record_sample)
    await worker.run()


logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
asyncio.run(main())
