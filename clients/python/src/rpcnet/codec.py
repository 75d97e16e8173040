"""Converts between Python's values and serde's. Generated code combines these codecs as the schema prescribes."""

import struct
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, replace
from enum import Enum
from functools import cache, cached_property
from itertools import repeat
from typing import TYPE_CHECKING, Any

from . import _arrays, _classes, _json_text, _messages, _native, _numbers, _reading, _shortcuts
from ._messages import Invalid, Packed, Pairs, Some, UnknownVariant, locate, pack, step_to, to_map, unpack
from ._meter import charge, charge_opaque, require
from ._shortcuts import DOUBLE, F32_MARKER, PACKED_F32_BYTES, SINGLE, Unchanged
from ._structs import Compiled, Entry, Newtype, can_compile, entry_bytes
from ._variants import Encode, Tagging, refused_classes

if TYPE_CHECKING:
    from ._tables import Column, Table

Codec = _messages.Codec
Mismatch = _messages.Mismatch
Renamed = _classes.Renamed
tracks_unset = _classes.tracks_unset

# How data is read. `_STRICT` requires the fields that Rust requires. `_RUST` also makes Rust's conversions.
_LENIENT, _STRICT, _RUST = range(3)
_READING = ContextVar("rpcnet.reading", default=_LENIENT)


def _check(value: Any, cls: Any, what: str, length: int | None = None) -> Any:
    if not isinstance(value, cls) or (type(value) is bool and cls is not bool):
        raise Mismatch(f"expected {what}, got {type(value).__name__}")
    if length is not None and len(value) != length:
        raise Mismatch(f"expected {what} of length {length}, got {len(value)}")
    return value


def _unit(value: Any, _: bool) -> Any:
    return _check(value, type(None), "NoneType")


def _char(value: Any, _: bool) -> Any:
    return _check(value, str, "str", 1)


def _bool(value: Any, _: bool) -> Any:
    return value if type(value) is bool else _check(_arrays.to_scalar(value), bool, "bool")


def _integer(lowest: int, highest: int) -> Codec:
    def convert(value: Any, _: bool) -> Any:
        if type(value) is not int:
            value = _check(_arrays.to_scalar(value), int, "int")
        if not lowest <= value <= highest:
            raise Invalid(f"expected an integer from {lowest} to {highest}")
        return value

    return Unchanged(int, (lowest, highest)).mark(convert)


def _to_float(value: Any, layout: struct.Struct, encodes: bool) -> Any:
    """Converts a number of another class than `float`."""
    value = _check(_arrays.to_scalar(_numbers.rounded(value)), (float, int), "float")
    try:
        [number] = layout.unpack(layout.pack(float(value)))
    except OverflowError:
        raise _too_large(layout) from None
    if encodes and isinstance(value, int) and number != value:
        raise Mismatch("the integer has no exact form as a float")
    return number


def _too_large(layout: struct.Struct) -> Mismatch:
    return Invalid(f"the number is too large for {8 * layout.size} bits")


def _f32(value: Any, encodes: bool) -> Any:
    if type(value) is not float:
        value = _to_float(value, SINGLE, encodes)
    try:
        data = SINGLE.pack(value)
    except OverflowError:
        if _READING.get() == _RUST:
            return value
        raise _too_large(SINGLE) from None
    if not encodes:
        return SINGLE.unpack(data)[0]
    charge(SINGLE.size)
    return Packed(F32_MARKER + data)


def _f64(value: Any, encodes: bool) -> Any:
    if encodes:
        charge(DOUBLE.size)
    return value if type(value) is float else _to_float(value, DOUBLE, encodes)


def _string(value: Any, encodes: bool) -> Any:
    if type(value) is not str:
        if not encodes and isinstance(value, bytes) and _READING.get() == _RUST:
            with suppress(UnicodeDecodeError):
                return str(value, "utf-8")
        _check(value, str, "str")
    if encodes:
        charge(len(value))
    return value


