"""Values of each serde pattern are the same there and back, or the call fails."""

import dataclasses
import json
import math
from datetime import timedelta
from enum import Enum
from ipaddress import ip_address

import msgpack
import pytest

import rpcnet
from rpcnet import ErrorKind, Executed, Pairs, RpcError, Some, UnknownVariant


@pytest.fixture(scope="module")
def patterns(api, targets):
    with rpcnet.BlockingClient(targets["unix"]) as client:
        yield api.PatternsBlockingClient(client)


def known_values(m):
    """The values of testing/languages, as a user would write them."""
    point, data, leaf = m.Point(x=1, y=-2), b"\x00h\xff", lambda value: m.Tree(value=value, children=[])
    return {
        "unsigned": [m.Unsigned(0, 1, 2, 3, 4), m.Unsigned(*(2**bits - 1 for bits in (8, 16, 32, 64, 128)))],
        "signed": [
            m.Signed(-1, -200, 0, 2**53 + 1, 2**64 - 1),
            m.Signed(*(-(2**bits) for bits in (7, 15, 31, 63, 127))),
            m.Signed(*(2**bits - 1 for bits in (7, 15, 31, 63, 127))),
        ],
        "floats": [
            m.Floats(1.0, -0.0),
            m.Floats(0.10000000149011612, 0.1),
            m.Floats(3.4028234663852886e38, 1.7976931348623157e308),
        ],
        "texts": [
            m.Texts("", "a", ip_address("127.0.0.1")),
            m.Texts("\ufeffGrüße,\0 世界 🦀" * 20, "🦀", ip_address("::1")),
        ],
        "blobs": [m.Blobs(b"", b"", [0, 0]), m.Blobs(data, data, [1, 255])],
        "nested_options": [m.NestedOptions(), m.NestedOptions(Some(None), Some(None)), m.NestedOptions(Some(0))],
        "integer_keys": [m.IntegerKeys({-1: "a", 300: "b"}, {1: True, 2**64 - 1: False})],
        "other_keys": [
            m.OtherKeys({"7": 3, "__proto__": 1, "constructor": 2}, {m.Color.RED: 1, m.Color.GREEN: 2}, {True: 1})
        ],
        "unnamed": [m.Unnamed((1, "a"), (-1, True), 2**64 - 1, None)],
        "external": [m.ExternalEmpty(), m.ExternalId(2**64 - 1), m.ExternalPair((1, "a")), m.ExternalMoved(point)],
        "internal": [
            m.InternalEmpty(),
            m.InternalAt(point),
            m.InternalStored(id=2**64 - 1, data=data),
            m.InternalStored(id=1, data=b"", note="a"),
        ],
        "adjacent": [m.AdjacentEmpty(), m.AdjacentId(2**64 - 1), m.AdjacentPair((1, "a")), m.AdjacentMoved(point)],
        "untagged": [
            m.UntaggedWhole(2),
            m.UntaggedReal(2.0),
            m.UntaggedText("a"),
            m.UntaggedList([point]),
            m.UntaggedNamed("a"),
            m.UntaggedNothing(),
        ],
        "open": [m.OpenKnown(1), m.OpenUnknown()],
        "flattened": [
            m.Flattened(id=1, x=1, y=-2, extra={}),
            m.Flattened(id=2**64 - 1, x=1, y=-2, extra={"rest": 1, "z": 2}),
        ],
        "flattened_enum": [m.FlattenedEnum("a", m.InternalEmpty()), m.FlattenedEnum("b", m.InternalAt(point))],
        "renamed": [m.Renamed(firstName="Ada", _2fa_code=1, postalCode="N1")],
        "defaults": [m.Defaults(retries=0), m.Defaults(retries=3, labels=["a"], note="b")],
        "one_way": [m.OneWay(user_name="Ada")],
        "recursive": [m.Tree(value=1, children=[leaf(2), leaf(3)], next=leaf(4))],
        "generic": [m.Page_Page_Color([m.Page_Color([m.Color.GREEN])], 2)],
        "transparent": ["a"],
        "standard": [
            m.Standard(m.Duration(1, 2), m.Result_u32_StringOk(1), {1, 300}),
            m.Standard(m.Duration(2**64 - 1, 999_999_999), m.Result_u32_StringErr("a"), set()),
        ],
        "keywords": [m.Keywords(class_=1, from_=2, self_=3, None_=4, int=5, constructor=6, _proto__=7)],
        "größe": [m.Größe(maß=1, 名前=m.Grüße.FRÜH), m.Größe(maß=2, 名前=m.Grüße.SPÄT)],
        "any": [None, {"large": 2**64 - 1, "list": ["a", True, -1], "real": 2.0, "whole": 2}],
    }


