"""Kills a worker under load, compares all vectors with a direct run, and checks readiness and the drains."""

import asyncio
from contextlib import AsyncExitStack
from http import HTTPStatus

import model
import numpy
from embedder import EmbedderClient
from programs import CONFIG, TIMEOUT, start_director, start_worker, until_logged
from search import QUESTIONS, SENTENCES, search

import rpcnet

CALLS = 600
CALLS_BEFORE_KILL = 100
LINES = 100
# The other texts of a batch change the rounding.
TOLERANCE = 1e-5


async def check_drain(process: asyncio.subprocess.Process, embedder: EmbedderClient, texts: list[str]) -> None:
    async with embedder.embed_lines("\n".join(texts[:LINES])) as vectors:
        process.terminate()
        assert len([vector async for vector in vectors]) == LINES
    assert await process.wait() == 0


async def main() -> None:
    texts = [f"{number}. {SENTENCES[number % len(SENTENCES)]}" for number in range(CALLS)]
    async with AsyncExitStack() as cleanup, asyncio.timeout(TIMEOUT):
        director = await start_director(cleanup)
        assert await director.status("/") == HTTPStatus.OK
        await director.until_readiness_is(HTTPStatus.SERVICE_UNAVAILABLE)
        client = await cleanup.enter_async_context(rpcnet.Client(director.target, CONFIG))
        embedder = EmbedderClient(client)
        victim = await start_worker("victim", director, cleanup)
        assert await search(embedder, QUESTIONS) == SENTENCES[: len(QUESTIONS)]
        await director.until_readiness_is(HTTPStatus.OK)
        survivor = await start_worker("survivor", director, cleanup)
        # These calls fill the slots of both workers.
        calls = [asyncio.create_task(embedder.embed(text)) for text in texts]
        await asyncio.gather(*calls[:CALLS_BEFORE_KILL])
        victim.kill()
        unanswered = sum(not call.done() for call in calls)
        vectors = await asyncio.gather(*calls)

        await check_drain(survivor, embedder, texts)
        await until_logged(survivor, "survivor is draining")
        await director.until_readiness_is(HTTPStatus.SERVICE_UNAVAILABLE)
        last = await start_worker("last", director, cleanup)
        await check_drain(director.process, embedder, texts)
        await until_logged(last, "last has lost the director")
    assert unanswered, "the load had ended before the kill"
    numpy.testing.assert_allclose(vectors, model.embed(texts), atol=TOLERANCE, strict=True)
    print(f"ok: all {CALLS} vectors match a direct run; {unanswered} calls were unanswered when a worker was killed")
    print("ok: readiness follows the workers, and a worker and the director complete a stream after SIGTERM")


asyncio.run(main())