def _binary(value: Any, encodes: bool) -> Any:
    if isinstance(value, list) and not encodes:
        return bytes(value if _BYTES.covers(value) else (U8(item, encodes) for item in value))
    is_vector = type(value) is not bytes and _arrays.is_vector(value, "uint8")
    if type(value) is not bytes and not is_vector:
        _check(value, (bytes, bytearray, memoryview), "bytes")
    if encodes:
        charge(value.nbytes if isinstance(value, memoryview) else len(value))
    if is_vector or (isinstance(value, memoryview) and not value.c_contiguous):
        value = value.tobytes()
    return value


def _buffer(value: Any, encodes: bool) -> Any:
    """Unlike for a `Vec<u8>`, Rust also reads a string as `Bytes` and as other buffers."""
    return value.encode() if isinstance(value, str) and _READING.get() == _RUST else _binary(value, encodes)


def _opaque(value: Any, encodes: bool) -> Any:
    if encodes:
        charge_opaque(value)
    return value


OPAQUE: Codec = _opaque
UNIT: Codec = _unit
CHAR: Codec = _char
BOOL: Codec = Unchanged(bool).mark(_bool)
STR: Codec = Unchanged(str).mark(_string)
BINARY: Codec = Unchanged(bytes).mark(_binary)
BUFFER: Codec = Unchanged(bytes).mark(_buffer)
U8, U16, U32, U64, U128 = (_integer(0, (1 << bits) - 1) for bits in (8, 16, 32, 64, 128))
I8, I16, I32, I64, I128 = (_integer(-(1 << bits), (1 << bits) - 1) for bits in (7, 15, 31, 63, 127))
F32: Codec = _f32
F64: Codec = Unchanged(float).mark(_f64)
_SEQUENCES = (list, tuple, bytes)
# A shorter list of integers does not justify the import of msgspec.
_COLUMN_ITEMS_MIN = 1024
_BYTE_MAX = 255
_BYTES = Unchanged(int, (0, _BYTE_MAX))

# The first arguments of `native`.
UUID = _native.UUID
URL = _native.URL
IP = _native.IP
DATETIME = _native.DATETIME
NAIVE_DATETIME = _native.NAIVE_DATETIME
DATE = _native.DATE
TIME = _native.TIME
DURATION = _native.DURATION
ISO_DURATION = _native.ISO_DURATION
SYSTEM_TIME = _native.SYSTEM_TIME
DECIMAL = _native.DECIMAL
BIG_DECIMAL = _native.BIG_DECIMAL


def _string_or_number(value: Any, encodes: bool) -> Any:
    return _check(_arrays.to_scalar(value), (str, int, float), "str") if encodes else _string(value, encodes)


STR_OR_NUMBER: Codec = _string_or_number


def native(conversion: _native.Conversion, plain: Codec, is_received: bool = False) -> Codec:
    """A value of the standard library, or one of `plain`. With `is_received`, received values are converted."""
    is_text = plain in (STR, STR_OR_NUMBER)

    def convert(value: Any, encodes: bool) -> Any:
        if encodes and isinstance(value, conversion.classes):
            data = conversion.to_wire(value)
            charge(len(data))
            return data
        if encodes or not (is_text and type(value) is str):
            value = plain(value, encodes)
        # Rust accepts each value of a struct such as `Duration`, also one that is too large for Python.
        if encodes or not is_received or (not isinstance(value, str) and _READING.get() == _RUST):
            return value
        try:
            return conversion.from_wire(value)
        except (ValueError, ArithmeticError):
            raise Invalid(f"the value has no form as a {conversion.name} in Python") from None

    return convert


def one_of(values: Sequence[int]) -> Codec:
    """An enum that is encoded as an integer."""

    def convert(value: Any, _: bool) -> Any:
        value = _check(_arrays.to_scalar(value), int, "int")
        if value not in values:
            raise Invalid(f"expected one of {values}")
        return value

    return convert


def lazy(describe: Callable[[], Codec]) -> Codec:
    """Defers the creation of a codec, so that types can be recursive."""
    described = cache(describe)

    def convert(value: Any, encodes: bool) -> Any:
        return described()(value, encodes)

    vars(convert)["described"] = described
    return convert