def test_each_pattern_has_the_same_values_in_both_directions(api, patterns):
    known = known_values(api)
    assert {f"samples_{name}" for name in known} == {name for name in dir(patterns) if name.startswith("samples_")}
    del known["standard"]
    for name, values in known.items():
        # The text also tells 2 from 2.0, and 0.0 from -0.0.
        assert repr(getattr(patterns, f"samples_{name}")()) == repr(values)
        assert repr([getattr(patterns, name)(value) for value in values]) == repr(values)
        getattr(patterns, f"check_{name}")(values)


def test_duration_that_is_too_long_for_python_can_only_be_sent(api, patterns):
    short, long = known_values(api)["standard"]
    patterns.check_standard([short, long])
    echoed = patterns.standard(short)
    assert (echoed, echoed.time.nanosecond) == (dataclasses.replace(short, time=timedelta(seconds=1)), 2)
    with pytest.raises(RpcError, match="no form as a timedelta"):
        patterns.standard(long)


def test_values_that_do_not_fit_are_not_sent(api, patterns):
    for name, value, text in [
        ("unsigned", api.Unsigned(256, 0, 0, 0, 0), "value: u8: expected an integer from 0 to 255"),
        ("unsigned", api.Unsigned(0, 0, 0, -1, 0), "u64: expected an integer"),
        ("unsigned", api.Unsigned(0, 0, 0, 0, 2**128), "u128: expected an integer"),
        ("unsigned", api.Unsigned(True, 0, 0, 0, 0), "expected int, got bool"),
        ("unsigned", api.Unsigned(1.0, 0, 0, 0, 0), "expected int, got float"),
        ("unsigned", {"u8": 1}, "expected Unsigned, got dict"),
        ("floats", api.Floats(1e39, 0), "too large for 32 bits"),
        ("floats", api.Floats(0, 2**53 + 1), "no exact form"),
        ("texts", api.Texts("", "ab", "::1"), "of length 1"),
        ("texts", api.Texts("\ud800", "a", "::1"), "surrogates"),
        ("blobs", api.Blobs("text", b"", [0, 0]), "expected bytes, got str"),
        ("blobs", api.Blobs(b"", b"", [0]), "of length 2"),
        ("nested_options", api.NestedOptions(number=1), "expected Some"),
        ("external", api.AdjacentEmpty(), "expected a variant"),
        ("flattened", api.Flattened(id=1, x=1, y=1, extra={"x": 2}), "the name of another field"),
        ("untagged", api.UntaggedText(1), "expected str"),
        ("open", UnknownVariant("known"), "expected a variant"),
        ("any", {1, 2}, "set has no form"),
    ]:
        with pytest.raises(RpcError, match=text) as raised:
            getattr(patterns, name)(value)
        assert (raised.value.kind, raised.value.executed) == (ErrorKind.SERIALIZATION, Executed.NO)


def test_cyclic_value_is_an_error(api, patterns):
    tree = api.Tree(value=1, children=[])
    tree.next = tree
    with pytest.raises(RpcError, match="recursion"):
        patterns.recursive(tree)


def test_rust_supplies_defaults_and_reads_unknown_variants(api, patterns):
    assert patterns.defaults(api.Defaults()) == api.Defaults(retries=3)
    assert patterns.open(UnknownVariant("newer")) == api.OpenUnknown()
    assert math.isnan(patterns.floats(api.Floats(math.nan, math.inf)).single)


