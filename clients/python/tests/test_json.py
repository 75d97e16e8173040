"""Generated types convert to and from the JSON that a real gateway writes and reads."""

import json
import math
import urllib.error
import urllib.request

import numpy
import pytest
from conftest import parse_targets, started

import rpcnet
from rpcnet import arguments_from_json, arguments_to_json, from_json, to_json

RESPELLED = {"Chrono", "Hidden", "Jiff", "TimeCrate", "Sets"}


def post(targets, method, body):
    """Returns the body of the gateway's response, also for an error."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    headers = {"content-type": "application/json"}
    try:
        with opener.open(urllib.request.Request(f"{targets['http']}/{method}", body.encode(), headers)) as response:
            return response.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.read().decode()


def parsed(text):
    """Tells floats from integers, and ignores the spelling of exponents."""
    return json.loads(text, parse_float=lambda digits: ("float", float(digits)))


@pytest.fixture(scope="module")
def server(directory):
    with started("languages", "values", TMPDIR=str(directory)) as (_, line):
        yield parse_targets(line)


def test_random_values_convert_as_in_the_gateway(generate, server):
    address = server["tcp"].removeprefix("tcp://")
    m = generate("json_values", address, "--service", "Values", "--ca", server["ca"])
    with rpcnet.BlockingClient(server["unix"]) as client:
        values = m.ValuesBlockingClient(client)
        kinds, converted = values.kinds(), set()
        for seed in range(10 * kinds):
            written = post(server, "Values.sample", arguments_to_json(values.sample, seed))
            if "JSON cannot represent" in written:
                with pytest.raises(ValueError, match="JSON cannot represent"):
                    to_json(values.sample(seed))
                continue
            try:
                value = from_json(written, m.Sample)
            except ValueError as error:
                assert "no form as a timedelta" in str(error)
                continue
            values.verify(seed, value)
            assert post(server, "Values.verify", arguments_to_json(values.verify, seed, value=value)) == "null"
            text = to_json(values.sample(seed))
            values.verify(seed, from_json(text, values.sample))
            # Times and sets have other spellings, such as `+00:00` for `Z`.
            assert value.variant in RESPELLED or parsed(text) == parsed(written), value.variant
            converted.add(seed % kinds)
        # Nearly all `NestedOptions` contain `Some(None)`, and random durations are too long for a `timedelta`.
        assert len(converted) >= kinds - 2


def test_known_values_convert_as_in_the_gateway(api, targets):
    names = [name.removeprefix("samples_") for name in vars(api.PatternsClient) if name.startswith("samples_")]
    assert len(names) > 20
    with rpcnet.BlockingClient(targets["unix"]) as client:
        patterns = api.PatternsBlockingClient(client)
        # `standard` has a duration that is too long for a `timedelta`.
        for name in set(names) - {"nested_options", "größe", "standard"}:
            samples, check = getattr(patterns, f"samples_{name}"), getattr(api.PatternsClient, f"check_{name}")
            values = from_json(post(targets, f"Patterns.samples_{name}", "{}"), samples)
            assert values == samples()
            body = arguments_to_json(check, values)
            assert post(targets, f"Patterns.check_{name}", body) == "null"
            assert arguments_from_json(body, check) == {"values": values}


def test_tensors_convert_as_in_the_gateway(generate, directory):
    with started("languages", "arrays", TMPDIR=str(directory)) as (_, line):
        server = parse_targets(line)
        m = generate("json_arrays", server["tcp"].removeprefix("tcp://"), "--service", "Arrays", "--ca", server["ca"])
        floats, integers = numpy.array([[0.1], [-0.0]], numpy.float32), numpy.array([-7], numpy.int32)
        assert to_json(floats, m.ArraysClient.tensor) == '{"shape":[2,1],"values":[0.1,-0.0]}'
        for value in [
            m.BufferedField([floats, floats[:0]], numpy.array(255, numpy.uint8)),
            m.BufferedDirect(integers.astype(numpy.int16)),
            m.BufferedFlat(tensor=floats.astype(numpy.float64), extra={"unit": "m"}),
            m.BufferedEither(m.SignalFloats(floats)),
        ]:
            written = post(server, "Arrays.buffered", arguments_to_json(m.ArraysClient.buffered, value))
            assert parsed(written) == parsed(to_json(value))
            assert from_json(written, m.Buffered) == value
        with pytest.raises(ValueError, match="infinity or NaN"):
            to_json(floats * math.nan, m.ArraysClient.tensor)
        with pytest.raises(ValueError, match="would read this `Integers` as"):
            to_json(m.SignalIntegers(integers))


def test_containers_of_generated_types_need_no_method(api):
    point, text = api.Point(1, -2), '{"x":1,"y":-2}'
    assert (to_json(point), from_json(text, api.Point)) == (text, point)
    for value, of, expected in [
        ([], list[api.Point], "[]"),
        ([None, point], list[api.Point | None], f"[null,{text}]"),
        ({1 << 63: [], -1: [point]}, dict[int, list[api.Point]], f'{{"{1 << 63}":[],"-1":[{text}]}}'),
        ((api.Color.RED, b"\xff"), tuple[api.Color, bytes], '["Red",[255]]'),
        ([api.ExternalEmpty(), api.ExternalId(7)], list[api.External], '["Empty",{"Id":7}]'),
    ]:
        assert (to_json(value), to_json(value, of), from_json(expected, of)) == (expected, expected, value)


def test_values_that_json_cannot_hold_are_refused(api):
    for value, of, message in [
        ([api.Floats(0.0, math.nan)], None, r"`\[0\].double`: JSON cannot represent infinity or NaN"),
        (api.NestedOptions(rpcnet.Some(None), None), None, "`number`: JSON cannot represent `Some"),
        ({(1, 2): 3}, None, "a key that is not a text"),
        ({1: 2, "1": 3}, object, "the same text"),
        ({1: 2}, object, "the type of a map's keys"),
        (api.Point("1", 2), None, "`x`: expected int"),
    ]:
        with pytest.raises(ValueError, match=f"cannot write JSON: .*{message}"):
            to_json(value, of)


def test_wrong_texts_are_refused(api):
    for text, of, message in [
        ('{"x":1}', api.Point, "`y`: missing"),
        ('{"x":"1","y":2}', api.Point, "`x`: expected int"),
        ('{"x":1,"x":1,"y":2}', api.Point, "expected a map with unique keys"),
        ('{"small":{"01":""},"large":{}}', api.IntegerKeys, "expected int"),
        ('"Empty"', api.ExternalId, "expected ExternalId, got ExternalEmpty"),
        ("NaN", float, "infinity or NaN"),
        ("1e999", float, "infinity or NaN"),
        ("[" * 100_000, object, "nested too deeply"),
        ("{", api.Point, "line 1 column 2"),
    ]:
        with pytest.raises(ValueError, match=f"cannot read JSON: .*{message}"):
            from_json(text, of)
    with pytest.raises(TypeError, match="pass a generated class"):
        from_json("{}", api.Point | api.Floats)
