"""The models and the settings that all systems share."""

import os
from collections.abc import Callable

import numpy
from numpy.typing import NDArray

Vector = NDArray[numpy.float32]
BATCH_SIZE = 16
DIMENSIONS = 384
# How long the peers wait for a full batch. mosec permits no shorter time.
BATCH_WAIT_MS = 1


def load() -> Callable[[list[str]], list[Vector]]:
    """Returns the model that the variable `MODEL` names."""
    if os.environ["MODEL"] == "free":
        vector = numpy.linspace(0, 1, DIMENSIONS, dtype=numpy.float32)
        return lambda texts: [vector] * len(texts)
    import model

    return model.embed
