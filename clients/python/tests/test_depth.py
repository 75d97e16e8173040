"""Deeply nested values, and the causes that errors of decoding name."""

from dataclasses import dataclass

import pytest

from rpcnet import Method, RpcError
from rpcnet.codec import STR, U8, Field, Fields, Tagged, Variant, lazy, list_of, map_of, option, record, wrapped

METHOD = Method("Trees.echo", 1, Fields(), STR, STR)


@dataclass
class Leaf:
    value: int


@dataclass
class Not:
    value: object


@dataclass
class Or:
    left: object
    right: int


@dataclass
class All:
    value: list


@dataclass
class Named:
    value: dict


@dataclass
class Message:
    kind: object


TREE = lazy(
    lambda: Tagged(
        Variant("Leaf", Leaf, wrapped(Leaf, U8)),
        Variant("Not", Not, wrapped(Not, TREE)),
        Variant("Or", Or, record(Or, Field("left", "left", TREE), Field("right", "right", U8))),
        Variant("All", All, wrapped(All, list_of(TREE))),
        Variant("Named", Named, wrapped(Named, map_of(STR, TREE))),
        Variant("Message", Message, record(Message, Field("kind", "kind", option(TREE)))),
    )
)
KINDS = [Not, lambda it: Or(it, 0), lambda it: All([it]), lambda it: Named({"a": it}), Message]


def nested(levels, wrap, leaf=1):
    tree = Leaf(leaf)
    for _ in range(levels):
        tree = wrap(tree)
    return tree


@pytest.mark.parametrize("wrap", KINDS)
def test_values_of_each_kind_nest_100_levels_deep(wrap):
    message = METHOD.encode(TREE, nested(100, wrap))
    assert METHOD.encode(TREE, METHOD.decode(TREE, message)) == message


@pytest.mark.parametrize("wrap", KINDS)
def test_invalid_value_deep_inside_is_reported(wrap):
    message = METHOD.encode(TREE, nested(100, wrap)).replace(b"Leaf\x01", b"Leaf\xff")
    with pytest.raises(RpcError, match="from 0 to 255$"):
        METHOD.decode(TREE, message)
    with pytest.raises(RpcError, match="from 0 to 255$"):
        METHOD.encode(TREE, nested(100, wrap, leaf=-1))


@pytest.mark.parametrize(
    ("message", "ending"),
    [
        (b"\x81\xa3Not" * 100_000, "nest them less"),
        (b"\x81\xa3Not" * 500 + b"\x81\xa4Leaf\x01", "`sys.setrecursionlimit`"),
        (b"\xc1", "not MessagePack"),
        (b"\x81\xa3New\x01", "compatible versions"),
    ],
    ids=["endless", "deep", "malformed", "other shape"],
)
def test_error_names_its_own_cause(message, ending):
    with pytest.raises(RpcError, match=f"{ending}$"):
        METHOD.decode(TREE, message)
