"""Random values and native types arrive as they were meant, or the call fails with a clear error."""

import copy
import dataclasses
import ipaddress
import json
import pickle
import subprocess
import urllib.error
import urllib.request
import uuid
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from urllib.parse import urlsplit

import pydantic
import pytest
from conftest import BINARIES, parse_targets, started

import rpcnet
from rpcnet import ErrorKind, Executed, RpcError

ID = uuid.UUID(int=1)
NOON = datetime(2001, 2, 3, 12, tzinfo=UTC)


@pytest.fixture(scope="module")
def server(directory):
    with started("languages", "values", TMPDIR=str(directory)) as (_, line):
        yield parse_targets(line)


@pytest.fixture(scope="module")
def m(generate, server):
    address = server["tcp"].removeprefix("tcp://")
    return generate("values", address, "--service", "Values", "--ca", server["ca"])


@pytest.fixture(scope="module")
def client(server):
    with rpcnet.BlockingClient(server["unix"]) as client:
        yield client


@pytest.fixture
def values(m, client):
    return m.ValuesBlockingClient(client)


class Refused(Exception):
    """A clear error about a value that has no form in this language."""


def check_seeds(kinds, rounds, trip, may_be_refused):
    """Runs `trip` for each seed. It may refuse only values of the kinds with these names."""
    refused = {}
    for seed in range(kinds * rounds):
        try:
            trip(seed)
        except Refused as error:
            refused.setdefault(seed % kinds, []).append(str(error))
    for errors in refused.values():
        assert all(any(text in error for text in may_be_refused) for error in errors), errors


def test_random_values_keep_their_value(values):
    def trip(seed):
        try:
            value = values.sample(seed)
        except RpcError as error:
            assert error.kind is ErrorKind.SERIALIZATION, error
            raise Refused(error) from None
        values.verify(seed, value)
        values.verify(seed, pickle.loads(pickle.dumps(copy.deepcopy(value))))

    check_seeds(values.kinds(), 30, trip, ["time: the value has no form as a timedelta"])


JSON_LIMITS = ["JSON cannot represent"]


def test_random_values_pass_the_gateway(values, server):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def post(method, body):
        request = urllib.request.Request(
            f"{server['http']}/Values.{method}", body.encode(), {"content-type": "application/json"}
        )
        with opener.open(request) as response:
            return response.read().decode()

    def trip(seed):
        try:
            value = post("sample", json.dumps({"seed": seed}))
        except urllib.error.HTTPError as error:
            with error:
                raise Refused(error.read().decode()) from None
        post("verify", f'{{"seed": {seed}, "value": {value}}}')

    check_seeds(values.kinds(), 10, trip, JSON_LIMITS)


def test_random_values_pass_the_command(values, server):
    def call(method, arguments):
        command = [BINARIES / "rpcnet", "call", server["unix"], f"Values.{method}", arguments, "--format", "json"]
        return subprocess.run(command, capture_output=True, encoding="utf-8", check=False)

    def trip(seed):
        sample = call("sample", json.dumps({"seed": seed}))
        if sample.returncode:
            raise Refused(sample.stderr)
        verified = call("verify", f'{{"seed": {seed}, "value": {sample.stdout}}}')
        assert (verified.returncode, verified.stderr) == (0, ""), sample.stdout

    check_seeds(values.kinds(), 3, trip, JSON_LIMITS)


def record(m, **changes):
    fields = {"uuid": ID, "url": urlsplit("https://a/b?c"), "decimal": Decimal("1.50"), "priority": 10}
    return m.SampleRecord(m.Record(**{**fields, "address": ipaddress.ip_address("::1"), **changes}))


def chrono(m, **changes):
    fields = {"utc": NOON, "offset": NOON.astimezone(timezone(timedelta(hours=2))), "naive": NOON.replace(tzinfo=None)}
    return m.SampleChrono(m.Chrono(**{**fields, "date": date(2001, 2, 3), "time": time(4, 5, 6, 7), **changes}))


