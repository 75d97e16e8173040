"""The shortcut of `to_json` writes the text of the general `Writer`, or leaves the value to it."""

import collections
import dataclasses
import enum
import math
import random
import struct

import msgpack
import numpy as np
import pytest

from rpcnet import Pairs, Some, _json, _json_text, codec, from_json
from rpcnet.codec import BINARY, F32, F64, I64, OPAQUE, STR, Field, list_of, map_of, option

Pair = dataclasses.make_dataclass("Pair", ["a", "b"])
SCALARS = [None, Some(None), True, False, 0, -1, 2**64, 2**200, enum.IntEnum("Level", "LOW").LOW, np.float32(0.1)]
SCALARS += [0.1, -0.0, 1e-40, 1e22, math.inf, math.nan, np.float64(0.5), "a", "1", "null", '"1":', "\ud800", "é\n"]
SCALARS += [b"", b"\xca", msgpack.ExtType(1, bytes(16)), msgpack.ExtType(9, b""), msgpack.Timestamp(1), (1, 2)]
VALUES = [*SCALARS, bytearray(b"a"), memoryview(b"abcd").cast("H"), Pairs([("a", 1), ("a", 2)]), {1: 2, "1": 3}]
VALUES += [collections.OrderedDict(a=1), np.array([0.1], np.float32), *({key: 1} for key in SCALARS)]


def outcome(kind, value):
    try:
        return _json._write(kind, value)
    except ValueError as error:
        return error.args


@pytest.mark.parametrize("inner", [OPAQUE, F32, F64, I64, STR, BINARY, option(F32), list_of(F32), map_of(I64, I64)])
def test_texts_and_errors_are_those_of_the_writer(inner, monkeypatch):
    pair = codec.record(Pair, Field("a", "a", F32), Field("b", "b", inner))
    cases = []
    for value in VALUES:
        cases += [(inner, value), (list_of(inner), [value] * 20), (list_of(pair), [Pair(0.1, value)])]
        cases += [(map_of(inner, F32, as_pairs=True), [(value, 0.1)]), (map_of(STR, inner), {"a": value})]
    fast = [outcome(*case) for case in cases]
    monkeypatch.setattr(_json, "write_usual", lambda *_: None)
    assert fast == [outcome(*case) for case in cases]


def test_usual_values_need_no_writer(monkeypatch):
    monkeypatch.delattr(_json, "Writer")
    row = codec.record(Pair, Field("a", "a", F32), Field("b", "b", BINARY))
    assert outcome(list_of(row), [Pair(0.1, b"a")]) == '[{"a":0.1,"b":[97]}]'
    assert outcome(map_of(STR, list_of(F32)), {"2026-01-01": [0.1]}) == '{"2026-01-01":[0.1]}'
    assert outcome(map_of(I64, STR), {-1: "a"}) == '{"-1":"a"}'


@pytest.mark.parametrize("key", ["0", "-1", "-0", "01", "+1", " 1", "1_0", "١", "1.0", "true", "a", "", str(2**63)])
def test_integer_keys_are_read_as_one_by_one(key):
    def read(keys, value):
        try:
            with _json._converting("read"):
                return map_of(keys, F64)({"7": 0.5, key: value}, False)
        except ValueError as error:
            return error.args

    for value in (0.5, None):
        assert read(I64, value) == read(codec.lazy(lambda: I64), value)


def shortest(number):
    with np.errstate(over="ignore"):
        rounded = (float(f"{number:.{digits}g}") for digits in range(1, 10))
        return next(it for it in rounded if np.float32(it) == np.float32(number))


def test_each_f32_has_its_fewest_digits():
    generator = random.Random(1)
    patterns = [exponent << 23 | low for exponent in range(255) for low in (0, 1, 2, (1 << 23) - 1)]
    patterns += [generator.randrange(255 << 23) for _ in range(10_000)] + list(range(200))
    numbers = [struct.unpack("f", struct.pack("I", pattern))[0] for pattern in patterns]
    numbers += [float(np.float32(f"{digits}e{power}")) for digits in (1, 25, 99999) for power in range(-45, 34)]
    numbers += [-number for number in numbers]
    expected = repr(list(map(shortest, numbers)))
    assert repr(_json_text._shortest_f32s(numbers)) == expected
    assert repr(list(map(_json_text._shortest_f32, numbers))) == expected


def test_text_and_bytes_are_read_alike():
    for text in ['"é"', '"é"'.encode(), '"é"'.encode("utf-16")]:
        assert from_json(text, str) == "é"
    with pytest.raises(ValueError, match="BOM"):
        from_json("\N{BYTE ORDER MARK}1", int)