def wrapped(cls: type, inner: Codec) -> Codec:
    """A class whose only field is `value`."""

    def convert(item: Any, encodes: bool) -> Any:
        return inner(_check(item, cls, cls.__name__).value, True) if encodes else cls(inner(item, False))

    vars(convert)["newtype"] = Newtype(cls, inner, convert)
    return convert


def option(inner: Codec) -> Codec:
    """`None`, or a value of `inner`."""

    def convert(value: Any, encodes: bool) -> Any:
        if value is None:
            return None
        if not encodes:
            return inner(None if isinstance(value, Some) else value, False)
        if isinstance(data := inner(value, True), Some):
            raise Mismatch("`Some(Some(None))` has no form on the wire")
        return Some(None) if data is None else data

    if unchanged := Unchanged.of(inner):
        return replace(unchanged, includes_none=True).mark(convert)
    return convert


def _is_byte(codec: Codec) -> bool:
    """Returns whether a type has the values of `u8`, as its newtypes do."""

    def accepts(number: int) -> bool:
        with suppress(Mismatch):
            codec(number, True)
            return True
        return False

    return accepts(_BYTE_MAX) and not accepts(_BYTE_MAX + 1)


def _items(codecs: Iterable[Codec], items: Iterable[Any], encodes: bool) -> list[Any]:
    converted: list[Any] = []
    try:
        for codec, item in zip(codecs, items):
            converted.append(codec(item, encodes))
    except ValueError as error:
        raise _locate_item(error, len(converted)) from None
    return converted


def _locate_item(error: ValueError, index: int) -> ValueError:
    return locate(error, f"[{index}]", f"{index}: ")


def _check_sequence(value: Any, what: str, length: int | None, codecs: Iterable[Codec], encodes: bool) -> Any:
    # Each byte would become a number, although the caller may have meant the memory of larger ones.
    if encodes and isinstance(value, bytes) and not all(map(_is_byte, codecs)):
        raise Mismatch(f"expected {what}, got bytes")
    if not isinstance(value, _SEQUENCES):
        require(_arrays.item_count(value))
        value = _arrays.to_list(value)
    return _check(value, _SEQUENCES, what, length)


def list_of(inner: Codec, length: int | None = None) -> Codec:
    """A `list`. Tuples and arrays can be sent as well."""
    if inner is F32:
        return _f32_list(length)
    unchanged = Unchanged.of(inner)
    columns = getattr(inner, "columns", None)
    find_table = cache(lambda: _table_of(inner))
    find_item = cache(lambda: _shortcuts.resolve(inner))

    def convert(value: Any, encodes: bool) -> Any:
        is_usual = type(value) is list and length is None
        items = value if is_usual else _check_sequence(value, "list", length, (inner,), encodes)
        if not items:
            return []
        if encodes:
            charge(len(items))
        if unchanged:
            size = unchanged.size_of(items) if encodes else 0
            if unchanged.covers(items):
                if size:
                    charge(size)
                is_long = encodes and len(items) >= _COLUMN_ITEMS_MIN and type(items) is list
                if is_long and not _json_text.IS_JSON.get() and (column := _column_of(unchanged)):
                    return Packed(column.pack(items))
                return items if type(items) is list else list(items)
        if columns and (tuples := _shortcuts.take_tuples(columns, items, encodes)):
            return tuples
        table = find_table() if encodes and not _json_text.IS_JSON.get() else None
        if table and (data := table.pack(items)):
            return Packed(data)
        item = find_item()
        if encodes and type(item) is Tagged:
            return item.encode_items(items)
        return _items(repeat(item), items, encodes)

    def create_reader() -> _reading.Read | None:
        read = _reading.list_reader(inner, length)
        table = find_table()
        return table.reader(otherwise=read) if read and table and length is None else read

    if not unchanged:
        return _reading.with_reader(convert, create_reader)
    if unchanged.limits and length is None:
        return _reading.with_reader(convert, lambda: _column_reader(unchanged, convert))
    return convert


@cache
def _column_of(item: Unchanged) -> "Column | None":
    """Returns the shortcut for a long list of integers, if they suit it and msgspec exists on this platform."""
    if item.limits:
        with suppress(ImportError, ValueError):
            from ._tables import Column

            return Column(item)
    return None