def test_keywords_and_documentation_stay_text(api, patterns):
    assert patterns.import_(1, from_=2) == (1, 2, None)
    assert patterns.import_.__doc__.endswith('ends with */ and """.')
    assert api.Keywords.__doc__.endswith('with """, before a backslash: \\')


def field(name, ty, **flags):
    return {"name": name, "type": ty, **flags}


def enum(tagging, *variants):
    return {"enum": {"tagging": tagging, "variants": [{"name": name, "fields": fields} for name, fields in variants]}}


def struct(*fields):
    return {"struct": {"named": list(fields)}}


U8, F64, OPAQUE = {"primitive": "u8"}, {"primitive": "f64"}, {"opaque": {"name": "Value"}}
STRING, ITEMS = {"primitive": "string"}, field("items", {"list": U8}, omitted=True)
INHERITED = sorted({*dir(type), *dir(type(Enum)), *vars(Enum), "_abc_impl", "_is_protocol"})
UNUSUAL = {
    "Key": struct(field("id", U8)),
    "Keys": struct(
        field("structs", {"map": [{"named": "Key"}, U8]}), field("pairs", {"map": [{"tuple": [U8, U8]}, U8]})
    ),
    "Names": struct(*(field(name, U8) for name in ("ﬁle", "file", "list", "Key", "", "🦀", "codec", 'a"\n\\'))),
    "Level": enum("external", ("low", "unit"), ("_x_", "unit"), ("name", "unit"), ("LOW", "unit"), ("_", "unit")),
    "Mode": enum("external", ("Off", "unit"), ("On", {"newtype": U8})),
    "Flat": struct(
        field("mode", {"named": "Mode"}, flattened=True),
        field("key", {"optional": {"named": "Key"}}, flattened=True),
        field("rest", {"map": [{"primitive": "string"}, U8]}, flattened=True),
    ),
    "Absent": struct(
        field("value", OPAQUE, optional=True), field("level", {"optional": {"named": "Level"}}, optional=True)
    ),
    "Number": enum("untagged", ("Real", {"newtype": F64}), ("Whole", {"newtype": U8})),
    "Content": enum("untagged", ("Text", {"newtype": STRING}), ("Data", {"newtype": "binary"})),
    "Listing": struct(ITEMS),
    "Reply": enum(
        "untagged",
        ("Many", {"named": [ITEMS]}),
        ("Nested", {"named": [field("inner", {"named": "Listing"})]}),
        ("Failed", {"named": [field("error", STRING)]}),
        ("Other", {"named": [field("inner", {"named": "Key"})]}),
    ),
    "Vague": enum("untagged", ("Many", {"named": [ITEMS]}), ("Counted", {"named": [field("count", U8), ITEMS]})),
    "Limits": struct(
        field("timeout", {"optional": U8}, optional=True, omitted=True), field("size", {"optional": U8}, omitted=True)
    ),
    "Inherited": struct(*(field(name, U8) for name in INHERITED), field("last", U8)),
    "_abc_impl": enum("external", *((name, "unit") for name in INHERITED)),
    "Chain": {"struct": {"newtype": {"optional": {"named": "Chain"}}}},
    "Forest": {"struct": {"newtype": {"list": {"named": "Forest"}}}},
    "Hidden": {"struct": "opaque"},
    "Nothing": enum("external"),
    "list": {"struct": {"tuple": []}},
    "None": struct(),
}


@pytest.fixture(scope="module")
def unusual(generate, directory):
    """A module with types and names that testing/languages does not have."""

    def method(name):
        ty = {"named": name}
        arguments = [field("requests", ty), field("self", {"list": ty})]
        return {"name": name, "arguments": arguments, "requests": ty, "response": ty, "error": {"optional": ty}}

    services = [{"name": "a.U", "methods": list(map(method, UNUSUAL)), "types": UNUSUAL}]
    (directory / "unusual.lock").write_text(json.dumps([*services, {"name": "b.U", "methods": [], "types": {}}]))
    return generate("unusual", directory / "unusual.lock")


def method_of(module, name):
    return next(it for it in vars(module).values() if isinstance(it, rpcnet.Method) and it.name == f"a.U.{name}")


