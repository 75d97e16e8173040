"""The codec's shortcuts agree with its general code, `f32` takes five bytes, and NumPy's values can be sent."""

import array
import dataclasses
import enum
import itertools
import math
import os
import struct
import subprocess
import sys

import msgpack
import numpy as np
import pytest

from rpcnet import Method, RpcError, Some, _messages, _reading, codec
from rpcnet.codec import BINARY, BOOL, F32, F64, I64, OPAQUE, STR, U8, U128, Field, Variant, list_of, map_of, option

METHOD = Method("T.t", 1, codec.Fields(), codec.UNIT, codec.UNIT)
encode, decode = METHOD.encode, METHOD.decode
Pair = dataclasses.make_dataclass("Pair", ["a", "b"])
First = dataclasses.make_dataclass("First", ["value"])
Second = dataclasses.make_dataclass("Second", ["value"])

SCALARS = [BOOL, U8, I64, codec.U64, U128, F32, F64, STR, BINARY, option(U8), option(STR), option(F32)]
VALUES = [None, Some(None), True, 0, -1, 255, 256, 2**24 + 1, 2**63, 2**100, enum.IntEnum("Level", "LOW").LOW]
VALUES += [0.1, -0.0, 1e-40, 3.4028235e38, 1e39, -1e39, math.inf, math.nan, "four", b"\xca" * 3, [0.5], [], {}]


@pytest.fixture(autouse=True)
def readers_take_short_messages(monkeypatch):
    monkeypatch.setattr(_reading, "_MESSAGE_BYTES_MIN", 1)


def outcome(step, *arguments):
    try:
        return repr(step(*arguments))
    except RpcError as error:
        return str(error)


def assert_same(fast, general, value, data):
    assert outcome(encode, fast, value) == outcome(encode, general, value)
    message = _messages.pack(data)
    assert outcome(decode, fast, message) == outcome(decode, general, message)


@pytest.mark.parametrize("inner", SCALARS)
def test_collections_have_the_values_and_errors_of_their_items(inner):
    hidden = codec.lazy(lambda: inner)
    for items in [[], b"", b"abcd", *itertools.product(VALUES, repeat=2), *([value] * 16 for value in VALUES)]:
        assert_same(list_of(inner), list_of(hidden), items, items)
        pairs = codec.tuple_of(inner, inner)
        assert_same(list_of(pairs), list_of(codec.lazy(lambda pairs=pairs: pairs)), [items] * 2, [items] * 2)
        entries = dict(enumerate(items, 250))
        assert_same(map_of(U8, inner), map_of(U8, hidden), entries, entries)


@pytest.mark.parametrize("inner", SCALARS)
@pytest.mark.parametrize(
    "options",
    [{}, {"optional": True}, {"absent_as_none": True}, {"optional": True, "absent_as_none": True}, {"written_as": "c"}],
)
@pytest.mark.parametrize("key", ["a", "'\"\n{a}\\"])
def test_compiled_structs_have_the_values_and_errors_of_others(inner, options, key, monkeypatch):
    fields = Field("a", key, U8), Field("b", "b", inner, **options)
    fast = codec.record(Pair, *fields)
    monkeypatch.setattr(codec, "can_compile", lambda _: False)
    general = codec.record(Pair, *fields)
    for value in VALUES:
        assert_same(fast, general, value, value)
        maps = [{key: 1}, {key: 1, "b": value}, {"b": value, key: 1}, {key: 1, "c": value}]
        for data in [*maps, {key: value, "b": value, "d": 1}]:
            pair = Pair(data[key], value)
            assert_same(fast, general, pair, data)
            assert_same(option(fast), option(general), pair, data)
            assert_same(list_of(fast), list_of(general), [pair, pair], [data, data])


