"""The field and the reason of a value that a client, a worker or Rust refuses."""

import pickle
from dataclasses import dataclass

import pytest
from conftest import failure_of
from test_peers import data, request, serve_script

import rpcnet
from rpcnet import ErrorKind, Executed, InvalidArgument, Method, RpcError, codec
from rpcnet import _frames as wire
from rpcnet._errors import Status, from_status
from rpcnet.codec import STR, U8, Field, Fields, Tagged, Variant, list_of, map_of, native, record

NO_AT = "must contain an `@`: like a@b"
RANGE = "expected an integer from 0 to 255"
SERVER_STREAM = 5


@dataclass
class Line:
    from_: str
    age: int

    def __post_init__(self):
        if "@" not in self.from_:
            raise ValueError(NO_AT)


@dataclass
class Outer:
    group: Line


LINE = record(Line, Field("from_", "from", STR), Field("age", "age", U8))
GUEST = Variant("Guest", Line, LINE)
FLAT = record(Outer, Field("group", "group", LINE, flattened=True, absent_as_none=True))
GOOD, BAD = {"from": "a@b", "age": 1}, {"from": "a", "age": 1}
OLD = Line("a@b", 300)


def method_of(form):
    return Method("Forms.send", 1, Fields(Field("form", "form", form)), STR, STR)


@pytest.mark.parametrize(
    ("form", "value", "description"),
    [
        (LINE, BAD, f"invalid argument `form`: {NO_AT}"),
        (FLAT, BAD, f"invalid argument `form`: {NO_AT}"),
        (list_of(LINE), [GOOD] * 50 + [BAD], f"invalid argument `form[50]`: {NO_AT}"),
        (map_of(STR, LINE), {"a`b": BAD}, f"invalid argument `form.a'b`: {NO_AT}"),
        (Tagged(GUEST), {"Guest": GOOD | {"age": 300}}, f"invalid argument `form.Guest.age`: {RANGE}"),
        (native(codec.UUID, STR, True), "x", "invalid argument `form`: the value has no form as a UUID in Python"),
        (native(codec.DATE, STR, True), "2020-02-30", "invalid argument `form`: the value has no form as a date"),
        (LINE, {"age": 1}, "cannot decode for Forms.send: form: from_: missing"),
        (U8, "1", "cannot decode for Forms.send: form: expected int"),
    ],
)
async def test_worker_tells_invalid_values_from_other_shapes(api, tmp_path, form, value, description):
    method = method_of(form)
    received = []

    async def script(reader, writer, _):
        writer.write(data(SERVER_STREAM, wire.LANE + request(method, 0, form=value)))
        await reader.readuntil(bytes(4) + bytes([Status.MALFORMED, 0]))
        received.append(await reader.read(len(description)))

    await serve_script(api, tmp_path, script, [(method, received.append)])
    assert received == [description.encode()]


@pytest.mark.parametrize(
    ("form", "value", "field", "reason"),
    [
        (LINE, Line(["@"], 1), "form.from", "expected str, got list"),
        (list_of(LINE), [Line("@", 1), OLD], "form[1].age", RANGE),
        (map_of(STR, LINE), {"secret": OLD}, "form.secret.age", RANGE),
        (FLAT, Outer(OLD), "form.age", RANGE),
        (Tagged(GUEST, tag="kind"), OLD, "form.age", RANGE),
        (Tagged(GUEST, tag="kind", content="data"), OLD, "form.data.age", RANGE),
        (codec.Untagged(GUEST), OLD, "form.age", RANGE),
    ],
)
def test_value_that_the_client_refuses_has_its_field(form, value, field, reason):
    method = method_of(form)
    with pytest.raises(RpcError) as raised:
        method.encode(method.arguments, [value])
    assert raised.value.invalid_argument == InvalidArgument(field, reason)
    assert "secret" not in str(raised.value)


def test_only_the_exact_description_is_an_invalid_argument():
    text = f"invalid argument `a[1].b`: {NO_AT}".encode()
    error = from_status(Status.MALFORMED, text)
    for copy in (error, error.with_executed(Executed.MAYBE), pickle.loads(pickle.dumps(error))):
        assert copy.invalid_argument == InvalidArgument("a[1].b", NO_AT)
    assert from_status(Status.INTERNAL, text).invalid_argument is None
    assert from_status(Status.MALFORMED, b"an " + text).invalid_argument is None


async def test_value_that_rust_refuses_has_its_field(api, targets, config):
    async with rpcnet.Client(targets["tcp"], config) as client:
        call = api.PatternsClient(client).texts(api.Texts("", "a", "x"))
        error = await failure_of(call, ErrorKind.SERIALIZATION, Executed.NO)
    assert error.invalid_argument == InvalidArgument("value.address", "invalid IP address syntax")
    assert str(error) == "invalid argument `value.address`: invalid IP address syntax"
