"""Reads lists and structs straight from a message, without first building a tree of dictionaries.

A reader handles only the form that Rust writes. If it gives up, the codec gets the unpacked message, and decides.
"""

from collections.abc import Callable, Iterable
from functools import cache
from typing import Any, TypeVar

import msgpack  # type: ignore[import-not-found, import-untyped, unused-ignore]

from ._messages import Codec, Unpacker, unpack
from ._shortcuts import F32_MARKER, PACKED_F32_BYTES, resolve

C = TypeVar("C")
# Takes one value from an `Unpacker`.
Read = Callable[[Any], Any]

# For a shorter message, creating an unpacker costs more than it saves.
_MESSAGE_BYTES_MIN = 128
# An unpacker copies the message, which above this size costs more than a flat reader saves.
_FLAT_BYTES_MAX = 64 << 10
_LONG_LIST_MARKER = b"\xdd"
_LONG_LIST_COUNT_BYTES = 4
_COUNT_BYTES = {0xDC: 2, _LONG_LIST_MARKER[0]: _LONG_LIST_COUNT_BYTES}


class Unusual(Exception):
    """The data may be valid, but does not have the form that a reader expects."""


_READER_FAILURES = Unusual, msgpack.UnpackException, ValueError, TypeError, IndexError, OverflowError, RecursionError


def with_reader(codec: C, create: Callable[[], Read | None]) -> C:
    """Gives a codec a reader, which is created at its first use."""
    vars(codec)["reader"] = cache(create)
    return codec


def own_reader(owner: object) -> Read | None:
    """Returns the reader of a codec, if it has one."""
    create = getattr(resolve(owner), "reader", None)
    return create() if create else None


def reader_of(codec: Codec) -> Read:
    """Returns the reader of a codec, or one that unpacks the value for it."""
    return own_reader(codec) or (lambda unpacker: codec(unpacker.unpack(), False))


def composed(read: Read, parts: Iterable[Read]) -> Read:
    """Records the readers that a reader of fields calls. It is flat if none of them reads a list or an enum."""
    vars(read)["is_flat"] = all(map(_is_flat, parts))
    return read


def _is_flat(read: Read) -> bool:
    return getattr(read, "is_flat", False)


def decode(codec: Codec, message: bytes, reader_owner: object) -> Any:
    """Returns the value of a message. All errors come from the codec."""
    read = own_reader(reader_owner) if len(message) >= _MESSAGE_BYTES_MIN else None
    if read and (len(message) <= _FLAT_BYTES_MAX or not _is_flat(read)):
        unpacker = Unpacker(message)
        try:
            value = read(unpacker)
            if unpacker.tell() == len(message):
                return value
        except _READER_FAILURES:
            pass
    return codec(unpack(message), False)


def _read_count(unpacker: Any, length: int | None) -> int:
    count: int = unpacker.read_array_header()
    if length is not None and count != length:
        raise Unusual
    return count


def peek_long_count(unpacker: Any) -> int:
    """Returns the length of the next value if it is a list with a header of several bytes, and otherwise 0."""
    start = unpacker.tell() + 1
    size = _COUNT_BYTES.get(unpacker.message[start - 1])
    return int.from_bytes(unpacker.message[start : start + size]) if size else 0


def list_reader(inner: Codec, length: int | None) -> Read | None:
    """Returns a reader for a list, if its items can have one."""
    if not hasattr(resolve(inner), "reader"):
        return None
    # The items may contain this list, so their reader cannot be created yet.
    item_reader = cache(lambda: reader_of(inner))

    def read(unpacker: Any) -> Any:
        read_item = item_reader()
        return [read_item(unpacker) for _ in range(_read_count(unpacker, length))]

    return read


def f32_list_reader(length: int | None) -> Read:
    """Returns a reader that checks only the markers: they prove that each item is an `f32`."""

    def read(unpacker: Any) -> Any:
        count = _read_count(unpacker, length)
        data = unpacker.read_bytes(PACKED_F32_BYTES * count)
        if len(data) != PACKED_F32_BYTES * count or data[::PACKED_F32_BYTES] != F32_MARKER * count:
            raise Unusual
        return msgpack.unpackb(_LONG_LIST_MARKER + count.to_bytes(_LONG_LIST_COUNT_BYTES) + data)

    return read


def arguments_reader(arguments: list[tuple[str, Codec]]) -> Read | None:
    """Returns a reader for the list of a call's arguments, if one of them has a reader."""
    if not any(own_reader(codec) for _, codec in arguments):
        return None
    readers = [(name, reader_of(codec)) for name, codec in arguments]

    def read(unpacker: Any) -> Any:
        if unpacker.read_map_header() != len(readers):
            raise Unusual
        values = []
        for name, read_value in readers:
            if unpacker.unpack() != name:
                raise Unusual
            values.append(read_value(unpacker))
        return values

    return composed(read, filter(None, (own_reader(codec) for _, codec in arguments)))