def _column_reader(item: Unchanged, general: Codec) -> _reading.Read:
    def read(unpacker: Any) -> Any:
        is_long = _reading.peek_long_count(unpacker) >= _COLUMN_ITEMS_MIN
        if not (is_long and (column := _column_of(item))):
            return general(unpacker.unpack(), False)
        data = unpacker.take_packed()
        return column.unpack(data) or general(unpack(data), False)

    return read


def _table_of(item: Codec) -> "Table | None":
    """Returns the shortcut for a list of structs, if the struct suits it and msgspec exists on this platform."""
    if compiled := getattr(_shortcuts.resolve(item), "compiled", None):
        with suppress(ImportError, ValueError):
            from ._tables import Table

            return Table(compiled)
    return None


def _f32_list(length: int | None) -> Codec:
    def convert(value: Any, encodes: bool) -> Any:
        if encodes and _arrays.is_vector(value, "float32") and length in (None, len(value)):
            charge(PACKED_F32_BYTES * len(value))
            return _shortcuts.pack_f32_vector(value)
        items = _check_sequence(value, "list", length, (F32,), encodes)
        if not encodes:
            rounded = _shortcuts.round_f32_list(items)
            return _items(repeat(F32), items, encodes) if rounded is None else rounded
        require(PACKED_F32_BYTES * len(items))
        packed = _shortcuts.pack_f32_list(items)
        charge(PACKED_F32_BYTES * len(items) if packed else len(items))
        return packed or _items(repeat(F32), items, encodes)

    return _reading.with_reader(convert, lambda: _reading.f32_list_reader(length))


def set_of(inner: Codec, plain: Codec, is_received: bool = False) -> Codec:
    """A `set`, or a sequence of `plain`. With `is_received`, received values are sets."""
    sequence = list_of(inner)

    def convert(value: Any, encodes: bool) -> Any:
        if encodes and isinstance(value, set | frozenset):
            require(len(value))
            return sequence(list(value), encodes)
        if encodes or not is_received:
            return plain(value, encodes)
        items = sequence(value, encodes)
        unique = set(items)
        if len(unique) < len(items) and _READING.get() != _RUST:
            raise Invalid("the set has items that are equal in Python")
        return unique

    return convert


def tuple_of(*parts: Codec) -> Codec:
    """A `tuple` with one item for each part."""

    def convert(value: Any, encodes: bool) -> Any:
        if encodes:
            charge(len(parts))
        return tuple(_items(parts, _check_sequence(value, "tuple", len(parts), parts, encodes), encodes))

    if all(columns := [Unchanged.of(part) for part in parts]):
        vars(convert)["columns"] = columns
    return convert


def _decode_key(keys: Codec, key: Any) -> Any:
    try:
        return keys(key, False)
    except Mismatch:
        if not (_json_text.IS_JSON.get() and _json_text.spells_scalar(key)):
            raise
        return keys(_json_text.parse(key), False)


def _check_pairs(keys: Codec, values: Codec, pairs: Any, encodes: bool) -> Iterable[Any]:
    """Checks the list of a map's entries, and each entry as it is taken."""
    items = _check_sequence(pairs, "list", None, (), encodes)
    return (_check_sequence(pair, "tuple", 2, (keys, values), encodes) for pair in items)


def _pairs(keys: Codec, values: Codec, pairs: Iterable[Any], encodes: bool) -> list[tuple[Any, Any]]:
    """Converts the entries of a map. A key stays out of an error's text, because it may be secret."""
    converted = []
    for index, (key, value) in enumerate(pairs):
        try:
            new_key = keys(key, encodes) if encodes else _decode_key(keys, key)
        except ValueError as error:
            raise locate(error, "", f"{index}: 0: ") from None
        try:
            converted.append((new_key, values(value, encodes)))
        except ValueError as error:
            raise locate(error, step_to(new_key if encodes else key), f"{index}: 1: ") from None
    return converted


