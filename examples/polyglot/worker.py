"""A worker with a stand-in for a language model: `python worker.py NAME DIRECTOR`."""

import asyncio
import sys
from collections.abc import AsyncIterator

from chat import ChatServer, Token

import rpcnet


class Model:
    def __init__(self, name: str) -> None:
        self.name = name

    async def answer(self, prompt: str, start: int) -> AsyncIterator[Token]:
        # Each worker must produce the same tokens, so that it can continue the answer of another.
        text = (
            f"You asked: {prompt} Each word of this answer is one item of a stream. If its worker stops, the director "
            "passes the position to another worker, and this page receives each word once and in order."
        )
        for word in text.split()[start:]:
            await asyncio.sleep(0.15)
            yield Token(f"{word} ", self.name)


if __name__ == "__main__":
    name, director = sys.argv[1:]
    asyncio.run(rpcnet.Worker(name, director, [ChatServer(Model(name))], tags={"role": "model"}).run())
