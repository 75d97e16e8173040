"""Converts the usual lists and structs without a Python call for each item or field.

A shortcut returns `None` for any other value. The general code in `codec` then converts it, or says what is wrong.
"""

import keyword
import struct
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from operator import countOf
from typing import Any, TypeVar

import msgpack  # type: ignore[import-not-found, import-untyped, unused-ignore]

from ._messages import Mismatch, Packed

C = TypeVar("C")
Shortcut = Callable[[Any], Any]

F32_MARKER = b"\xca"
_F32_BYTES = 4
_PACKED_F32_BYTES = 5
_LIST_HEADER_BYTES_MAX = 5
# Infinity starts with one of these bytes, as do NaN and the largest finite numbers.
_HUGE_POSITIVE = 0x7F
_HUGE_NEGATIVE = 0xFF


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

    def covers(self, items: Collection[Any]) -> bool:
        """Returns whether all items have exactly the class, and are within the limits."""
        if not _all_are(self.cls, items):
            return False
        return not (self.limits and items) or (self.limits[0] <= min(items) and max(items) <= self.limits[1])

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


def pack_f32_list(items: Sequence[Any]) -> Packed | None:
    """Packs a list that has only floats. The markers in the output prove that, which saves a pass over the items."""
    count = len(items)
    packer = msgpack.Packer(use_single_float=True, buf_size=_LIST_HEADER_BYTES_MAX + _PACKED_F32_BYTES * count)
    start = len(packer.pack_array_header(count))
    try:
        data = packer.pack(items)
        if data[start::_PACKED_F32_BYTES] != F32_MARKER * count:
            return None
        first_bytes = data[start + 1 :: _PACKED_F32_BYTES]
        if _HUGE_POSITIVE in first_bytes or _HUGE_NEGATIVE in first_bytes:
            # msgpack turns a number that is too large into infinity, whereas this raises an error.
            struct.pack(f"<{count}f", *items)
    except (TypeError, ValueError, OverflowError):
        return None
    return Packed(data)


def pack_f32_vector(vector: Any) -> Packed:
    """Packs a NumPy array of `float32` without creating an object for each number."""
    numbers = vector.astype(">f4").tobytes()
    data = bytearray(F32_MARKER) * (_PACKED_F32_BYTES * len(vector))
    for index in range(_F32_BYTES):
        data[index + 1 :: _PACKED_F32_BYTES] = numbers[index::_F32_BYTES]
    header = msgpack.Packer(buf_size=_LIST_HEADER_BYTES_MAX).pack_array_header(len(vector))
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


@dataclass(frozen=True)
class Entry:
    """A field with one key in its struct's map."""

    attribute: str
    key: str
    codec: Callable[[Any, bool], Any]
    omits_none: bool = False


def can_compile(attribute: str) -> bool:
    """Returns whether an attribute can stand in source code. Keys appear there only as literals."""
    return attribute.isascii() and attribute.isidentifier() and not keyword.iskeyword(attribute)


def struct_encoder(cls: type, entries: Sequence[Entry]) -> Shortcut:
    """Compiles the conversion of an instance whose fields are all sent."""
    lines = ["if type(value) is not cls or getattr(value, '__absent__', None): return None"]
    for index, entry in enumerate(entries):
        lines.append(f"field{index} = value.{entry.attribute}")
        if entry.omits_none:
            lines.append(f"if field{index} is None: return None")
    lines += _conversions(entries, encodes=True)
    pairs = ", ".join(f"{entry.key!r}: field{index}" for index, entry in enumerate(entries))
    lines.append(f"return {{{pairs}}}")
    return _compile(cls, entries, lines)


def struct_decoder(cls: type, entries: Sequence[Entry]) -> Shortcut:
    """Compiles the conversion of a map that has exactly the keys of the entries."""
    lines = [f"if type(value) is not dict or len(value) != {len(entries)}: return None"]
    for index, entry in enumerate(entries):
        lines.append(f"try: field{index} = value[{entry.key!r}]")
        lines.append("except KeyError: return None")
    lines += _conversions(entries, encodes=False)
    # Positional arguments are faster, but some classes take only keywords.
    if getattr(cls, "__match_args__", None) == tuple(entry.attribute for entry in entries):
        arguments = [f"field{index}" for index in range(len(entries))]
    else:
        arguments = [f"{entry.attribute}=field{index}" for index, entry in enumerate(entries)]
    lines.append(f"return cls({', '.join(arguments)})")
    return _compile(cls, entries, lines)


def _conversions(entries: Sequence[Entry], encodes: bool) -> list[str]:
    """Returns the lines that call the codec of each field, unless it would leave the value unchanged."""
    lines = []
    for index, entry in enumerate(entries):
        statement = f"field{index} = codec{index}(field{index}, {encodes})"
        if unchanged := Unchanged.of(entry.codec):
            statement = f"if not ({unchanged.condition(f'field{index}')}): {statement}"
        lines += [
            "try:",
            f"    {statement}",
            "except Mismatch as error:",
            f"    raise Mismatch('{entry.attribute}: ' + str(error)) from None",
        ]
    return lines


def _compile(cls: type, entries: Sequence[Entry], lines: list[str]) -> Shortcut:
    names: dict[str, Any] = {"cls": cls, "Mismatch": Mismatch}
    names |= {f"codec{index}": entry.codec for index, entry in enumerate(entries)}
    source = "\n    ".join(["def convert(value):", *lines])
    exec(compile(source, f"<rpcnet codec of {cls.__name__}>", "exec"), names)  # noqa: S102
    shortcut: Shortcut = names["convert"]
    return shortcut
