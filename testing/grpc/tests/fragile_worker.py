"""A worker that some requests crash: `fragile_worker.py NAME DIRECTOR...`."""

import asyncio
import os
import sys
from collections.abc import AsyncIterator

from model_api import ModelServer

import rpcnet

# A number from here on crashes the worker. The excess is the number of items that each call of a stream sends first.
POISON = 1000
STEP_SECONDS = 0.1


class Model:
    async def identify(self) -> str:
        return sys.argv[1]

    async def square(self, number: int) -> int:
        await asyncio.sleep(STEP_SECONDS)
        if number >= POISON:
            os._exit(1)
        return number * number

    async def count(self, start: int, end: int) -> AsyncIterator[int]:
        for number in range(start, end):
            await asyncio.sleep(STEP_SECONDS)
            if number - start == end - POISON:
                os._exit(1)
            yield number

    square_once = square
    count_once = count


if __name__ == "__main__":
    name, *directors = sys.argv[1:]
    asyncio.run(rpcnet.Worker(name, directors, [ModelServer(Model())], rpcnet.Config(development=True)).run())
