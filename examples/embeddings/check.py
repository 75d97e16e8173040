"""Kills a worker under load, and compares all vectors with a direct run: `check.py DIRECTOR`."""

import asyncio
import sys
from contextlib import AsyncExitStack, suppress

import model
import numpy
from embedder import EmbedderClient
from search import QUESTIONS, SENTENCES, search

import rpcnet

TIMEOUT = 120
CALLS = 600
CALLS_BEFORE_KILL = 100
# The other texts of a batch change the rounding.
TOLERANCE = 1e-5
WORKER_WITH_LOG = "import logging, sys; logging.basicConfig(level=logging.INFO, stream=sys.stdout); import worker"


async def start_worker(name: str, director: str, cleanup: AsyncExitStack) -> asyncio.subprocess.Process:
    """Returns the process of a worker once it is registered."""

    async def stop() -> None:
        with suppress(ProcessLookupError):
            worker.kill()
        await worker.wait()

    command = [sys.executable, "-c", WORKER_WITH_LOG, name, director]
    worker = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
    cleanup.push_async_callback(stop)
    assert worker.stdout
    async with asyncio.timeout(TIMEOUT):
        async for line in worker.stdout:
            if b"is registered" in line:
                return worker
    raise RuntimeError(f"the worker {name} has ended before it was registered")


async def main(director: str) -> None:
    texts = [f"{number}. {SENTENCES[number % len(SENTENCES)]}" for number in range(CALLS)]
    config = rpcnet.Config(development=True, timeout=TIMEOUT)
    async with AsyncExitStack() as cleanup, rpcnet.Client(director, config) as client:
        embedder = EmbedderClient(client)
        victim = await start_worker("victim", director, cleanup)
        assert await search(embedder, QUESTIONS) == SENTENCES[: len(QUESTIONS)]
        await start_worker("survivor", director, cleanup)
        # These calls fill the slots of both workers.
        calls = [asyncio.create_task(embedder.embed(text)) for text in texts]
        await asyncio.gather(*calls[:CALLS_BEFORE_KILL])
        victim.kill()
        unanswered = sum(not call.done() for call in calls)
        vectors = await asyncio.gather(*calls)
    assert unanswered, "the load had ended before the kill"
    numpy.testing.assert_allclose(vectors, model.embed(texts), atol=TOLERANCE, strict=True)
    print(f"ok: all {CALLS} vectors match a direct run; {unanswered} calls were unanswered when a worker was killed")


asyncio.run(main(sys.argv[1]))
