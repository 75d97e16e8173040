"""Counts the bytes of a message during its conversion, so that an oversized value is refused before it is packed.

The count is never above the real size. A container charges the first byte of each item, and a value the rest of itself.
"""

from collections.abc import Callable, Collection, Iterable
from contextvars import ContextVar
from itertools import chain, islice
from math import inf
from typing import Any

from ._messages import HEADER_BYTES_MAX, pack

# The number of items whose sizes are added between two comparisons with the limit.
RUN_ITEMS = 1024
# Of the opaque values in a message, the first ones of this number are sampled, and then one in this number.
_SAMPLED_EVERY = 16
_SAMPLE_WIDTH = 32
_SAMPLE_DEPTH = 16
_PIECE_BYTES = 64 << 10
_NUMBER_BYTES = 9
_FLAT = (str, bytes, bytearray)
_NESTED = (list, tuple, dict)


class Exceeded(Exception):
    """The message has at least `size` bytes. It is no `ValueError`, which codecs would take for a mismatch."""

    def __init__(self, size: float) -> None:
        self.size = int(size)


class Meter:
    """The count of one message."""

    __slots__ = ("counted", "estimated", "limit", "opaque_values")

    def __init__(self, limit: float) -> None:
        self.limit = limit
        self.counted = 0
        self.opaque_values = 0
        self.estimated = 0  # The size of the opaque values.


METER: ContextVar[Meter | None] = ContextVar("rpcnet.meter", default=None)


def charge(size: int) -> None:
    """Counts bytes of the current message, if there is one. Raises `Exceeded` above its limit."""
    if meter := METER.get():
        meter.counted += size
        if meter.counted > meter.limit:
            raise Exceeded(meter.counted)


def room() -> float:
    """Returns the number of bytes that can still be charged."""
    meter = METER.get()
    return meter.limit - meter.counted if meter else inf


def require(size: int) -> None:
    """Raises like `charge`, but counts nothing. It precedes costly work whose result is charged later."""
    if size > room():
        charge(size)


def total_length(items: Collection[Any], length: Callable[[Any], int]) -> int:
    """Returns the sum of the lengths, which it requires on the way."""
    lengths = map(length, items)
    if len(items) <= RUN_ITEMS:
        return sum(lengths)
    total = 0
    for _ in range(0, len(items), RUN_ITEMS):
        total += sum(islice(lengths, RUN_ITEMS))
        require(total)
    return total


def charge_opaque(value: object) -> None:
    """Charges a value without a type if samples suggest an oversized message. Measuring costs as much as packing."""
    if not (meter := METER.get()):
        return
    if isinstance(value, _FLAT):
        charge(len(value))
    elif isinstance(value, _NESTED):
        meter.opaque_values += 1
        if meter.opaque_values < _SAMPLED_EVERY:
            meter.estimated += _estimate(value)
        elif meter.opaque_values % _SAMPLED_EVERY == 0:
            meter.estimated += _estimate(value) * _SAMPLED_EVERY
        if meter.estimated > meter.limit:
            _measure(value)


def _parts(container: Any) -> Iterable[Any]:
    return chain.from_iterable(container.items()) if isinstance(container, dict) else container


def _estimate(value: Any, width: int = _SAMPLE_WIDTH, depth: int = _SAMPLE_DEPTH) -> int:
    """Guesses the size of a value from at most `width` paths into it."""
    if not isinstance(value, _NESTED):
        return len(value) + 1 if isinstance(value, _FLAT) else _NUMBER_BYTES
    if not (value and depth):
        return 1
    if not isinstance(value, dict):
        return len(value) * _estimate(value[len(value) // 2], width, depth - 1)
    count = min(len(value), width)
    size = 0
    for item in islice(value.values(), count):
        size += _estimate(item, width // count, depth - 1)
    return (size // count + _estimate(next(iter(value)), 1, 0)) * len(value)


def _measure(value: Any) -> None:
    """Charges a value by packing it in pieces."""
    if isinstance(value, _FLAT):
        charge(len(value))
    elif isinstance(value, _NESTED):
        require(len(value))
        count = _PIECE_BYTES * len(value) // _estimate(value)
        parts = iter(_parts(value))
        if count:
            while piece := list(islice(parts, count)):
                charge(max(len(pack(piece)) - HEADER_BYTES_MAX, len(piece)))
        else:
            for part in parts:
                _measure(part)
