"""Serves the model in batches until SIGTERM: `worker.py NAME DIRECTOR`."""

import asyncio
import sys
from collections.abc import Iterator

import model
import telemetry
from embedder import EmbedderServer
from rpcnet.opentelemetry import trace_calls

import rpcnet


class Embedder:
    # A batch has up to 16 texts, with up to 8,000 characters in all.
    @rpcnet.batched(max_size=16, max_weight=8000, weight=len)
    def embed(self, texts: list[str]) -> list[model.Vector]:
        return compute(texts)

    def embed_lines(self, document: str) -> Iterator[model.Vector]:
        for line in document.splitlines():
            yield from compute([line])


def compute(texts: list[str]) -> list[model.Vector]:
    with telemetry.tracer.start_as_current_span("model"):
        return model.embed(texts)


name, director = sys.argv[1:]
telemetry.start(name)
worker = rpcnet.Worker(
    name,
    director,
    [EmbedderServer(Embedder())],
    rpcnet.Config(development=True),
    # With slots for two batches, the next one gathers while the model computes.
    slots={"Embedder.embed": 32, "Embedder.embed_lines": 1},
    interceptors=[trace_calls],
)
# A model that hangs ends the process, so that systemd or Kubernetes restarts it.
asyncio.run(worker.run(exit_when_stuck_for=60))
