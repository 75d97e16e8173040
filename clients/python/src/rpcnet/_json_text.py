"""Converts between messages and the JSON text of the HTTP gateway, without knowing their types."""

import json
import math
import re
from array import array
from collections.abc import Callable, Sequence
from contextlib import suppress
from contextvars import ContextVar
from itertools import compress
from operator import ne
from typing import Any

import msgpack  # type: ignore[import-not-found, import-untyped, unused-ignore]

from ._messages import Invalid, Mismatch, Packed, Some, Unpacker, locate, step_to, to_map, unpack
from ._shortcuts import F32_MARKER, PACKED_F32_BYTES, SINGLE

# Whether codecs convert JSON, whose keys are always text, and whose tensors have numbers instead of bytes.
IS_JSON = ContextVar("rpcnet.is_json", default=False)

_SCALAR = re.compile(r"true|false|-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]+)?")
_MAP_MARKERS = frozenset([*range(0x80, 0x90), 0xDE, 0xDF])
_LIST_MARKERS = frozenset([*range(0x90, 0xA0), 0xDC, 0xDD])
# It can also match within a text, which only costs time.
_DOUBTFUL_KEY = re.compile(rf'"(?=[-0-9tfn])(?:null|{_SCALAR.pattern})":')
# The end of each such key. Searching for it is three times as fast.
_DOUBTFUL_END = re.compile(r'":(?<=[0-9el]":)(?:(?<=[0-9]":)|(?<="true":)|(?<="false":)|(?<="null":))')
_F32_FORMATS = [f"%.{digits}g " for digits in range(1, 10)]
# Rounding a normal `f32` to 6 digits also gives each shorter form of it.
_NORMAL_F32_FORMATS = _F32_FORMATS[5:]
_F32_NORMAL_MIN = 2.0**-126
_FEW_NUMBERS = 8  # These are faster one by one.


def parse(text: str | bytes) -> Any:
    """Reads JSON as the input of a codec."""
    if isinstance(text, str) and not text.startswith("\N{BYTE ORDER MARK}"):
        return _DECODER.decode(text)
    # This creates a decoder for each call, but knows the encodings.
    return json.loads(text, **_HOOKS)


def spells_scalar(key: object) -> bool:
    """Returns whether a key of JSON can stand for a number or a boolean."""
    return isinstance(key, str) and _SCALAR.fullmatch(key) is not None


def with_integer_keys(entries: dict[Any, Any]) -> dict[Any, Any]:
    """Converts the keys of a map of JSON if all of them are integers in their usual spelling."""
    with suppress(ValueError, TypeError):
        keys = list(map(int, entries))
        if list(map(str, keys)) == list(entries):
            return dict(zip(keys, entries.values()))
    return entries


def _finite(text: str) -> float:
    if not math.isfinite(number := float(text)):
        raise Invalid("JSON cannot represent infinity or NaN")
    return number


_HOOKS: dict[str, Any] = {"object_pairs_hook": to_map, "parse_float": _finite, "parse_constant": _finite}
_DECODER = json.JSONDecoder(**_HOOKS)


def _shortest_f32(number: float) -> float:
    """Returns the number with the fewest digits that has the same `f32`."""
    single = array("f", (0,))
    for form in _NORMAL_F32_FORMATS if abs(number) >= _F32_NORMAL_MIN else _F32_FORMATS:
        single[0] = rounded = float(form % number)
        if single[0] == number:
            break
    return rounded


def _shortest_f32s(numbers: list[float]) -> list[float]:
    """Equals `_shortest_f32` for each number, but tries each count of digits on all remaining numbers at once."""
    shortest = list(numbers)
    places: Sequence[int] = range(len(numbers))
    remaining = tuple(numbers)
    for form in _NORMAL_F32_FORMATS:
        rounded = list(map(float, (form * len(remaining) % remaining).split()))
        for place, number in zip(places, rounded):
            shortest[place] = number
        differs = list(map(ne, array("f", rounded), remaining))
        places, remaining = list(compress(places, differs)), tuple(compress(remaining, differs))
    if min(filter(None, map(abs, numbers)), default=math.inf) < _F32_NORMAL_MIN:
        return [_shortest_f32(it) if abs(it) < _F32_NORMAL_MIN else short for it, short in zip(numbers, shortest)]
    return shortest


