"""Serves the model in batches: `worker.py NAME DIRECTOR`."""

import asyncio
import sys

import model
from embedder import EmbedderServer

import rpcnet


class Embedder:
    @rpcnet.batched(max_size=16)
    def embed(self, texts: list[str]) -> list[model.Vector]:
        return model.embed(texts)


# With slots for two batches, the next one gathers while the model computes.
config = rpcnet.Config(development=True)
asyncio.run(rpcnet.Worker(sys.argv[1], sys.argv[2], [EmbedderServer(Embedder())], config, slots=32).run())
