"""Calls the gateway with the unchanged output of openapi-python-client."""

import importlib
import os
import pkgutil
import typing
import unittest

from gateway_client import Client, models
from gateway_client.api import patterns
from gateway_client.api.behaviour import behaviour_echo, behaviour_items_all, behaviour_items_events, behaviour_missing

CLIENT = Client(os.environ["GATEWAY"], raise_on_unexpected_status=True)

# The generator adds underscores to names that are not ASCII.
METHODS = {
    module.name.removeprefix("patterns").replace("_", ""): importlib.import_module(f"{patterns.__name__}.{module.name}")
    for module in pkgutil.iter_modules(patterns.__path__)
}


def call(method, **arguments):
    """Returns the status and the parsed response."""
    body = typing.get_type_hints(method.sync_detailed)["body"]
    body = next(iter(typing.get_args(body)), body)
    response = method.sync_detailed(client=CLIENT, body=body(**arguments))
    return response.status_code, response.parsed


class Patterns(unittest.TestCase):
    def test_samples_arrive_unchanged_in_both_directions(self):
        names = {name.removeprefix("samples") for name in METHODS if name.startswith("samples")}
        self.assertGreaterEqual(len(names), 20)
        self.assertEqual(len(METHODS), 3 * len(names) + 1, "only `import` is no method of a pattern")
        for name in sorted(names - {"nestedoptions", "oneway"}):
            with self.subTest(name):
                status, samples = call(METHODS["samples" + name])
                self.assertEqual(status, 200, samples)
                self.assertEqual(call(METHODS["check" + name], values=samples), (200, None))
                for sample in samples:
                    self.assertEqual(call(METHODS[name], value=sample), (200, sample))

    def test_values_that_json_cannot_represent_are_errors(self):
        value = models.PatternsNestedOptions(number=1, unit=None)
        self.assertEqual(call(METHODS["nestedoptions"], value=value), (200, value))
        self.assertEqual(call(METHODS["checknestedoptions"], values=[value])[1].kind, "APPLICATION")
        status, error = call(METHODS["samplesnestedoptions"])
        self.assertEqual((status, error.kind), (500, "INTERNAL"))

    def test_types_can_differ_between_requests_and_responses(self):
        sent = models.PatternsOneWayInput.from_dict({"user_name": "Ada"})
        received = models.PatternsOneWay.from_dict({"userName": "Ada"})
        self.assertEqual(call(METHODS["oneway"], value=sent), (200, received))
        self.assertEqual(call(METHODS["samplesoneway"]), (200, [received]))
        self.assertEqual(call(METHODS["checkoneway"], values=[sent]), (200, None))

    def test_arguments_can_be_keywords(self):
        self.assertEqual(call(METHODS["import"], class_=1, from_=2), (200, [1, 2, None]))

    def test_variants_have_their_own_classes(self):
        moved = call(METHODS["samplesexternal"])[1][3]
        self.assertEqual(moved.moved.to, models.PatternsPoint(x=1, y=-2))
        self.assertIsInstance(call(METHODS["samplesinternal"])[1][2], models.PatternsInternalStored)


class Behaviour(unittest.TestCase):
    def test_bytes_are_numbers(self):
        self.assertEqual(call(behaviour_echo, data=[0, 255]), (200, [0, 255]))
        self.assertEqual(call(behaviour_echo, data="AP8="), (200, [0, 255]))
        self.assertEqual(call(behaviour_echo, data="no base64")[0], 400)

    def test_errors_have_typed_details(self):
        status, error = call(behaviour_missing, id=7)
        self.assertEqual((status, error.class_, error.details.missing.id), (404, "NOT_FOUND", 7))

    def test_a_failed_stream_is_an_error(self):
        self.assertEqual(call(behaviour_items_all, count=2, fails=False), (200, [0, 1]))
        status, error = call(behaviour_items_all, count=2, fails=True)
        self.assertEqual((status, error.kind), (404, "APPLICATION"))
        # The generator cannot read events.
        with self.assertRaises(TypeError):
            call(behaviour_items_events, count=2, fails=True)


if __name__ == "__main__":
    unittest.main()