def test_readers_agree_with_codecs_on_damaged_messages():
    tree = codec.lazy(lambda: codec.record(Pair, Field("a", "a", list_of(F32, 2)), Field("b", "b", list_of(tree))))
    row = codec.record(Pair, Field("a", "a", F32), Field("b", "b", option(STR)))
    assert codec._table_of(row)
    fields = codec.Fields(Field("t", "t", tree), Field("r", "r", list_of(row)), Field("u", "u", list_of(F32)))
    method = dataclasses.replace(METHOD, fields=fields)
    value = [Pair([0.5, 1.5], [Pair([2.5, 3.5], [])]), [Pair(0.5, "a"), Pair(1.5, None)], [0.5]]
    message = encode(method.arguments, value)
    assert fields.reader()(_messages.Unpacker(message)) == value
    for at in range(len(message) + 1):
        changed = [message[:at] + bytes([byte]) + message[at + 1 :] for byte in range(256)]
        for damaged in [message[:at], *changed]:
            expected = outcome(decode, lambda data, _: method.arguments(data, False), damaged)
            assert outcome(method.decode, method.arguments, damaged) == expected


def test_duplicate_and_denied_keys_in_a_list_of_structs_are_errors():
    rows = list_of(codec.record(First, Field("value", "a", U8), denies_unknown=True))
    for key, text in [("a", "1: expected a map with unique keys"), ("b", "1: unknown field")]:
        with pytest.raises(RpcError, match=text):
            decode(rows, _messages.pack([{"a": 1}, _messages.Pairs([("a", 1), (key, 2)])]))


def test_f32_takes_five_bytes_beside_f64():
    single, double = b"\xca" + struct.pack(">f", 0.1), b"\xcb" + struct.pack(">d", 0.1)
    pair = codec.record(Pair, Field("a", "a", F32), Field("b", "b", F64))
    for kind, value, message in [
        (F32, 0.1, single),
        (list_of(F32), [0.1] * 70_000, b"\xdd\x00\x01\x11\x70" + single * 70_000),
        (list_of(option(F32)), [None, 0.1, None], b"\x93\xc0" + single + b"\xc0"),
        (list_of(pair), [Pair(0.1, 0.1)] * 256, b"\xdc\x01\x00" + (b"\x82\xa1a" + single + b"\xa1b" + double) * 256),
        (map_of(F32, F64, as_pairs=True), [(0.1, 0.1)], b"\x81" + single + double),
        (codec.Tagged(Variant("A", First, codec.wrapped(First, F32))), First(0.1), b"\x81\xa1A" + single),
    ]:
        assert encode(kind, value) == message


def test_arguments_of_a_resumed_stream_keep_their_bytes():
    message = encode(map_of(STR, list_of(F32)), {"a": [0.1] * 20, "b": []})
    assert _messages.pack(_messages.packed_entries(message)) == message


def test_failed_message_leaves_nothing_in_the_next():
    with pytest.raises(RpcError, match="no form"):
        encode(codec.tuple_of(F32, OPAQUE), (0.5, object()))
    assert encode(STR, "text") == b"\xa4text"


def test_untagged_f32_that_an_earlier_variant_would_take_is_refused():
    first = Variant("First", First, codec.wrapped(First, list_of(F64)))
    second = Variant("Second", Second, codec.wrapped(Second, list_of(F32)))
    with pytest.raises(RpcError, match="would read"):
        encode(codec.Untagged(first, second), Second([0.5]))


@pytest.mark.parametrize("dtype", ["?", "u1", "i4", ">i8", "u8", "f2", "f4", ">f4", "f8", "U3", "O"])
def test_numpy_values_count_as_their_python_values(dtype):
    grid = np.arange(0, 400, 10).reshape(2, 20).astype(dtype)
    for inner in [BOOL, U8, I64, F32, F64, option(F32), codec.one_of([10]), OPAQUE]:
        for kind, value in [
            (inner, grid[0, 1, ...]),
            (list_of(inner), grid[1, ::-1]),
            (list_of(inner), grid[0, :0]),
            (list_of(inner, 3), grid[0]),
            (list_of(inner), np.ma.array(grid[:, 0], mask=[False, True])),
            (list_of(list_of(inner)), grid),
            (list_of(codec.tuple_of(inner, inner)), grid.T),
        ]:
            assert outcome(encode, kind, value) == outcome(encode, kind, value.tolist())
        if dtype != "U3":
            assert outcome(encode, list_of(inner), list(grid[0])) == outcome(encode, list_of(inner), grid[0].tolist())


