"""A worker: `worker.py NAME DIRECTOR`. The one named `victim` stops in the middle of its calls, until it is killed."""

import asyncio
import sys

from model_api import ModelServer

import rpcnet


class Model:
    def __init__(self, name):
        self.name = name

    async def hold_if_victim(self):
        if self.name == "victim":
            print("holding", flush=True)
            await asyncio.Future()

    async def identify(self):
        return self.name

    async def square(self, number):
        await self.hold_if_victim()
        return number * number

    async def count(self, start, end):
        for number in range(start, end):
            if number == end // 2:
                await self.hold_if_victim()
            yield number

    square_once = square
    count_once = count


if __name__ == "__main__":
    name, director = sys.argv[1:]
    asyncio.run(rpcnet.Worker(name, director, [ModelServer(Model(name))], rpcnet.Config(development=True)).run())
