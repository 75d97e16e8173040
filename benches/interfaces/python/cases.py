"""The value and the conversions of each unary method, in Python."""

from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

import conversions as convert
import echo_api
import echo_pb2
import extra_api
import extra_pb2
import numpy
from google.protobuf import json_format, struct_pb2
from inputs import IMAGE, IMAGE_SHAPE, INPUTS, service_of


def same(value: Any) -> Any:
    return value


class Conversion(NamedTuple):
    """Builds a system's value from Python's own, and reads all of it again."""

    build: Callable[[Any], Any] = same
    read: Callable[[Any], Any] = same

    def each(self) -> "Conversion":
        build, read = self
        return Conversion(lambda items: [build(item) for item in items], lambda items: [read(item) for item in items])


class Case(NamedTuple):
    value: Any
    msgspec_type: Any  # `None` if msgspec cannot decode the value.
    ours: Conversion = Conversion()
    theirs: Conversion = Conversion()


def message_class(name: str) -> Any:
    """Returns the class of a method's gRPC request."""
    module = echo_pb2 if service_of(name) == "Echo" else extra_pb2
    return getattr(module, "Count" if name == "ticks" else f"{name.title()}Value")


OUR_RECORD = Conversion(convert.record_to_ours, convert.record_from_ours)
THEIR_RECORD = Conversion(convert.record_to_theirs, convert.record_from_theirs)
OUR_ACTION = Conversion(convert.action_to_ours, convert.action_from_ours)
THEIR_ACTION = Conversion(convert.action_to_theirs, convert.action_from_theirs)
THEIR_LIST, THEIR_MAP = Conversion(read=list), Conversion(read=dict)
TENSOR = numpy.array(IMAGE, numpy.float32).reshape(IMAGE_SHAPE)

CASES = {
    "small": Case(convert.record_from_json(INPUTS["small"]), echo_api.Record, OUR_RECORD, THEIR_RECORD),
    "records": Case(
        [*map(convert.record_from_json, INPUTS["records"])],
        list[echo_api.Record],
        OUR_RECORD.each(),
        THEIR_RECORD.each(),
    ),
    "prices": Case(INPUTS["prices"], dict[str, float], theirs=THEIR_MAP),
    "document": Case(
        INPUTS["document"],
        object,
        theirs=Conversion(lambda value: json_format.ParseDict(value, struct_pb2.Value()), json_format.MessageToDict),
    ),
    "text": Case(INPUTS["text"], object),
    "file": Case(
        (INPUTS["file"]["name"], bytes(INPUTS["file"]["data"])),
        echo_api.File,
        Conversion(lambda row: echo_api.File(name=row[0], data=row[1]), lambda it: (it.name, it.data)),
        Conversion(lambda row: echo_pb2.File(name=row[0], data=row[1]), lambda it: (it.name, it.data)),
    ),
    "floats": Case(INPUTS["floats"], list[float], theirs=THEIR_LIST),
    "event": Case(convert.action_from_json(INPUTS["event"]), None, OUR_ACTION, THEIR_ACTION),
    "labels": Case(INPUTS["labels"], list[str], theirs=THEIR_LIST),
    "settings": Case(
        convert.struct_from_json(INPUTS["settings"]),
        extra_api.Preferences,
        Conversion(partial(convert.preferences_to, extra_api), convert.preferences_from_ours),
        Conversion(partial(convert.preferences_to, extra_pb2), convert.preferences_from_theirs),
    ),
    "session": Case(
        convert.struct_from_json(INPUTS["session"] | {"key": bytes(INPUTS["session"]["key"])}),
        extra_api.Login,
        Conversion(partial(convert.login_to, extra_api), convert.login_from),
        Conversion(partial(convert.login_to, extra_pb2), convert.login_from),
    ),
    "events": Case([*map(convert.action_from_json, INPUTS["events"])], None, OUR_ACTION.each(), THEIR_ACTION.each()),
    "counters": Case({int(key): count for key, count in INPUTS["counters"].items()}, dict[int, int], theirs=THEIR_MAP),
    "digests": Case([*map(bytes, INPUTS["digests"])], list[bytes], theirs=THEIR_LIST),
    "ids": Case(INPUTS["ids"], list[int], theirs=THEIR_LIST),
    "tensor": Case(TENSOR, None, theirs=Conversion(convert.tensor_to_theirs, convert.tensor_from_theirs)),
    "blob": Case(TENSOR.tobytes(), bytes),
}
