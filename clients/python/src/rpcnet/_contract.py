"""Warns about options of a trait that a generated module lacks, because lock files do not record them."""

import logging
from collections.abc import Iterable
from typing import Any

from ._attempts import call_once
from ._call import Method, Options
from ._connection import Connection
from .codec import OPAQUE, STR, Field, Fields

log = logging.getLogger("rpcnet")
_ARGUMENTS = Fields(Field("service", "service", STR))
_DESCRIBE = Method[object]("rpcnet.Reflection.describe", 0x880DC37FCE3EFB61, _ARGUMENTS, OPAQUE, OPAQUE, timeout=5)


async def check_options(connection: Connection, methods: Iterable[Method[Any]], options: Options) -> None:
    """Compares methods with the director's description of them, if it has one."""
    by_name = {method.name: method for method in methods}
    for service in {name.rpartition(".")[0] for name in by_name}:
        try:
            description = await call_once(connection, _DESCRIBE, [service], options)
            for described in description["methods"]:
                if method := by_name.get(f"{service}.{described['name']}"):
                    _compare(method, described)
        except Exception as error:  # noqa: BLE001 - the description can have any form.
            log.info("cannot check `allow` and `no_cancel`: the director does not describe %s: %s", service, error)


def _compare(method: Method[Any], described: dict[str, object]) -> None:
    text = "this worker ignores `%s` of %s, because its module lacks the option: generate it from a running server"
    if described.get("allowed_callers") and not method.allow:
        log.warning(text, "allow", method.name)
    if described.get("no_cancel") and not method.no_cancel:
        log.warning(text, "no_cancel", method.name)