def map_of(keys: Codec, values: Codec, as_pairs: bool = False) -> Codec:
    """A `dict`, or a list of pairs if the keys cannot be those of a `dict`."""
    unchanged_keys = None if as_pairs else Unchanged.of(keys)
    unchanged_values = Unchanged.of(values)
    has_integer_keys = unchanged_keys is not None and unchanged_keys.cls is int

    def size_of(entries: dict[Any, Any]) -> int:
        size = unchanged_keys.size_of(entries) if unchanged_keys else 0
        return size + (unchanged_values.size_of(entries.values()) if unchanged_values else 0)

    def is_unchanged(entries: dict[Any, Any]) -> bool:
        if not (unchanged_keys and unchanged_values):
            return False
        return unchanged_keys.covers(entries) and unchanged_values.covers(entries.values())

    def convert(value: Any, encodes: bool) -> Any:
        size = 0
        if encodes and isinstance(value, dict | list):
            charge(2 * len(value))
        if encodes and type(value) is dict:
            size = size_of(value)
            # Another thread may change the map during the conversion.
            value = value.copy()
        elif has_integer_keys and type(value) is dict and _json_text.IS_JSON.get():
            value = _json_text.with_integer_keys(value)
        if type(value) is dict and is_unchanged(value):
            charge(size)
            return value
        if encodes and as_pairs:
            given = _check_pairs(keys, values, value, encodes)
        elif isinstance(value, Pairs):
            given = _check_pairs(keys, values, value.pairs, encodes)
        else:
            given = value.items() if type(value) is dict else list(_check(value, Mapping, "dict").items())
        pairs = _pairs(keys, values, given, encodes)
        if encodes or as_pairs:
            return to_map(pairs) if encodes else pairs
        if isinstance(entries := to_map(pairs), Pairs):
            raise Invalid("the map has keys that are equal in Python")
        return _check(entries, dict, "dict")

    return convert


@dataclass
class Field:
    """A field or argument. Rust reads it as `name`, and writes it as `written_as`."""

    attribute: str
    name: str
    codec: Codec
    optional: bool = False  # Rust accepts a missing entry.
    absent_as_none: bool = False  # `None` stands for a missing entry, in both directions.
    omitted: bool = False  # Rust requires the entry, but may leave it out itself.
    flattened: bool = False
    claims: Sequence[str] | None = None  # The keys that a flattened value takes. Without them, it sees all others.
    written_as: str | None = None
    aliases: Sequence[str] = ()
    clearable: bool = False  # Rust may write `Some(None)` for the `None` of a field that is set.

    def locate(self, error: ValueError) -> ValueError:
        """Returns an error of the value that names this field."""
        return locate(error, "" if self.flattened else step_to(self.name), f"{self.attribute}: ")


