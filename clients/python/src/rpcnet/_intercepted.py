"""The parts that the interceptors of clients and workers share."""

import logging
from collections.abc import Awaitable, Callable, Sequence
from inspect import iscoroutinefunction, isfunction
from time import monotonic

from ._disclosure import log_exception
from ._errors import EXITS, ErrorKind, RpcError

_log = logging.getLogger("rpcnet.calls")


class InterceptedCall:
    """An incoming or outgoing call."""

    def __init__(self, method: str) -> None:
        self.method = method
        self._callbacks: list[Callable[[BaseException | None], object]] = []

    def on_end(self, callback: Callable[[BaseException | None], object]) -> None:
        """Passes the error, or `None`, to `callback` when the call has ended, including its stream."""
        self._callbacks.append(callback)

    def _end(self, error: BaseException | None) -> None:
        while self._callbacks:
            callback = self._callbacks.pop()
            try:
                callback(error)
            except EXITS:
                raise
            except BaseException as failure:  # noqa: BLE001
                log_exception(_log, f"the `on_end` callback of {self.method} failed", failure)


Proceed = Callable[[], Awaitable[None]]


async def log_calls(call: InterceptedCall, proceed: Proceed) -> None:
    """Logs the method, outcome and duration of each call to `rpcnet.calls`, but no values or metadata.

    The level is `INFO`. This interceptor works for clients and for workers.
    """
    start = monotonic()

    def log(error: BaseException | None) -> None:
        _log.info("%s: %s in %.0f ms", call.method, outcome_name(error), (monotonic() - start) * 1000)

    call.on_end(log)
    await proceed()


def outcome_name(error: BaseException | None) -> str:
    if error is None:
        return "OK"
    return error.kind.name if isinstance(error, RpcError) else ErrorKind.CANCELLED.name


def check_interceptors(interceptors: Sequence[object]) -> None:
    """Refuses plain functions, in which `proceed()` would silently do nothing."""
    for interceptor in interceptors:
        if not callable(interceptor) or (isfunction(interceptor) and not iscoroutinefunction(interceptor)):
            raise TypeError("invalid interceptor: use `async def`, also for a blocking client or a plain handler")
