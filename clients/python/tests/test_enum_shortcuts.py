"""The shortcuts for enums, lists of integers and large structs have the values and errors of the general code."""

import dataclasses
import enum
import itertools

import pytest

from rpcnet import Method, Pairs, RpcError, Some, UnknownVariant, _numbers, _reading, _shortcuts, _variants, codec
from rpcnet._messages import pack
from rpcnet._sharing import Oversized
from rpcnet.codec import BINARY, BOOL, F32, F64, I8, I64, STR, U8, U32, U64, U128, Field, Variant, list_of, option

METHOD = Method("T.t", 1, codec.Fields(), codec.UNIT, codec.UNIT)
Point, Sparse, Clash = (dataclasses.make_dataclass(name, ["x", "y"]) for name in ("Point", "Sparse", "Clash"))
INNER = {"Flag": BOOL, "Small": I8, "Real": F64, "Text": STR, "Maybe": option(U64), "Single": F32, "Data": BINARY}
INNER["Place"] = codec.record(Point, Field("x", "x", U8), Field("y", "y", U8))
WRAPPERS = {name: dataclasses.make_dataclass(name, ["value"]) for name in INNER}
Empty = dataclasses.make_dataclass("Empty", [])
ONE = enum.IntEnum("Level", "ONE").ONE
SCALARS = [None, Some(None), True, 1, -1, 128, 2**53 + 1, 2**64, ONE, 0.1, "", "a", b"a", b"\xff", [1, 2], {}]
SCALARS += [{_numbers.KEY: "0.10000000000000000001"}]
TAGGINGS = [{}, {"is_open": True}, {"tag": "t"}, {"tag": "t", "is_open": True}, {"tag": "t", "content": "c"}, None]


def create(tagging, order=1):
    sparse = Field("y", "y", STR, optional=True, absent_as_none=True)
    variants = [
        Variant("Point", Point, codec.record(Point, Field("x", "x", F64), Field("y", "y", STR)), written_as="point"),
        Variant("Sparse", Sparse, codec.record(Sparse, Field("x", "x", U8), sparse)),
        Variant("Clash", Clash, codec.record(Clash, Field("x", "t", STR), Field("y", "y", U8))),
        Variant("Empty", Empty),
        *(Variant(name, cls, codec.wrapped(cls, INNER[name])) for name, cls in WRAPPERS.items()),
    ][::order]
    return codec.Untagged(*variants) if tagging is None else codec.Tagged(*variants, **tagging)


def outcome(function, *arguments):
    try:
        return repr(function(*arguments))
    except (ValueError, RpcError) as error:
        return type(error), str(error), getattr(error, "path", None)


def encode(kind, value):
    return pack(kind(value, True))


def disable_shortcuts(monkeypatch):
    monkeypatch.setattr(_variants.Tagging, "encoder", lambda *_: None)
    monkeypatch.setattr(codec, "refused_classes", lambda _: frozenset())
    monkeypatch.setattr(codec, "_column_of", lambda _: None)
    monkeypatch.setattr(_shortcuts, "_ARRAY_CODES", {})
    monkeypatch.setattr(_reading, "own_reader", lambda _: None)


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize("tagging", TAGGINGS)
def test_variants_are_encoded_as_by_the_general_code(tagging, order, monkeypatch):
    values = [Empty(), UnknownVariant("New"), None, type("Child", (Point,), {})(0.5, "a")]
    values += [cls(it) for cls in WRAPPERS.values() for it in [*SCALARS, Point(1, 2), Point(1, -2)]]
    values += [cls(x, y) for cls in (Point, Sparse, Clash) for x in SCALARS for y in ("a", 1, None)]

    def outcomes():
        kind = create(tagging, order)
        return [(outcome(encode, kind, it), outcome(encode, list_of(kind), [it] * 2)) for it in values * 2]

    fast = outcomes()
    disable_shortcuts(monkeypatch)
    assert fast == outcomes()


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize("tagging", TAGGINGS)
def test_variants_are_decoded_as_by_the_general_code(tagging, order, monkeypatch):
    monkeypatch.setattr(_reading, "_MESSAGE_BYTES_MIN", 0)
    entries = [("x", 1), ("y", "a"), ("y", 2), ("t", "a"), ("c", 1)]
    maps = [list(it) for count in range(4) for it in itertools.product(entries, repeat=count)]
    contents = [*SCALARS, *map(Pairs, maps[:31])]
    items = list(contents)
    for name in ["Point", "point", "Sparse", "Clash", "Empty", "New", 0, [], *INNER]:
        items += [name, *(Pairs([("t", name), *it]) for it in maps)]
        for it in contents:
            items += [Pairs([(name, it)]), {"t": name, "c": it}, {"c": it, "t": name}, {"t": name, "d": it}]
    messages = [pack([item]) for item in items]
    messages += [message[:-1] for message in messages[::7]] + [b"\x91"]

    def outcomes():
        kind = list_of(create(tagging, order))
        return [outcome(METHOD.decode, kind, message) for message in messages]

    fast = outcomes()
    disable_shortcuts(monkeypatch)
    assert fast == outcomes()


@pytest.mark.parametrize("tagging", TAGGINGS[:-1])
def test_usual_variants_need_no_general_code_and_respect_the_limit(tagging, monkeypatch):
    kind = list_of(create(tagging))
    values = [Point(0.5, "a" * 200), Sparse(1, "b")]
    if tagging.get("content") or "tag" not in tagging:
        values += [WRAPPERS["Text"]("c" * 5000), WRAPPERS["Place"](Point(1, 2))]
    message = METHOD.encode(kind, values)
    monkeypatch.delattr(codec.Tagged, "_encode")
    monkeypatch.delattr(codec.Tagged, "_decode")
    assert METHOD.encode_within(kind, values, len(message)) == message
    assert isinstance(METHOD.encode_within(kind, values, len(message) // 2), Oversized)
    assert METHOD.decode(kind, message) == values


@pytest.mark.parametrize("inner", [U8, I8, U32, U64, I64, U128, option(U32)])
@pytest.mark.parametrize("count", [3, 20, 1024, 1 << 16])
def test_lists_of_integers_are_converted_as_by_the_general_code(inner, count, monkeypatch):
    edges = [sign * (1 << bits) + step for bits in (5, 7, 8, 16, 32, 63, 64) for sign in (1, -1) for step in (-1, 0)]
    lists = [[1] * count + [it] for it in ([*SCALARS, 1.0, *edges] if count <= 1024 else [1, True])]
    messages = [*map(pack, lists), pack(lists[0])[:-1], pack(bytes(count)), pack([1] * count) + b"\0"]

    def outcomes():
        kind = list_of(inner)
        return [outcome(encode, kind, it) for it in lists], [outcome(METHOD.decode, kind, it) for it in messages]

    fast = outcomes()
    disable_shortcuts(monkeypatch)
    assert fast == outcomes()


def test_large_struct_of_scalars_needs_no_unpacker(monkeypatch):
    monkeypatch.delattr(_reading, "Unpacker")
    kind = codec.record(Point, Field("x", "x", STR), Field("y", "y", BINARY))
    value = Point("a", bytes(1 << 20))
    assert METHOD.decode(kind, METHOD.encode(kind, value)) == value
    method = Method("T.t", 1, codec.Fields(Field("file", "file", kind)), codec.UNIT, codec.UNIT)
    assert method.decode(method.arguments, method.encode(method.arguments, [value])) == [value]
