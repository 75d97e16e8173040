"""Finds the sentence that is closest to each question: `search.py DIRECTOR [QUESTION...]`."""

import asyncio
import sys

import numpy
import telemetry
from embedder import EmbedderClient
from rpcnet.opentelemetry import trace_calls

import rpcnet

SENTENCES = [
    "Knead the dough, and leave it in the oven for forty minutes.",
    "The night train to Vienna departs from platform nine.",
    "Our kitten chases a ball of wool through the flat.",
    "Heavy showers and gusts are expected tomorrow.",
    "The central bank has raised interest rates again.",
    "The compiler rejects a reference that outlives its value.",
]
QUESTIONS = ["How do I bake bread?", "How can I travel to Austria?", "What does the cat play with?"]


async def search(embedder: EmbedderClient, questions: list[str]) -> list[str]:
    """Makes one call for each text. The workers gather them into batches."""
    index = numpy.stack(await asyncio.gather(*map(embedder.embed, SENTENCES)))
    vectors = await asyncio.gather(*map(embedder.embed, questions))
    return [SENTENCES[(index @ vector).argmax()] for vector in vectors]


async def main(director: str, questions: list[str]) -> None:
    config = rpcnet.Config(development=True, timeout=120)
    async with rpcnet.Client(director, config, interceptors=[trace_calls]) as client:
        for question, answer in zip(questions, await search(EmbedderClient(client), questions), strict=True):
            print(f"{question}\n    {answer}")


if __name__ == "__main__":
    telemetry.start("search")
    with telemetry.tracer.start_as_current_span("search"):
        asyncio.run(main(sys.argv[1], sys.argv[2:] or QUESTIONS))
