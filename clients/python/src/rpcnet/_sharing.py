"""Lets encoded arguments refer to the large `bytes` in them, so that waiting calls share these.

The arguments are still encoded when the call starts. Only `bytes` are shared, because no program can change them.
"""

from collections.abc import Iterable, Iterator
from itertools import islice

# Smaller values are not worth the search.
SHARED_BYTES_MIN = 8 << 10
# These limits keep the search short, whatever the size of the arguments.
_DEPTH_MAX = 4
_ITEMS_MAX = 16
_VALUES_MAX = 64
_PREFIX_BYTES = 32


class SharedMessage:
    """A message in parts."""

    __slots__ = ("_size", "parts")

    def __init__(self, parts: list[bytes]) -> None:
        self.parts = parts
        self._size = sum(map(len, parts))

    def __len__(self) -> int:
        return self._size

    def __bytes__(self) -> bytes:
        return b"".join(self.parts)


class Oversized(SharedMessage):
    """Stands for a message whose encoding has stopped at the size limit. Its length is a lower bound."""

    __slots__ = ()

    def __init__(self, size: int) -> None:
        self.parts = []
        self._size = size


Message = bytes | SharedMessage


def describe_size(message: Message) -> str:
    """Returns the size of a message for an error's text."""
    return f"{'at least ' if isinstance(message, Oversized) else ''}{len(message)} bytes"


def share(message: bytes, arguments: object) -> Message:
    """Returns an equal message that has no copies of the large `bytes` among the `arguments`."""
    parts = []
    start = 0
    for value in islice(_walk(arguments, _DEPTH_MAX), _VALUES_MAX):
        if type(value) is bytes and len(value) >= SHARED_BYTES_MIN:
            # The last bytes of each header of MessagePack are the length.
            length = (len(value) & 0xFFFF).to_bytes(2)
            at = message.find(length + value[:_PREFIX_BYTES], start) + len(length)
            if at >= start + len(length) and message.startswith(value, at):
                parts += [message[start:at], value]
                start = at + len(value)
    return SharedMessage([*parts, message[start:]]) if parts else message


def _walk(value: object, depth: int) -> Iterator[object]:
    """Yields a value and its contents, in the order of their encoding."""
    yield value
    if not depth:
        return
    for part in _contents(value):
        yield from _walk(part, depth - 1)


def _contents(value: object) -> Iterable[object]:
    if isinstance(value, list | tuple):
        return value[:_ITEMS_MAX]
    if isinstance(value, dict):
        return list(islice(value.values(), _ITEMS_MAX))
    return [getattr(value, name, None) for name in getattr(type(value), "__dataclass_fields__", ())]