def test_other_arrays_can_be_sent():
    numbers = array.array("f", [0.5])
    assert encode(list_of(F32), numbers) == encode(list_of(F32), memoryview(numbers)) == encode(list_of(F32), [0.5])
    assert encode(BINARY, np.array([1, 2, 3], "u1")[::2]) == msgpack.packb(b"\x01\x03")
    assert encode(list_of(STR), np.array(["a"])) == msgpack.packb(["a"])


def test_arrays_with_another_meaning_are_refused():
    for kind, value in [
        (F32, np.zeros(1, "f4")),
        (list_of(F32), np.zeros((2, 1), "f4")),
        (list_of(F32), np.float32(1)),
        (list_of(F32), np.array([1e39])),
        (list_of(F32), memoryview(bytes(4))),
        (I64, np.timedelta64(1, "ns")),
        (list_of(I64), np.zeros(1, "M8[ns]")),
        (BINARY, np.zeros(1, "i4")),
        (OPAQUE, np.complex64(1)),
    ]:
        with pytest.raises(RpcError, match="cannot encode"):
            encode(kind, value)


def test_map_can_arrive_as_a_generator():
    assert _messages.to_map(pair for pair in [("a", 1)]) == {"a": 1}


def test_codec_needs_no_compiled_package():
    program = """
import dataclasses, sys
sys.modules["msgspec"] = None
from rpcnet import Method, codec
Row = dataclasses.make_dataclass("Row", ["a"])
method = Method("T.t", 1, codec.Fields(), codec.UNIT, codec.UNIT)
for kind, value in [
    (codec.map_of(codec.STR, codec.list_of(codec.F32)), {"a": [0.5] * 300, "b": [1, 0.25]}),
    (codec.list_of(codec.record(Row, codec.Field("a", "a", codec.F32))), [Row(0.5)] * 300),
]:
    assert method.decode(kind, method.encode(kind, value)) == value
assert "numpy" not in sys.modules
"""
    subprocess.run([sys.executable, "-c", program], env=os.environ | {"MSGPACK_PUREPYTHON": "1"}, check=True)


def test_times_as_keys_that_are_equal_in_python_are_named():
    times = codec.map_of(codec.native(codec.DATETIME, codec.STR, is_received=True), codec.U32)
    with pytest.raises(ValueError, match="keys that are equal in Python"):
        times({"2026-03-04T00:00:00.000000001Z": 1, "2026-03-04T00:00:00.000000002Z": 2}, False)


def test_strided_view_is_sent_as_bytes_or_fails_the_call():
    method = Method("Files.put", 1, codec.Fields(), codec.BINARY, codec.STR)
    view = memoryview(b"abcd")
    for strided in (view[::2], view[::-1], view.cast("H")[::-1]):
        for form in (codec.BINARY, codec.BUFFER):
            assert method.decode(form, method.encode(form, strided)) == strided.tobytes()
        with pytest.raises(RpcError, match="cannot encode"):
            method.encode(codec.OPAQUE, [strided])


def test_struct_with_absent_fields_needs_no_general_code(monkeypatch):
    sparse = codec.record(Pair, *(Field(it, it, option(STR), optional=True, absent_as_none=True) for it in "ab"))
    monkeypatch.delattr(codec.Fields, "encode")
    monkeypatch.delattr(codec.Fields, "decode")
    for value, data in [(Pair(None, None), {}), (Pair(None, "x"), {"b": "x"}), (Pair("x", "y"), {"a": "x", "b": "y"})]:
        assert encode(sparse, value) == msgpack.packb(data)
        assert decode(sparse, msgpack.packb(data)) == value
