"""Asks a server with another version of a service which methods would lose data, as docs/WIRE.md describes."""

import asyncio
import contextvars
import json
import logging

from ._attempts import unary_attempt
from ._call import Call, Method, Options, Schema
from ._connection import Comparison, Connection, before_deadline
from ._errors import ErrorKind, Executed, RpcError, printable
from ._messages import pack
from .codec import BOOL, OPAQUE, STR, Field, Fields

log = logging.getLogger("rpcnet")
# The time limit for a comparison. It is so long that waiting calls reach their own deadlines first.
_TIMEOUT = 3600.0
_METHOD = Fields(Field("name", "name", STR), Field("text", "differences", STR), Field("refused", "refused", BOOL))
_COMPARE = Method[object]("rpcnet.Schema.compare", 0x458BD2F9D710F315, Fields(), OPAQUE, OPAQUE, timeout=_TIMEOUT)
_logged: set[tuple[int, int]] = set()
_LOGGED_MAX = 16


async def check(connection: Connection, call: Call, schema: Schema) -> None:
    """Raises an error if the call would lose data. If the comparison fails, the call proceeds."""
    comparison = connection.comparisons.setdefault(schema.fingerprint, Comparison())
    if comparison.refused is None:
        comparison.calls += 1
        # After a failure, the second, fourth, eighth call and so on try again, and do not wait.
        is_due = comparison.calls.bit_count() == 1
        if is_due and (not comparison.task or comparison.task.done()):
            comparing = _compare(connection, schema, comparison)
            comparison.task = asyncio.create_task(comparing, context=contextvars.Context())
        if comparison.task and not comparison.has_failed:
            await before_deadline(call, asyncio.wait([comparison.task]), "the server has not compared the versions")
    if reason := (comparison.refused or {}).get(call.method.name):
        message = f"the server has an incompatible version of {call.method.name}: {reason}"
        raise RpcError(ErrorKind.UNKNOWN_METHOD, Executed.NO, message)


async def _compare(connection: Connection, schema: Schema, comparison: Comparison) -> None:
    description = json.loads(schema.description)
    service = description["name"]
    call = Call(_COMPARE, (), Options(), connection.config)
    call.message = pack(description)
    attempt = unary_attempt(connection, call)
    try:
        await attempt.send()
        attempt.message = await attempt.response()
        methods = _COMPARE.decode(lambda data, _: list(map(_METHOD.decode, data["methods"])), attempt.message)
    except (RpcError, KeyError) as error:
        log.debug("compatibility is unknown, because the versions of %s cannot be compared: %s", service, error)
        comparison.has_failed = True
        return
    finally:
        attempt.close()
    comparison.refused = {f"{service}.{it['name']}": printable(it["text"]) for it in methods if it["refused"]}
    versions = (schema.fingerprint, connection.fingerprints[schema.service_id])
    if methods and versions not in _logged and len(_logged) < _LOGGED_MAX:
        _logged.add(versions)
        differences = printable("; ".join(it["text"] for it in methods))
        log.warning("the server has an incompatible version of %s: %s", service, differences)
