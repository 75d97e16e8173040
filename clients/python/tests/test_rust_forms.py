"""The further forms that serde reads as an untagged variant, and the form of numbers with `arbitrary_precision`."""

import dataclasses

import msgpack
import pytest

from rpcnet import Method, RpcError, codec
from rpcnet.codec import F32, F64, OPAQUE, STR, U8, U32, U64, Codec, Field, Variant, list_of, map_of, option, record

METHOD = Method("T.t", 1, codec.Fields(), codec.UNIT, codec.UNIT)
First, Second = (dataclasses.make_dataclass(name, ["value"]) for name in ("First", "Second"))
Pair = dataclasses.make_dataclass("Pair", ["x", "y"])
Empty = dataclasses.make_dataclass("Empty", [])
Duration = dataclasses.make_dataclass("Duration", ["secs", "nanos"])


def pair(second: Codec = U8, **flags: bool) -> Codec:
    return record(Pair, Field("x", "x", U8), Field("y", "y", second, **flags))


def tagged(content: str | None = None) -> Codec:
    return codec.Tagged(Variant("Pair", Pair, pair()), Variant("Empty", Empty), tag="type", content=content)


def send_second(first: Codec, second: Codec, value: object) -> bytes:
    variants = Variant("First", First, first), Variant("Second", Second, codec.wrapped(Second, second))
    return METHOD.encode(codec.Untagged(*variants), Second(value))


DURATION = record(Duration, Field("secs", "secs", U64), Field("nanos", "nanos", U32))


@pytest.mark.parametrize(
    ("first", "second", "value"),
    [
        (pair(), list_of(U32), [1, 2]),
        (pair(), codec.tuple_of(U8, U8), (1, 2)),
        (pair(), codec.BINARY, b"\1\2"),
        (pair(), map_of(U8, U8), {0: 1, 1: 2}),
        (pair(optional=True, absent_as_none=True), list_of(U32), [1]),
        (list_of(pair()), list_of(list_of(U32)), [[1, 2]]),
        (tagged(), OPAQUE, ["Pair", 1, 2]),
        (tagged(), list_of(STR), ["Empty"]),
        (tagged(), list_of(U32), [1]),
        (tagged("data"), OPAQUE, ["Pair", {"x": 1, "y": 2}]),
        (codec.BUFFER, STR, "text"),
        (list_of(codec.BUFFER), list_of(STR), ["text"]),
        (F32, F64, 1e300),
        (codec.set_of(STR, list_of(STR), is_received=True), list_of(STR), ["a", "a"]),
        (codec.native(codec.DURATION, DURATION, is_received=True), list_of(U64), [2**63, 0]),
    ],
)
def test_variant_that_rust_would_read_as_an_earlier_one_is_refused(first: Codec, second: Codec, value: object) -> None:
    with pytest.raises(RpcError, match="would read this `Second` as `First`"):
        send_second(codec.wrapped(First, first), second, value)


@pytest.mark.parametrize(
    ("first", "second", "value"),
    [
        (codec.wrapped(First, pair()), list_of(U32), [1]),
        (codec.wrapped(First, pair()), list_of(U32), [1, 2, 3]),
        (codec.wrapped(First, pair()), list_of(U32), [1, 256]),
        (codec.wrapped(First, pair(option(U8), optional=True)), list_of(U32), [1]),
        (codec.wrapped(First, tagged()), list_of(STR), []),
        (codec.wrapped(First, tagged()), list_of(STR), ["Empty", "more"]),
        (codec.wrapped(First, codec.BINARY), STR, "a Vec<u8> is no text"),
        (pair(), list_of(U32), [1, 2]),
    ],
)
def test_variant_that_rust_can_tell_apart_is_sent(first: Codec, second: Codec, value: object) -> None:
    assert send_second(first, second, value) == msgpack.packb(value)


def number(text: str) -> dict[str, str]:
    return {"$serde_json::private::Number": text}


def receive(of: Codec, value: object) -> object:
    return METHOD.decode(of, msgpack.packb(value))


@pytest.mark.parametrize("text", ["19.90", "100.00", "1e3", "-0.50", "0.00"])
def test_number_with_another_spelling_arrives_as_a_float(text: str) -> None:
    sent, expected = number(text), float(text)
    assert repr(receive(OPAQUE, {"prices": [sent]})) == repr({"prices": [expected]})
    assert receive(F64, sent) == receive(option(F64), sent) == expected
    assert receive(list_of(F32), [sent]) == receive(list_of(F32), [expected])
    assert receive(list_of(pair(F64)), [{"x": 1, "y": sent}] * 100) == [Pair(1, expected)] * 100


@pytest.mark.parametrize("text", ["0.1234567890123456789012", "100000000000000000000", "1e-999"])
def test_long_number_keeps_its_digits_unless_a_float_is_expected(text: str) -> None:
    assert receive(OPAQUE, number(text)) == number(text)
    assert receive(F64, number(text)) == float(text)
