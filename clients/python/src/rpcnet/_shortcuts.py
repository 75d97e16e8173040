"""Converts the usual lists of scalars without a Python call for each item.

A shortcut returns `None` for any other value. The general code in `codec` then converts it, or says what is wrong.
"""

import struct
from array import array
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import cached_property
from operator import countOf, length_hint
from types import FunctionType
from typing import Any, TypeVar

import msgpack  # type: ignore[import-not-found, import-untyped, unused-ignore]

from ._messages import HEADER_BYTES_MAX, Packed, header_packer
from ._meter import RUN_ITEMS, charge, require, total_length

C = TypeVar("C")

F32_MARKER = b"\xca"
PACKED_F32_BYTES = 5
SINGLE = struct.Struct(">f")
DOUBLE = struct.Struct(">d")
# Infinity starts with one of these bytes, as do NaN and the largest finite numbers.
_HUGE_POSITIVE = 0x7F
_HUGE_NEGATIVE = 0xFF
# These arrays check their range three times as fast as `min` and `max`. Those of other codes gain little.
_ARRAY_CODES = {(0, (1 << 8 * array(code).itemsize) - 1): code for code in "IL"}


def resolve(codec: Any) -> Any:
    """Returns the codec that a lazy one stands for."""
    return resolve(codec.described()) if hasattr(codec, "described") else codec


def function_of(codec: Any) -> Any:
    """Returns the form of a codec that is fastest to call. Python calls a method faster than an instance."""
    codec = resolve(codec)
    return codec if isinstance(codec, FunctionType) else codec.__call__


@dataclass(frozen=True)
class Unchanged:
    """The values that a codec returns as they are, in both directions."""

    cls: type
    limits: tuple[int, int] | None = None
    includes_none: bool = False

    def mark(self, codec: C) -> C:
        """Records this promise on a codec."""
        vars(codec)["unchanged"] = self
        return codec

    @staticmethod
    def of(codec: object) -> "Unchanged | None":
        """Returns the promise of a codec, if it has one."""
        return getattr(codec, "unchanged", None)

    @cached_property
    def has_length(self) -> bool:
        """Whether the size of a value is its length."""
        return self.cls in (str, bytes)

    def size_of(self, items: Collection[Any]) -> int:
        """Returns the bytes to charge if the promise covers the items. It can refuse them sooner than `covers` ends."""
        if self.cls is float:
            return DOUBLE.size * (countOf(map(type, items), float) if self.includes_none else len(items))
        try:
            return total_length(items, length_hint if self.includes_none else len) if self.has_length else 0
        except (TypeError, RuntimeError):  # Another thread may have changed a map.
            return 0

    def covers(self, items: Collection[Any]) -> bool:
        """Returns whether all items have exactly the class, and are within the limits."""
        if self.includes_none:
            items = [item for item in items if item is not None]
        if not _all_are(self.cls, items):
            return False
        return not (self.limits and items) or _are_within(self.limits, items)

    def size_source(self, variable: str) -> str:
        """Returns the source of the bytes to charge for a value that passes `condition`."""
        size = f"len({variable})" if self.has_length else str(DOUBLE.size if self.cls is float else 0)
        return f"(0 if {variable} is None else {size})" if self.includes_none else size

    def condition(self, variable: str) -> str:
        """Returns the source of the test for one value."""
        source = f"type({variable}) is {self.cls.__name__}"
        if self.limits:
            source += f" and {self.limits[0]} <= {variable} <= {self.limits[1]}"
        if self.includes_none:
            source += f" or {variable} is None"
        return source


def _all_are(cls: type, items: Collection[Any]) -> bool:
    return countOf(map(type, items), cls) == len(items)


def _are_within(limits: tuple[int, int], integers: Collection[int]) -> bool:
    if type(integers) is list and (code := _ARRAY_CODES.get(limits)):
        try:
            array(code, integers)
        except OverflowError:
            return False
        return True
    return limits[0] <= min(integers) and max(integers) <= limits[1]


def take_tuples(columns: Sequence[Unchanged], items: Sequence[Any], encodes: bool) -> list[Any] | None:
    """Converts a list of tuples whose parts need no conversion, by checking it column by column."""
    size = 0
    for start in range(0, len(items), RUN_ITEMS):
        rows = items[start : start + RUN_ITEMS]
        if not _all_are(tuple if encodes else list, rows) or countOf(map(len, rows), len(columns)) != len(rows):
            return None
        for column, parts in zip(columns, zip(*rows)):
            if not column.covers(parts):
                return None
            if encodes:
                size += len(parts) + column.size_of(parts)
        require(size)
    charge(size)
    return list(map(tuple, items))


def pack_f32_list(items: Sequence[Any]) -> Packed | None:
    """Packs a list that has only floats. The markers in the output prove that, which saves a pass over the items."""
    count = len(items)
    packer = msgpack.Packer(use_single_float=True, buf_size=HEADER_BYTES_MAX + PACKED_F32_BYTES * count)
    start = len(packer.pack_array_header(count))
    try:
        data = packer.pack(items)
        if data[start::PACKED_F32_BYTES] != F32_MARKER * count:
            return None
        first_bytes = data[start + 1 :: PACKED_F32_BYTES]
        if _HUGE_POSITIVE in first_bytes or _HUGE_NEGATIVE in first_bytes:
            # msgpack turns a number that is too large into infinity, whereas this raises an error.
            struct.pack(f"<{count}f", *items)
    except (TypeError, ValueError, OverflowError):
        return None
    return Packed(data)


def pack_f32_vector(vector: Any) -> Packed:
    """Packs a NumPy array of `float32` without creating an object for each number."""
    numbers = vector.astype(">f4").tobytes()
    data = bytearray(F32_MARKER) * (PACKED_F32_BYTES * len(vector))
    for index in range(SINGLE.size):
        data[index + 1 :: PACKED_F32_BYTES] = numbers[index :: SINGLE.size]
    header = header_packer().pack_array_header(len(vector))
    return Packed(header + data)


def round_f32_list(items: Sequence[Any]) -> list[float] | None:
    """Rounds a received list that has only floats, because the sender may have written them with 64 bits."""
    if not _all_are(float, items):
        return None
    try:
        data = struct.Struct(f"={len(items)}f").pack(*items)
    except OverflowError:
        return None
    numbers: list[Any] = memoryview(data).cast("f").tolist()
    return numbers
