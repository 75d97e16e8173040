"""Decides which texts leave a worker, and keeps the values of requests out of logs and spans."""

import logging
import traceback
from collections.abc import Mapping

from ._config import Config
from ._errors import Failed, RpcError

_log = logging.getLogger("rpcnet")
_DESCRIPTION_BYTES_MAX = 1024


def failure_for_caller(failure: Failed, config: Config) -> bytes:
    """Returns the message of a failed call's response."""
    text = failure.text() if config.send_error_texts else failure.description
    return text.encode(errors="replace")[:_DESCRIPTION_BYTES_MAX]


def readiness_for_caller(reasons: Mapping[str, str], config: Config) -> str:
    """Returns the body of a failed probe."""
    if not config.send_error_texts:
        return "not ready\n"
    return "".join(f"{name}: {reason}\n" for name, reason in reasons.items())


def log_failure(method: str, failure: Failed) -> None:
    """Logs the text that callers do not get by default."""
    if failure.internal:
        text = failure.without_values or failure.text()
        _log.info("a call of %s failed as %s: %s", method, failure.status.name, text)


def log_exception(log: logging.Logger, message: str, error: BaseException) -> None:
    """Logs an exception with its traceback. The record has the exception itself only if that quotes no request."""
    if _quoting(error):
        log.error("%s\n%s", message, traceback_without_values(error))
    else:
        log.error("%s", message, exc_info=error)


def text_without_values(error: BaseException) -> str:
    try:
        return _redact(str(error), error)
    except Exception:  # noqa: BLE001 - the `__str__` of the application's exception can raise anything.
        return "the exception has no text"


def traceback_without_values(error: BaseException) -> str:
    return _redact("".join(traceback.format_exception(error)).rstrip(), error)


def _redact(text: str, error: BaseException) -> str:
    for message, replacement in _quoting(error).items():
        # The traceback of a group indents each line.
        first, *others = message.splitlines()
        text = text.replace(first, replacement)
        for line in filter(None, others):
            text = text.replace(line, "…")
    return text


def _quoting(error: BaseException) -> dict[str, str]:
    """Returns the texts that can quote a request, among an exception and its causes, with their replacements."""
    found = {}
    seen = set()
    pending: list[BaseException | None] = [error]
    while pending:
        cause = pending.pop()
        if cause is None or id(cause) in seen:
            continue
        seen.add(id(cause))
        if isinstance(cause, RpcError) and cause._without_values:
            found[cause.message] = cause._without_values
        pending += [cause.__cause__, cause.__context__]
        if isinstance(cause, BaseExceptionGroup):
            pending += cause.exceptions
    return found
