"""pydantic keeps an unset field of a generated class apart from `None`, in both directions."""

import dataclasses
import json

import pydantic
import pytest
from pydantic.alias_generators import to_camel

import rpcnet
from rpcnet import codec


@codec.tracks_unset("email_address")
@dataclasses.dataclass
class Update:
    name: str | None = None
    email_address: str | None = None
    children: list["Update"] = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class Other:
    count: int


class Request(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(alias_generator=to_camel)

    first: Update
    rest: list[Other | Update]


CASES = [({}, False), ({"email_address": None}, True), ({"email_address": "a@b"}, True)]
pytestmark = pytest.mark.filterwarnings("error")


@pytest.mark.parametrize(("entries", "is_set"), CASES)
def test_only_a_missing_entry_is_unset(entries: dict[str, object], is_set: bool) -> None:
    adapter = pydantic.TypeAdapter(Update)
    nested = {**entries, "children": [entries]}
    read = adapter.validate_json(json.dumps(nested), strict=True)
    for update in (
        read,
        adapter.validate_python(nested),
        adapter.validate_python(Update(**entries, children=[Update(**entries)])),
        adapter.validate_json(adapter.dump_json(read)),
        adapter.validate_python(adapter.dump_python(read)),
        dataclasses.replace(read, name="Eve"),
    ):
        for part in (update, *update.children):
            assert (rpcnet.is_set(part, "email_address"), part.email_address) == (is_set, entries.get("email_address"))


@pytest.mark.parametrize(("entries", "is_set"), CASES)
def test_models_with_aliases_and_unions_keep_the_difference(entries: dict[str, object], is_set: bool) -> None:
    entries = {to_camel(name): value for name, value in entries.items()}
    read = Request.model_validate({"first": entries, "rest": [entries, {"count": 1}]})
    for request in (read, Request.model_validate_json(read.model_dump_json(by_alias=True))):
        assert [rpcnet.is_set(update, "email_address") for update in (request.first, request.rest[0])] == [is_set] * 2
        assert request.rest[1] == Other(1)


@pytest.mark.parametrize(("entries", "is_set"), CASES)
@pytest.mark.parametrize("config", [{"revalidate_instances": "always"}, {"validate_default": True}])
def test_stricter_validation_keeps_the_difference(config, entries, is_set):
    class Strict(pydantic.BaseModel, **config):
        update: Update

    for update in (entries, Update(**entries)):
        assert rpcnet.is_set(Strict(update=update).update, "email_address") == is_set


@pytest.mark.parametrize("mode", ["validation", "serialization"])
def test_json_schema_has_the_optional_field(mode: str) -> None:
    schema = Request.model_json_schema(mode=mode)["$defs"]["Update"]
    assert schema["properties"]["emailAddress"]["anyOf"] == [{"type": "string"}, {"type": "null"}]
    assert "required" not in schema