class Fields:
    """Converts between the values of fields, in their order, and a map."""

    def __init__(self, *fields: Field, denies_unknown: bool = False) -> None:
        plain = [field for field in fields if not field.flattened]
        self.fields, self._denies_unknown = fields, denies_unknown and len(plain) == len(fields)
        self.names = {name: field for field in plain for name in (*field.aliases, field.name)}
        self.names |= {field.written_as or field.name: field for field in plain}
        self._owners = {key: field for field in reversed(fields) for key in field.claims or ()} | self.names
        options = (field for field in plain if field.optional and not field.absent_as_none)
        self._options = {it.attribute: [key for key in self.names if self.names[key] is it] for it in options}
        self.is_plain = all(map(self._is_plain, fields))
        if self.is_plain:
            _reading.with_reader(self, lambda: _reading.arguments_reader([(it.name, it.codec) for it in fields]))

    def _is_plain(self, field: Field) -> bool:
        """Returns whether a field is one entry of the map, whose value only its codec converts."""
        keys = field.name, field.written_as or field.name
        return not field.clearable and all(self.names.get(key) is field for key in keys)

    def encode(self, values: Sequence[Any], absent: Container[str] = ()) -> dict[Any, Any]:
        """Also leaves out the attributes in `absent` if they are `None`."""
        data: dict[Any, Any] = {}
        size = 0
        for field, value in zip(self.fields, values):
            try:
                if value is None and (field.absent_as_none or field.attribute in absent):
                    if not field.optional:
                        raise Mismatch("the receiver requires a value")
                elif field.flattened:
                    entries = _flat(field.codec(value, True))
                    if any(key in data or self._owners.get(key, field) is not field for key in entries):
                        raise Mismatch("a flattened entry has the name of another field")
                    data |= entries
                else:
                    data[field.name] = field.codec(value, True)
                    size += entry_bytes(field.name)
            except ValueError as error:
                raise field.locate(error) from None
        charge(size)
        return data

    def decode(self, data: Any) -> dict[str, Any]:
        """Returns the value for each attribute."""
        rest = dict(_check(data, dict, "a map with unique keys"))
        values: dict[str, Any] = {}
        found = {self.names[key].attribute: rest.pop(key) for key in data if key in self.names}
        if rest and self._denies_unknown:
            raise Mismatch("unknown field")
        for field in self.fields:
            values[field.attribute] = None
            if field.flattened:
                claimed = {key: rest.pop(key) for key in _claims(field, rest) if key in rest}
                found[field.attribute] = dict(rest) if field.claims is None else claimed
            try:
                if field.clearable and isinstance(found.get(field.attribute), Some):
                    found[field.attribute] = None
                if field.attribute in found:
                    values[field.attribute] = field.codec(found[field.attribute], False)
                elif not field.optional and not (field.omitted and _READING.get() == _LENIENT):
                    raise Mismatch("missing")
            except ValueError as error:
                # As in serde, a flattened `Option` is `None` if the entries do not fit.
                if not (field.flattened and field.absent_as_none and isinstance(error, Mismatch)):
                    raise field.locate(error) from None
        return values

    def by_position(self, data: Any) -> Any:
        """Returns the map in which Rust finds the fields. It also takes them by position, from a list or from keys."""
        if any(field.flattened for field in self.fields):
            return data
        # Only Rust knows whether an `Option` has a default, without which a list must contain it.
        has_default = [field.optional and (field.absent_as_none or field.clearable) for field in self.fields]
        if isinstance(data, _SEQUENCES) and len(data) <= len(self.fields) and all(has_default[len(data) :]):
            data = dict(enumerate(data))
        if not isinstance(data, dict):
            return data
        names = [field.name for field in self.fields]
        return {_name_at(key, names): value for key, value in data.items()}

    def absent(self, data: dict[Any, Any]) -> list[str]:
        """Returns the `Option`s that `data` lacks. Only Rust knows whether their default is `None`."""
        return [attribute for attribute, keys in self._options.items() if data.keys().isdisjoint(keys)]


def _name_at(key: Any, names: Sequence[str]) -> Any:
    """Returns the name for the position of a field or variant, and any other key as it is."""
    return names[key] if type(key) is int and 0 <= key < len(names) else key


def _claims(field: Field, entries: Container[Any]) -> Sequence[str]:
    """Returns the keys that a flattened value takes. Generated code lists those of a tensor's binary form."""
    if _json_text.IS_JSON.get() and field.claims == ["dtype", "shape", "data"] and "data" not in entries:
        return [*field.claims, "values"]
    return field.claims or ()


def _flat(data: Any) -> Any:
    return {} if data is None else {data: None} if isinstance(data, str) else _check(data, dict, "a map")


def _entry(field: Field) -> Entry:
    received_key = field.written_as or field.name
    is_f32 = field.codec is F32
    return Entry(field.attribute, field.name, received_key, field.codec, is_f32, field.absent_as_none, field.optional)


def record(cls: type, *fields: Field, denies_unknown: bool = False) -> Codec:
    """A dataclass with named fields."""
    table = Fields(*fields, denies_unknown=denies_unknown)

    def convert(value: Any, encodes: bool) -> Any:
        if compiled:
            converted = compiled.encode(value) if encodes else compiled.decode(value)
            if converted is not None:
                return converted
        if not encodes:
            if _READING.get() == _RUST:
                value = table.by_position(value)
            instance = cls(**table.decode(value))
            if absent := table.absent(value):
                instance.__absent__ = absent
            return instance
        _check(value, cls, cls.__name__)
        return table.encode([getattr(value, field.attribute) for field in fields], getattr(value, "__absent__", ()))

    vars(convert)["classes"] = {cls}
    compiled: Compiled | None = None
    if table.is_plain and all(can_compile(field.attribute) for field in fields):
        compiled = Compiled(cls, [_entry(field) for field in fields], convert)
        vars(convert)["compiled"] = compiled
        _reading.with_reader(convert, compiled.reader)
    return convert


