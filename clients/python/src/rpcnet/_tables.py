"""Converts a list of structs whose fields are all scalars with msgspec, in half the time that msgpack needs.

Long lists of integers also gain, because msgspec checks their range as it reads them.

msgspec cannot do the rest: it lacks integers of 128 bits, and accepts duplicate keys. No other module imports it.
"""

from collections.abc import Callable, Sequence
from typing import Annotated, Any

import msgspec

from ._messages import Unpacker
from ._meter import charge, require, room
from ._reading import Read
from ._shortcuts import F32_MARKER, SINGLE, Unchanged
from ._structs import Compiled, Entry, entry_bytes

_I64_MAX = (1 << 63) - 1
_U64_MAX = (1 << 64) - 1
_split: Callable[[bytes], list[Any]] = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode


class Table:
    """Copies instances from and to rows, which are structs of msgspec. Raises `ValueError` for an unsuitable struct."""

    def __init__(self, struct: Compiled) -> None:
        columns = [(f"field{index}", _column_type(entry)) for index, entry in struct.entries]
        sent_keys = {f"field{index}": entry.sent_key for index, entry in struct.entries}
        received_keys = {f"field{index}": entry.received_key for index, entry in struct.entries}
        sent = msgspec.defstruct("Sent", columns, rename=sent_keys, gc=False)
        received: Any = msgspec.defstruct("Received", columns, rename=received_keys, forbid_unknown_fields=True, gc=False)
        self._header = struct.header
        self._row_bytes_min = sum(entry_bytes(entry.sent_key) for _, entry in struct.entries if not entry.is_optional)
        self._decode = msgspec.msgpack.Decoder(list[received]).decode
        self._to_rows = struct.compile("values, room", _to_rows(struct), Row=sent, Raw=msgspec.Raw, single=SINGLE)
        self._from_rows = struct.compile("rows", _from_rows(struct), single=SINGLE)

    def pack(self, values: Sequence[Any]) -> bytes | None:
        """Returns the MessagePack of a list, or `None` if a value needs a conversion or does not fit."""
        require(self._row_bytes_min * len(values))
        try:
            rows = self._to_rows(values, room())
        except OverflowError:
            return None
        if rows is None:
            return None
        data = msgspec.msgpack.encode(rows)
        # The list has charged the first bytes of itself and of its items.
        charge(len(data) - len(values) - 1)
        return data

    def unpack(self, data: bytes) -> Any:
        """Returns the instances, or `None` unless each map has exactly the expected keys, with values that fit."""
        try:
            rows = self._decode(data)
        except msgspec.DecodeError:
            return None
        # Each key is present, so a map of this size has no duplicates.
        header = self._header
        size = len(header)
        for row in _split(data):
            if memoryview(row)[:size] != header:
                return None
        return self._from_rows(rows)

    def reader(self, otherwise: Read) -> Read:
        """Returns a reader of the list, which leaves unusual ones to another reader."""

        def read(unpacker: Any) -> Any:
            data = unpacker.take_packed()
            values = self.unpack(data)
            return otherwise(Unpacker(data)) if values is None else values

        return read


class Column:
    """Converts a list of integers. Raises `ValueError` if they can have more than 64 bits."""

    def __init__(self, unchanged: Unchanged) -> None:
        item = _scalar_type(unchanged)
        self._decode = msgspec.msgpack.Decoder(list[item]).decode  # type: ignore[valid-type]

    def pack(self, values: Sequence[Any]) -> bytes:
        """Returns the MessagePack of a list whose items have been checked."""
        return msgspec.msgpack.encode(values)

    def unpack(self, data: bytes) -> Any:
        """Returns the items, or `None` if one does not fit."""
        try:
            return self._decode(data)
        except msgspec.DecodeError:
            return None


def _column_type(entry: Entry) -> Any:
    return float if entry.is_f32 else _scalar_type(Unchanged.of(entry.codec))


def _scalar_type(unchanged: Unchanged | None) -> Any:
    if not unchanged:
        raise ValueError("the field is not a scalar")
    column: Any = unchanged.cls
    if unchanged.limits:
        lowest, highest = unchanged.limits
        if highest > _U64_MAX:
            raise ValueError("the field has more than 64 bits")
        # msgspec's limits must fit `i64`. MessagePack itself ends at the highest `u64`.
        column = Annotated[int, msgspec.Meta(ge=lowest, le=highest if highest <= _I64_MAX else None)]
    return column | None if unchanged.includes_none else column


def _to_rows(struct: Compiled) -> list[str]:
    body = struct.take_attributes()
    sizes = [str(struct.outline_bytes)]
    for index, entry in struct.entries:
        field = f"field{index}"
        usual = Unchanged.of(entry.codec) or Unchanged(float)
        body.append(f"if not ({usual.condition(field)}): return None")
        if usual.has_length:
            sizes.append(usual.size_source(field))
        if entry.is_f32:
            body.append(f"{field} = Raw({F32_MARKER!r} + single.pack({field}))")
    fields = ", ".join(f"field{index}" for index, _ in struct.entries)
    if len(sizes) > 1 or any(entry.is_optional for _, entry in struct.entries):
        body += [f"size += {' + '.join(sizes)}", "if size > room: charge(size)"]
    return ["size = 0", *_collect("value in values", body, f"Row({fields})")]


def _from_rows(struct: Compiled) -> list[str]:
    body = []
    for index, entry in struct.entries:
        field = f"field{index}"
        body.append(f"{field} = row.{field}")
        if entry.is_f32:
            body.append(f"[{field}] = single.unpack(single.pack({field}))")
    return _collect("row in rows", body, struct.instance())


def _collect(loop: str, body: list[str], item: str) -> list[str]:
    indented = [f"    {line}" for line in body]
    return ["items = []", f"for {loop}:", *indented, f"    items.append({item})", "return items"]
