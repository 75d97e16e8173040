"""Shortcuts for the variants of enums. They take their description from the codecs that generated code combines."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from types import NoneType
from typing import Any

from ._messages import Codec, to_map
from ._reading import Read, Unusual, reader_of
from ._shortcuts import Unchanged, resolve
from ._structs import Compiled, Newtype

Encode = Callable[[Any], Any]

_MAP_OF_ONE = 0x81
_SCALARS = frozenset[type]([NoneType, bool, int, float, str])
# A float can also be an integer or a map with its digits, and Rust reads bytes as a text.
_ALSO_ACCEPTED: dict[type, tuple[type, ...]] = {float: (int, dict), str: (bytes,)}


@dataclass(frozen=True)
class Tagging:
    """The place of a variant's name, as in serde's attributes. Without `tag`, the name is the key of the data."""

    tag: str | None
    content: str | None

    @property
    def is_internal(self) -> bool:
        """Whether the entries of the data stand beside the tag."""
        return self.tag is not None and self.content is None

    def encoder(self, name: str, codec: Codec | None, step: str) -> Encode | None:
        """Compiles a function that converts a variant, or returns `None` if it is unusual. Errors get `step`."""
        if not (compiled := self._compiled(codec)):
            return None
        if self.tag is None:
            return compiled.encoder_within(f"{{{name!r}: data}}", step)
        rest = "**data" if self.is_internal else f"{self.content!r}: data"
        return compiled.encoder_within(f"{{{self.tag!r}: {name!r}, {rest}}}", step)

    def reader(self, codecs: Mapping[str, Codec], general: Codec) -> Read:
        """Returns the reader of an enum. `codecs` has the variants with data, and `general` gets all other values."""
        # The variants may contain this enum, so their readers cannot be created yet.
        readers: dict[str, tuple[int, Read]] = {}
        tag, content = self.tag, self.content

        def create(name: Any) -> tuple[int, Read] | None:
            return readers.setdefault(name, self._data_reader(codecs[name])) if name in codecs else None

        def read_external(unpacker: Any) -> Any:
            if unpacker.message[unpacker.tell()] != _MAP_OF_ONE:
                return general(unpacker.unpack(), False)
            unpacker.read_map_header()
            name = unpacker.unpack()
            if found := readers.get(name) or create(name):
                return found[1](unpacker)
            return general(to_map([(name, unpacker.unpack())]), False)

        def read_tagged(unpacker: Any) -> Any:
            count = unpacker.read_map_header()
            if not count or unpacker.unpack() != tag:
                raise Unusual
            name = unpacker.unpack()
            if found := readers.get(name) or create(name):
                expected_count, read = found
                if count == expected_count:
                    if content is not None and unpacker.unpack() != content:
                        raise Unusual
                    return read(unpacker)
            rest = [(unpacker.unpack(), unpacker.unpack()) for _ in range(count - 1)]
            return general(to_map([(tag, name), *rest]), False)

        return read_external if tag is None else read_tagged

    def _data_reader(self, codec: Codec) -> tuple[int, Read]:
        """Returns the size of the map around the tag, or 0 if no size suits, and the reader of the variant's data."""
        compiled = self._compiled(codec)
        if not self.is_internal:
            return 2, compiled.reader() if compiled else reader_of(codec)
        return (1 + len(compiled.entries), compiled.reader(has_header=False)) if compiled else (0, reader_of(codec))

    def _compiled(self, codec: Codec | None) -> Compiled | None:
        compiled: Compiled | None = getattr(codec, "compiled", None)
        if not self.is_internal:
            return compiled or getattr(codec, "newtype", None)
        if compiled and any(self.tag in (entry.sent_key, entry.received_key) for _, entry in compiled.entries):
            return None
        return compiled


def refused_classes(codec: Codec | None) -> frozenset[type]:
    """Returns classes of unpacked data that never fit a variant of an untagged enum, however they are read."""
    if codec is None:
        return _SCALARS - {NoneType} | {bytes, list, dict}
    if hasattr(codec, "compiled"):
        return _SCALARS
    newtype: Newtype | None = getattr(codec, "newtype", None)
    unchanged = Unchanged.of(resolve(newtype.inner)) if newtype else None
    if not unchanged or unchanged.cls is bytes:
        return frozenset()
    accepted = {unchanged.cls, *_ALSO_ACCEPTED.get(unchanged.cls, ())}
    return (_SCALARS | {bytes, list, dict}) - accepted - ({NoneType} if unchanged.includes_none else set())