def _unpack_f32s(data: bytes) -> float | list[float]:
    """Returns the JSON form of a packed `f32`, or of a list of them. Raises `TypeError` for another list."""
    if data.startswith(F32_MARKER):
        return _shortest_f32(SINGLE.unpack_from(data, len(F32_MARKER))[0])
    numbers = unpack(data)
    count = len(numbers)
    if data[len(data) - PACKED_F32_BYTES * count :: PACKED_F32_BYTES] != F32_MARKER * count:
        raise TypeError
    return _shortest_f32s(numbers) if count > _FEW_NUMBERS else list(map(_shortest_f32, numbers))


def _dump(value: object, default: Callable[[object], object] | None = None) -> str:
    return json.dumps(
        value, ensure_ascii=False, check_circular=False, allow_nan=False, separators=(",", ":"), default=default
    )


def write_usual(data: object, message: bytes) -> str | None:
    """Writes a codec's output, which `message` has packed. Does not check keys. Returns `None` on failure."""
    has_binary = False

    def substitute(value: object) -> object:
        nonlocal has_binary
        if type(value) is Packed:
            return _unpack_f32s(value.data)
        if not isinstance(value, bytes | bytearray | memoryview):
            raise TypeError
        has_binary = True
        return list(bytes(value))

    try:
        text = _dump(data, substitute)
        if has_binary:
            # `json` takes msgpack's `ExtType` for a tuple with binary data. This raises an error for it.
            msgpack.unpackb(message, ext_hook=lambda *_: substitute(None))
    except (ValueError, TypeError):
        return None
    return text


def has_doubtful_key(text: str) -> bool:
    """Returns whether the result of `write_usual` may have a key that was not a text, or would not be read as one."""
    return bool(_DOUBTFUL_END.search(text) and _DOUBTFUL_KEY.search(text))


class Writer:
    """Writes a message as JSON. Reading the message itself, instead of its unpacked value, shows each `f32`."""

    def __init__(self, message: bytes) -> None:
        self._message = message
        self._unpacker = Unpacker(message)
        self.converted_keys = 0  # The number of keys that were not text.
        self.has_ambiguous_key = False  # Whether a key can be read as text and as another value.
        self.text = _dump(self._value())

    def _value(self) -> object:
        marker = self._message[self._unpacker.tell()]
        if marker in _MAP_MARKERS:
            return self._map()
        if marker in _LIST_MARKERS:
            return self._list()
        value = self._unpacker.unpack()
        if isinstance(value, Some):
            raise Invalid("JSON cannot represent `Some(None)`")
        if isinstance(value, float) and not math.isfinite(value):
            raise Invalid("JSON cannot represent infinity or NaN")
        if marker == F32_MARKER[0]:
            return _shortest_f32(value)
        return list(value) if isinstance(value, bytes) else value

    def _list(self) -> list[object]:
        items: list[object] = []
        try:
            for _ in range(self._unpacker.read_array_header()):
                items.append(self._value())
        except Mismatch as error:
            raise locate(error, f"[{len(items)}]") from None
        return items

    def _map(self) -> dict[str, object]:
        entries: dict[str, object] = {}
        for _ in range(self._unpacker.read_map_header()):
            key = self._key()
            if key in entries:
                raise Invalid("JSON cannot represent a map with two keys that have the same text")
            try:
                entries[key] = self._value()
            except Mismatch as error:
                raise locate(error, step_to(key)) from None
        return entries

    def _key(self) -> str:
        key = self._value()
        if isinstance(key, int | float):
            self.converted_keys += 1
            key = json.dumps(key)
        if not isinstance(key, str):
            raise Invalid("JSON cannot represent a key that is not a text, a number or a boolean")
        self.has_ambiguous_key |= spells_scalar(key)
        return key