def tensor(dtype: str) -> Codec:
    """A NumPy array for a `Tensor<T>`, where `dtype` is Rust's name of `T`. Needs NumPy."""
    from ._tensors import Layout

    layout = Layout(dtype)
    table = Fields(Field("dtype", "dtype", STR), Field("shape", "shape", list_of(U64)), Field("data", "data", BINARY))
    elements = list_of(globals()[dtype.upper()])
    json_table = Fields(Field("shape", "shape", list_of(U64)), Field("values", "values", elements))

    def convert(value: Any, encodes: bool) -> Any:
        if encodes:
            shape, data = layout.to_wire(value)
            if _json_text.IS_JSON.get():
                return json_table.encode([shape, layout.to_numbers(data)])
            return {"dtype": dtype, "shape": shape, "data": data}
        if _json_text.IS_JSON.get() and isinstance(value, dict) and "data" not in value:
            parts = json_table.decode(value)
            return layout.from_wire(parts["shape"], layout.from_numbers(parts["values"]))
        parts = table.decode(value)
        if parts["dtype"] != dtype:
            raise Mismatch(f"expected a tensor of {dtype}, got another element type")
        return layout.from_wire(parts["shape"], parts["data"])

    return convert


@dataclass
class Variant:
    """A member of an `Enum`, or a dataclass with the codec of its data, if it has any."""

    name: str
    python: Any
    codec: Codec | None = None
    written_as: str | None = None

    @cached_property
    def refused_classes(self) -> frozenset[type]:
        """Classes of data that an untagged enum need not try, because an error costs more than a conversion."""
        return refused_classes(self.codec)

    def decode(self, data: Any) -> Any:
        if self.codec:
            return self.codec(data, False)
        UNIT(data, False)
        return self.python if isinstance(self.python, Enum) else self.python()


