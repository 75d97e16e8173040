"""Lets pydantic, which does not call the constructor of a dataclass, keep unset fields apart from `None`."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

_MISSING = object()


def _missing() -> object:
    return _MISSING


def schema_with_unset(attributes: Sequence[str], source: Any, handler: Any) -> Any:
    """Returns pydantic's schema of a dataclass, changed so that a missing entry stands for an unset field."""
    schema = handler(source)
    # Within a recursive class, the definition is incomplete. The outer call changes it.
    with suppress(LookupError):
        _change(attributes, handler.resolve_ref_schema(schema))
    return schema


def _change(attributes: Sequence[str], schema: dict[str, Any]) -> None:
    owner = schema
    while owner["schema"]["type"] != "dataclass-args":
        owner = owner["schema"]
    arguments = owner["schema"]
    fields = [field for field in arguments["fields"] if field["name"] in attributes]
    if any(field["schema"].get("default_factory") is _missing for field in fields):
        return
    for field in fields:
        if field["schema"].get("default", _MISSING) is None:
            del field["schema"]["default"]
            field["schema"].update(default_factory=_missing, validate_default=False)
    # To validate an instance again, pydantic copies its attributes, and so takes each unset field for a given `None`.
    owner["revalidate_instances"] = "never"

    def note_unset(validated: tuple[dict[str, Any], Any]) -> tuple[dict[str, Any], Any]:
        values, rest = validated
        absent = [name for name in attributes if values[name] is _MISSING]
        return {**values, **dict.fromkeys(absent), "__absent__": absent}, rest

    def without_unset(value: Any, serialize: Callable[[Any], Any]) -> Any:
        entries = serialize(value)
        for field in fields:
            if field["name"] in getattr(value, "__absent__", ()) and getattr(value, field["name"]) is None:
                entries.pop(field["name"] if field["name"] in entries else field.get("serialization_alias"), None)
        return entries

    function = {"type": "no-info", "function": note_unset}
    owner["schema"] = {"type": "function-after", "function": function, "schema": arguments}
    schema.setdefault("serialization", {"type": "function-wrap", "function": without_unset})