def test_native_values_can_be_sent(m, values):
    shown = values.show(record(m))
    assert "uuid: 00000000-0000-0000-0000-000000000001" in shown and "decimal: 1.50, address: ::1" in shown
    assert "decimal: 1000," in values.show(record(m, decimal=Decimal("1E+3"), uuid=str(ID)))
    assert "decimal: 1.5," in values.show(record(m, decimal=1.5))
    assert values.show(chrono(m)) == (
        "Chrono(Chrono { utc: 2001-02-03T12:00:00Z, offset: 2001-02-03T14:00:00+02:00, naive: 2001-02-03T12:00:00, "
        "date: 2001-02-03, time: 04:05:06.000007 })"
    )
    job = values.show(m.SampleJob(m.Job(timedelta(seconds=1.5), datetime(1970, 1, 1, 0, 1, tzinfo=UTC))))
    # Windows counts intervals of 100 ns from 1601.
    assert "timeout: 1.5s" in job and ("tv_sec: 60" in job or "intervals: 116444736600000000" in job)
    sets = values.show(m.SampleSets(m.Sets({"a"}, frozenset([2]), {ID}, {NOON: 1})))
    assert 'texts: {"a"}, bytes: {2}, ids: {00000000-0000-0000-0000-000000000001}' in sets


def test_values_that_would_change_are_refused(m, values):
    for value, text in [
        (chrono(m, utc=NOON.replace(tzinfo=None)), "utc: expected a datetime with a time zone"),
        (chrono(m, naive=NOON), "naive: expected a value without a time zone"),
        (chrono(m, date=NOON), "date: expected a date"),
        (record(m, decimal=Decimal(1) / 300), "decimal: the number has more digits"),
        (record(m, decimal=Decimal("NaN")), "decimal: expected a finite"),
        (m.SampleJob(m.Job(timedelta(seconds=-1), NOON)), "timeout: expected a duration that is not negative"),
        (m.SampleStandard(m.Standard(timedelta(0), m.Result_u32_StringOk(1), b"\x00\x01")), "got bytes"),
        (m.SampleGeneric(m.Page_Page_Color([m.Page_Color({m.Color.RED})])), "items: 0: items: expected list, got set"),
    ]:
        with pytest.raises(RpcError, match=text) as raised:
            values.show(value)
        assert (raised.value.kind, raised.value.executed) == (ErrorKind.SERIALIZATION, Executed.NO)


def test_received_values_have_native_types(values):
    def fields(variant):
        samples = (values.sample(seed) for seed in reversed(range(values.kinds())))
        value = next(sample.value for sample in samples if sample.variant == variant)
        return [getattr(value, field.name) for field in dataclasses.fields(value)]

    for variant, native in [
        ("Record", [uuid.UUID, str, Decimal, object, int]),
        ("Jiff", [datetime, datetime, date, time, timedelta]),
        ("TimeCrate", [datetime, str, date, time]),
        ("Job", [timedelta, datetime]),
        ("Sets", [set, set, set, dict]),
    ]:
        assert all(map(isinstance, fields(variant), native)), variant


def test_field_that_was_not_set_is_left_alone(m, values):
    def email(update):
        return values.show(m.SampleUpdate(update)).split("email: ")[1].split(", age")[0]

    update = m.Update(name="Ada")
    assert email(update) == email(dataclasses.replace(update, name="Eve")) == email(copy.copy(update)) == "None"
    assert email(pydantic.TypeAdapter(m.Update).validate_json('{"name": "Ada"}')) == "None"
    assert email(m.Update(email=None)) == email(dataclasses.replace(m.Update(None, None))) == "Some(None)"
    assert email(dataclasses.replace(update, email=None)) == "Some(None)"
    assert not rpcnet.is_set(update, "email")
    update.email = None
    assert rpcnet.is_set(update, "email") and email(update) == "Some(None)"


def test_pydantic_keeps_variants_with_the_same_fields_apart(m):
    adapter = pydantic.TypeAdapter(m.Untagged)
    for value in (m.UntaggedWhole(2), m.UntaggedReal(2.0), m.UntaggedNothing(), m.UntaggedNamed("a")):
        assert adapter.validate_json(adapter.dump_json(value)) == value
    adapter = pydantic.TypeAdapter(m.Result_u32_String)
    assert adapter.validate_python({"value": "1", "variant": "Ok"}) == m.Result_u32_StringOk(1)


def test_members_for_symbols_have_stable_names(m):
    assert list(m.Operator.__members__) == ["LT", "GT"]


async def test_method_that_a_handler_only_inherits_fails(m):
    class Incomplete(m.ValuesHandler):
        pass

    with pytest.raises(NotImplementedError, match="Values.verify"):
        await Incomplete().verify(1, None)