def test_unusual_types_have_the_form_of_serde(unusual):
    m, pack = unusual, msgpack.packb
    for name, value, message in [
        (
            "Keys",
            m.Keys([(m.Key(1), 2)], {(3, 4): 5}),
            b"\x82\xa7structs\x81\x81\xa2id\x01\x02\xa5pairs\x81\x92\x03\x04\x05",
        ),
        (
            "Names",
            m.Names(*range(8)),
            pack({it["name"]: n for n, it in enumerate(UNUSUAL["Names"]["struct"]["named"])}),
        ),
        ("Level", m.Level("low"), pack("low")),
        ("Level", m.Level("_x_"), pack("_x_")),
        ("Level", UnknownVariant("newer"), pack("newer")),
        ("Flat", m.Flat(mode=m.ModeOff(), rest={"a": 1}), pack({"Off": None, "a": 1})),
        ("Flat", m.Flat(mode=m.ModeOn(1), key=m.Key(2), rest={}), pack({"On": 1, "id": 2})),
        ("Absent", m.Absent(), pack({"level": None})),
        ("Absent", m.Absent(Some(None)), pack({"value": None, "level": None})),
        ("Limits", m.Limits(size=None), pack({"timeout": None, "size": None})),
        ("Reply", m.ReplyFailed("disk full"), pack({"error": "disk full"})),
        ("Reply", m.ReplyOther(m.Key(1)), pack({"inner": {"id": 1}})),
        ("Content", m.ContentData(b"\xff"), pack(b"\xff")),
        ("Chain", Some(None), b"\xd4\x00\xc0"),
        ("Forest", [[], [[]]], b"\x92\x90\x91\x90"),
        (
            "Hidden",
            Pairs([(1, -(2**64)), (True, Some(None))]),
            b"\x82\x01\xd8\x02" + b"\xff" * 8 + bytes(8) + b"\xc3\xd4\x00\xc0",
        ),
    ]:
        method = method_of(m, name)
        assert method.encode(method.response, value) == message
        assert method.decode(method.response, message) == value


def test_values_that_the_receiver_would_misread_are_errors(unusual):
    for name, value, text in [
        ("Number", unusual.NumberWhole(1), "would read"),
        ("Content", unusual.ContentData(b"text"), "would read"),
        ("Chain", Some(Some(None)), "no form"),
        ("Flat", unusual.Flat(mode=unusual.ModeOff(), rest={"id": 1}), "the name of another field"),
    ]:
        method = method_of(unusual, name)
        with pytest.raises(RpcError, match=text):
            method.encode(method.response, value)


def test_variant_that_lacks_a_required_field_is_chosen_only_if_no_other_fits(unusual):
    method = method_of(unusual, "Vague")
    assert method.decode(method.response, msgpack.packb({})) == unusual.VagueMany(None)
    with pytest.raises(RpcError, match="several variants"):
        method.decode(method.response, msgpack.packb({"count": 1}))


def test_option_that_rust_left_out_is_sent_back_without_a_value(unusual):
    method = method_of(unusual, "Limits")
    limits = method.decode(method.response, msgpack.packb({}))
    assert method.response(limits, True) == {"size": None}
    assert method.response(dataclasses.replace(limits), True) == {"timeout": None, "size": None}
    limits.timeout = 5
    assert method.response(limits, True) == {"timeout": 5, "size": None}


def test_names_that_classes_inherit_can_be_fields_and_variants(unusual):
    method, values = method_of(unusual, "Inherited"), dict.fromkeys([*INHERITED, "last"], 1)
    assert method.response(method.response(values, False), True) == values
    method = method_of(unusual, "_abc_impl")
    assert [method.response(method.response(name, False), True) for name in INHERITED] == INHERITED


def test_malformed_messages_are_errors(unusual):
    method = method_of(unusual, "Key")
    for message in [
        b"",
        b"\xc1",
        b"\x80",
        b"\x81\xa2id\x01\x00",
        b"\x82\xa2id\x01\xa2id\x02",
        b"\xdd\xff\xff\xff\xff",
        b"\x91" * 5000,
    ]:
        with pytest.raises(RpcError, match="cannot decode"):
            method.decode(method.response, message)
