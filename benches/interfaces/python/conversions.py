"""Converts Python's own values to the messages of each system, and reads all fields of the messages again.

A program holds its structs as tuples. The functions `*_from_json` create them from the inputs.
"""

from datetime import UTC, datetime
from typing import Any
from uuid import UUID

import echo_api
import echo_pb2
import extra_api
import extra_pb2
import numpy
from numpy.typing import NDArray

Row = tuple[Any, ...]
PLANS = ["Free", "Team", "Enterprise"]
OUR_PLANS = [echo_api.Plan.FREE, echo_api.Plan.TEAM, echo_api.Plan.ENTERPRISE]


def record_from_json(value: dict[str, Any]) -> Row:
    id, name, email, plan, created, address, tags, logins = value.values()
    return UUID(id), name, email, PLANS.index(plan), datetime.fromisoformat(created), *address.values(), tags, logins


def record_to_ours(row: Row) -> echo_api.Record:
    id, name, email, plan, created, street, city, zip, tags, logins = row
    address = echo_api.Address(street=street, city=city, zip=zip)
    return echo_api.Record(
        id=id, name=name, email=email, plan=OUR_PLANS[plan], created=created, address=address, tags=tags, logins=logins
    )


def record_from_ours(it: echo_api.Record) -> Row:
    at, plan = it.address, OUR_PLANS.index(it.plan)
    return it.id, it.name, it.email, plan, it.created, at.street, at.city, at.zip, it.tags, it.logins


def record_to_theirs(row: Row) -> echo_pb2.Record:
    id, name, email, plan, created, street, city, zip, tags, logins = row
    address = echo_pb2.Address(street=street, city=city, zip=zip)
    return echo_pb2.Record(
        id=str(id), name=name, email=email, plan=plan + 1, created=created, address=address, tags=tags, logins=logins
    )


def record_from_theirs(it: echo_pb2.Record) -> Row:
    at, created, email, tags = it.address, it.created.ToDatetime(UTC), it.email or None, list(it.tags)
    return UUID(it.id), it.name, email, it.plan - 1, created, at.street, at.city, at.zip or None, tags, it.logins


def action_from_json(value: dict[str, Any]) -> Row:
    [(kind, data)] = value.items()
    return ("drag", data["x"], data["y"]) if kind == "Drag" else (kind.lower(), data)


def action_to_ours(row: Row) -> extra_api.Action:
    if row[0] == "drag":
        return extra_api.ActionDrag(x=row[1], y=row[2])
    return extra_api.ActionSearch(value=row[1]) if row[0] == "search" else extra_api.ActionScroll(value=row[1])


def action_from_ours(it: extra_api.Action) -> Row:
    if isinstance(it, extra_api.ActionDrag):
        return "drag", it.x, it.y
    return "search" if isinstance(it, extra_api.ActionSearch) else "scroll", it.value


def action_to_theirs(row: Row) -> extra_pb2.Action:
    if row[0] == "drag":
        return extra_pb2.Action(drag=extra_pb2.Action.Drag(x=row[1], y=row[2]))
    return extra_pb2.Action(search=row[1]) if row[0] == "search" else extra_pb2.Action(scroll=row[1])


def action_from_theirs(it: extra_pb2.Action) -> Row:
    kind = it.WhichOneof("kind")
    if kind == "drag":
        drag = it.drag
        return kind, drag.x, drag.y
    return kind, it.search if kind == "search" else it.scroll


def struct_from_json(value: Any) -> Any:
    return tuple(map(struct_from_json, value.values())) if isinstance(value, dict) else value


def preferences_to(module: Any, row: Row) -> Any:
    """Builds the message from the classes of either system's module."""

    def theme(name: str, font: Row | None) -> Any:
        return module.Theme(name=name, font=font and module.Font(family=font[0], size=font[1]))

    language, light, dark = row
    return module.Preferences(language=language, light=light and theme(*light), dark=dark and theme(*dark))


def preferences_from_ours(it: extra_api.Preferences) -> Row:
    def theme(it: extra_api.Theme) -> Row:
        return it.name, (it.font.family, it.font.size) if it.font else None

    return it.language, theme(it.light) if it.light else None, theme(it.dark) if it.dark else None


def preferences_from_theirs(it: extra_pb2.Preferences) -> Row:
    def theme(it: extra_pb2.Theme) -> Row:
        return it.name, (it.font.family, it.font.size or None) if it.HasField("font") else None

    light = theme(it.light) if it.HasField("light") else None
    return it.language or None, light, theme(it.dark) if it.HasField("dark") else None


def login_to(module: Any, row: Row) -> Any:
    """Builds the message from the class of either system's module."""
    user, expires, key, admin = row
    return module.Login(user=user, expires=expires, key=key, admin=admin)


def login_from(it: extra_api.Login | extra_pb2.Login) -> Row:
    return it.user, it.expires, it.key, it.admin


def tensor_to_theirs(tensor: NDArray[numpy.float32]) -> extra_pb2.Array:
    return extra_pb2.Array(shape=tensor.shape, data=tensor.tobytes())


def tensor_from_theirs(it: extra_pb2.Array) -> NDArray[numpy.float32]:
    """Returns a writable array, as rpcnet does."""
    return numpy.frombuffer(it.data, numpy.float32).reshape(it.shape).copy()