class Tagged:
    """An enum. Without `tag`, the name of a variant is the key of its data. `is_open` accepts unknown names."""

    def __init__(self, *variants: Variant, tag: str | None = None, content: str | None = None, is_open: bool = False):
        self._variants, self._tag, self._content, self._is_open = variants, tag, content, is_open
        self._by_python = {variant.python: variant for variant in variants}
        self.classes = {type(python) if isinstance(python, Enum) else python for python in self._by_python}
        self._by_name = {v.name: v for v in variants} | {v.written_as or v.name: v for v in variants}
        # The members of an `Enum` that are just their names on the wire. Hashing a member would cost a Python call.
        is_named = tag is None and not isinstance(self, Untagged)
        members = {id(v): v for v in variants if is_named and isinstance(v.python, Enum) and not v.codec}
        self._names = {id(v.python): v.name for v in members.values()}
        self._members = {name: v.python for name, v in self._by_name.items() if id(v) in members}
        # The shortcut of each class with data, from its first use on.
        self._encoders: dict[type, Encode | None] = {}
        self._tagging = None if isinstance(self, Untagged) else Tagging(tag, content)
        codecs = {name: variant.codec for name, variant in self._by_name.items() if variant.codec}
        if codecs and (tagging := self._tagging):
            _reading.with_reader(self, lambda: tagging.reader(codecs, self.__call__))

    def __call__(self, value: Any, encodes: bool) -> Any:
        if not encodes:
            member = self._members.get(value) if type(value) is str else None
            return self._decode(value) if member is None else member
        if (encode := self._encoders.get(type(value))) and (data := encode(value)):
            return data
        if name := self._names.get(id(value)):
            return name
        if self._is_open and isinstance(value, UnknownVariant) and value.name not in self._by_name:
            return self._encode(Variant(value.name, None), None)
        if not (variant := self._by_python.get(value if isinstance(value, Enum) else type(value))):
            raise Mismatch(f"expected a variant of the enum, got {type(value).__name__}")
        if self._tagging and type(value) is variant.python and variant.python not in self._encoders:
            self._encoders[variant.python] = self._tagging.encoder(variant.name, variant.codec, self._step_to(variant))
        try:
            data = variant.codec(value, True) if variant.codec else None
        except ValueError as error:
            raise locate(error, self._step_to(variant)) from None
        return self._encode(variant, data)

    def encode_items(self, items: Iterable[Any]) -> list[Any]:
        """Converts the items of a list, with one Python call less for each."""
        converted: list[Any] = []
        find = self._encoders.get
        convert = self.__call__
        try:
            for item in items:
                converted.append(((encode := find(type(item))) and encode(item)) or convert(item, True))
        except ValueError as error:
            raise _locate_item(error, len(converted)) from None
        return converted

    def _step_to(self, variant: Variant) -> str:
        """Returns the part of a path that leads to the data of a variant."""
        key = variant.name if self._tag is None else self._content
        return "" if key is None else step_to(key)

    def _encode(self, variant: Variant, data: Any) -> Any:
        if self._tag is None:
            return {variant.name: data} if variant.codec else variant.name
        entries = {self._content: data} if variant.codec and self._content is not None else _flat(data)
        if self._tag in entries:
            raise Mismatch("an entry has the name of the enum's tag")
        return {self._tag: variant.name, **entries}

    def _split(self, data: Any) -> tuple[Any, Any]:
        """Returns the name of a variant, and its data."""
        if self._tag is None:
            [(name, content)] = _check(_flat(data), dict, "a variant as a map", 1).items()
            return name, content
        # Rust also reads a list that starts with the tag.
        if isinstance(data, _SEQUENCES) and data and _READING.get() == _RUST:
            return (data[0], data[1:]) if self._content is None else tuple(_check(data, _SEQUENCES, "list", 2))
        entries = dict(_check(data, dict, "a map"))
        return entries.pop(self._tag, None), entries if self._content is None else entries.get(self._content)

    def _decode(self, data: Any) -> Any:
        name, content = self._split(data)
        if type(name) is int and _READING.get() == _RUST:
            name = _name_at(name, [variant.name for variant in self._variants])
        if not (variant := self._by_name.get(_check(name, str, "the name of a variant"))):
            if not self._is_open:
                raise Mismatch("unknown variant")
            return UnknownVariant(name)
        # A variant without data ignores the entries beside its tag.
        if self._tag is not None and self._content is None and not variant.codec:
            content = None if isinstance(content, dict) else content or None
        try:
            return variant.decode(content)
        except ValueError as error:
            raise locate(error, self._step_to(variant)) from None


class Untagged(Tagged):
    """An enum whose value is the first variant that fits the data."""

    @cached_property
    def _earlier(self) -> dict[Any, Sequence[Variant]]:
        return {variant.python: self._variants[:index] for index, variant in enumerate(self._variants)}

    def _step_to(self, variant: Variant) -> str:
        return ""

    def _encode(self, variant: Variant, data: Any) -> Any:
        earlier = self._earlier[variant.python]
        if earlier and (first := self._fitting(earlier, unpack(pack(data)), _RUST)):
            raise Mismatch(f"the receiver would read this `{variant.name}` as `{type(first[0]).__name__}`")
        return data

    def _decode(self, data: Any) -> Any:
        values = self._fitting(self._variants, data, max(_READING.get(), _STRICT))
        if not values and _READING.get() == _LENIENT:
            # Rust has left out a field that it requires itself, so its order of the variants decides nothing.
            values = self._fitting(self._variants, data, _LENIENT)
        if len(values) != 1:
            raise Mismatch(f"the data fits {'several variants' if values else 'no variant'} of the untagged enum")
        return values[0]

    def _fitting(self, variants: Sequence[Variant], data: Any, reading: int) -> list[Any]:
        """Returns the value of the first variant that fits, or those of all if the reading is lenient."""
        values, token = [], _READING.set(reading)
        try:
            for variant in variants:
                if type(data) in variant.refused_classes:
                    continue
                # Unlike a struct, a variant with named fields does not accept a list.
                if isinstance(data, _SEQUENCES) and hasattr(variant.codec, "classes"):
                    continue
                with suppress(Mismatch):
                    values.append(variant.decode(data))
                    if reading != _LENIENT:
                        break
        finally:
            _READING.reset(token)
        return values
