"""MessagePack with rpcnet's extensions, and the values that have no built-in type."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, Generic, TypeVar

import msgpack  # type: ignore[import-not-found, import-untyped, unused-ignore]

from . import _arrays, _numbers

T_co = TypeVar("T_co", covariant=True)
# Converts a value for the wire if the second argument is true, and from the wire otherwise.
Codec = Callable[[Any, bool], Any]
HEADER_BYTES_MAX = 5
_PACKER_BYTES = 1024
_NAME_LENGTH_MAX = 40
# Creating a packer costs more than packing a small message. Each one is taken out for its use, so threads share none.
_idle_packers: list["_Packer"] = []


class Refusal(ValueError):
    """A value that a codec or the validation of a class has refused."""

    path = ""  # The names on the wire, as in `.order.lines[2].email`.
    reason = ""  # The text without the position. It is set together with `path`.


class Mismatch(Refusal):
    """A value that does not fit its type. The text never contains the value."""


class Invalid(Mismatch):
    """A mismatch of a value that has the right shape, so that it is no sign of another version."""


def locate(error: ValueError, step: str, prefix: str = "") -> Refusal:
    """Returns the error of a part, with `step` before its path and `prefix` before its text."""
    inner = error if isinstance(error, Refusal) else Refusal(str(error) or type(error).__name__)
    outer = type(inner)(f"{prefix}{inner}")
    outer.path = step + inner.path
    outer.reason = inner.reason or str(inner)
    return outer


def step_to(key: object) -> str:
    """Returns the part of a path for a key. It is cut to leave room for the reason, and a backtick would end it."""
    name = str(key).replace("`", "'")
    return f".{name}" if len(name) <= _NAME_LENGTH_MAX else f".{name[:_NAME_LENGTH_MAX]}…"


@dataclass(frozen=True)
class Some(Generic[T_co]):
    """A present optional value whose own type includes `None`. `Some(None)` differs from `None`, as in Rust."""

    value: T_co


@dataclass(frozen=True)
class UnknownVariant:
    """A variant that the generated code does not know, of an enum with `#[serde(other)]`."""

    name: str


@dataclass
class Pairs:
    """A map in an opaque value that no `dict` can hold, because its keys are unhashable or compare as equal."""

    pairs: list[tuple[Any, Any]]


class _PackedPairs(dict[int, tuple[Any, Any]]):
    """Numbered pairs. msgpack writes them as a map, because it asks subclasses of `dict` for their items."""

    def items(self) -> Any:
        return self.values()


class Packed:
    """A value that is already MessagePack. msgpack itself cannot write floats of both sizes in one message."""

    __slots__ = ("data",)

    def __init__(self, data: bytes) -> None:
        self.data = data


class _Packer:
    """Lets msgpack write the one byte of `None` for each `Packed`, and then replaces these bytes."""

    def __init__(self) -> None:
        self._packer = msgpack.Packer(default=self._substitute, buf_size=_PACKER_BYTES)
        self._gaps: list[tuple[int, bytes]] = []

    def pack(self, value: object) -> bytes:
        outline: bytes = self._packer.pack(value)
        if not self._gaps:
            return outline
        parts = []
        start = 0
        for offset, data in self._gaps:
            parts.append(outline[start:offset])
            parts.append(data)
            start = offset + 1
        parts.append(outline[start:])
        self._gaps.clear()
        return b"".join(parts)

    def close(self) -> None:
        """Frees the buffer, which a cycle of references would keep until the next garbage collection."""
        del self._packer

    def _substitute(self, value: object) -> object:
        if type(value) is not Packed:
            return _pack_other(value)
        written = self._packer.getbuffer()
        self._gaps.append((len(written), value.data))
        written.release()
        return None


def pack(value: object) -> bytes:
    """Writes the output of a codec as a message."""
    try:
        packer = _idle_packers.pop()
    except IndexError:
        packer = _Packer()
    try:
        message = packer.pack(value)
    except BaseException:
        packer.close()
        raise
    # The buffer of a packer never shrinks.
    if len(message) <= _PACKER_BYTES:
        _idle_packers.append(packer)
    else:
        packer.close()
    return message


def unpack(message: bytes) -> Any:
    """Reads a message as the input of a codec."""
    return msgpack.unpackb(message, strict_map_key=False, object_pairs_hook=to_map, ext_hook=_unpack_extension)


def header_packer() -> Any:
    """Returns a small `msgpack.Packer`, for the header of a list or map."""
    return msgpack.Packer(buf_size=HEADER_BYTES_MAX)


class Unpacker(msgpack.Unpacker):  # type: ignore[misc, unused-ignore]
    """Reads the parts of a message, with the settings and limits of `unpack`."""

    def __init__(self, message: bytes) -> None:
        super().__init__(
            max_buffer_size=len(message), strict_map_key=False, object_pairs_hook=to_map, ext_hook=_unpack_extension
        )
        self.feed(message)
        self.message = message

    def take_packed(self) -> bytes:
        """Skips the next value, and returns its bytes."""
        start = self.tell()
        self.skip()
        return self.message[start : self.tell()]


def packed_entries(message: bytes) -> dict[str, Packed]:
    """Splits the arguments of a call. Unpacking and packing them would widen each `f32`."""
    unpacker = Unpacker(message)
    entries = {}
    for _ in range(unpacker.read_map_header()):
        name = unpacker.unpack()
        entries[name] = Packed(unpacker.take_packed())
    return entries


def to_map(pairs: Iterable[tuple[Any, Any]]) -> dict[Any, Any] | Pairs | float:
    """Returns a `dict` if that keeps all pairs, or the number for which they stand."""
    # Without its C extension, msgpack 1.1 passes a generator.
    if not isinstance(pairs, list):
        pairs = list(pairs)
    try:
        entries = dict(pairs)
    except TypeError:
        return Pairs(pairs)
    if len(entries) != len(pairs):
        return Pairs(pairs)
    return _numbers.exact(entries) if _numbers.KEY in entries else entries


def _pack_other(value: object) -> object:
    if isinstance(value, Pairs):
        return _PackedPairs(enumerate(value.pairs))
    if isinstance(value, int):
        return msgpack.ExtType(2 if value < 0 else 1, value.to_bytes(16, signed=value < 0))
    if isinstance(value, Some) and value.value is None:
        return msgpack.ExtType(0, b"\xc0")
    plain = _arrays.to_list(_arrays.to_scalar(value))
    if plain is not value:
        return plain
    raise TypeError(f"a value of the type {type(value).__name__} has no form in MessagePack")


def _unpack_extension(kind: int, data: bytes) -> object:
    if (kind, data) != (0, b"\xc0") and (kind not in (1, 2) or len(data) != 16):
        raise ValueError(f"invalid MessagePack extension of the type {kind}")
    return int.from_bytes(data, signed=kind == 2) if kind else Some(None)
