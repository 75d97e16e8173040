"""Decides which metadata the calls of a handler inherit."""

import logging
from collections.abc import Iterable
from contextlib import suppress

from ._errors import ErrorKind, Executed, RpcError
from ._frames import Metadata, write_fields

_log = logging.getLogger("rpcnet")
PRIORITY_ENTRY = "rpcnet-priority"
# A caller's mark counts only for these entries.
W3C_ENTRIES = frozenset({"traceparent", "tracestate", "baggage"})
# Callers choose the names, so their number needs a limit.
_WARNED_MAX = 64
_warned: set[str] = set()


class Telemetry(bytes):
    """The value of an entry that is left out if the metadata is full."""


def warn_of_dropped(names: Iterable[str]) -> None:
    """Logs once for each name that a handler's call does not inherit an entry which the caller has marked."""
    for name in names:
        if name not in _warned and len(_warned) < _WARNED_MAX:
            _warned.add(name)
            text = (
                "the metadata `%s` is not propagated, although the caller has marked it: if handlers should pass it "
                'on, add the interceptor `rpcnet.propagate_metadata("%s")` to the worker, or set it on their calls'
            )
            _log.warning(text, name, name)


def write_with_inherited(metadata: Metadata, propagated: Metadata, inherited: Metadata) -> bytes:
    """Returns the fields of a request head. Fails if an inherited entry does not fit, unless it is telemetry."""
    with suppress(ValueError):
        return write_fields(metadata, {**inherited, **propagated})
    fields = write_fields(metadata, propagated)
    # Telemetry gets the remaining room. The short ids of a trace go first.
    for name, value in sorted(inherited.items(), key=lambda entry: (_is_telemetry(*entry), len(entry[1]))):
        more = {name: value, **propagated}
        try:
            fields = write_fields(metadata, more)
        except ValueError as error:
            if not _is_telemetry(name, value):
                text = f"cannot pass on the metadata `{name}`: {error}; send less metadata, or do not propagate it"
                raise RpcError(ErrorKind.CONFIGURATION, Executed.NO, text) from None
        else:
            propagated = more
    return fields


def _is_telemetry(name: str, value: bytes | str) -> bool:
    return name in W3C_ENTRIES or isinstance(value, Telemetry)
