"""MessagePack with rpcnet's extensions, and the values that have no built-in type."""

from dataclasses import dataclass
from typing import Any, Generic, TypeVar

import msgpack  # type: ignore[import-not-found, import-untyped, unused-ignore]

T_co = TypeVar("T_co", covariant=True)
_PACKER_BYTES = 1024
# Creating a packer costs more than packing a small message. Each one is taken out for its use, so threads share none.
_idle_packers: list[Any] = []


class Mismatch(ValueError):
    """A value that does not fit its type. The text never contains the value."""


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


def pack(value: object) -> bytes:
    try:
        packer = _idle_packers.pop()
    except IndexError:
        packer = msgpack.Packer(default=_pack_other, buf_size=_PACKER_BYTES)
    message: bytes = packer.pack(value)
    # The buffer of a packer never shrinks.
    if len(message) <= _PACKER_BYTES:
        _idle_packers.append(packer)
    return message


def unpack(message: bytes) -> Any:
    return msgpack.unpackb(message, strict_map_key=False, object_pairs_hook=to_map, ext_hook=_unpack_extension)


def to_map(pairs: list[tuple[Any, Any]]) -> dict[Any, Any] | Pairs:
    try:
        return entries if len(entries := dict(pairs)) == len(pairs) else Pairs(pairs)
    except TypeError:
        return Pairs(pairs)


def _pack_other(value: object) -> object:
    if isinstance(value, Pairs):
        return _PackedPairs(enumerate(value.pairs))
    if isinstance(value, int):
        return msgpack.ExtType(2 if value < 0 else 1, value.to_bytes(16, signed=value < 0))
    if isinstance(value, Some) and value.value is None:
        return msgpack.ExtType(0, b"\xc0")
    raise TypeError(f"a value of the type {type(value).__name__} has no form in MessagePack")


def _unpack_extension(kind: int, data: bytes) -> object:
    if (kind, data) != (0, b"\xc0") and (kind not in (1, 2) or len(data) != 16):
        raise ValueError(f"invalid MessagePack extension of the type {kind}")
    return int.from_bytes(data, signed=kind == 2) if kind else Some(None)
