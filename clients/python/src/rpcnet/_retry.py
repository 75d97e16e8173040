"""The retry table of docs/FAILURES.md. Does no IO."""

from enum import Enum, auto

from ._errors import ApplicationError, ErrorClass, ErrorKind, Executed, RpcError

ATTEMPTS_MAX = 3
KEEPS_LOSING = "the call keeps losing its server"
_LOST = (ErrorKind.CONNECTION, ErrorKind.DRAINING, ErrorKind.TRUNCATED)


class Verdict(Enum):
    RESEND = auto()  # The call uses another connection, and the attempt does not count.
    RETRY = auto()  # The call uses another connection, unless it has made `ATTEMPTS_MAX` attempts.
    FAIL = auto()


def verdict_for(error: RpcError, is_idempotent: bool) -> Verdict:
    if error.executed is Executed.NO:
        if error.kind in (*_LOST, ErrorKind.TLS, ErrorKind.UNKNOWN_METHOD):
            return Verdict.RESEND
        if error.kind in (ErrorKind.PROTOCOL, ErrorKind.SERIALIZATION, ErrorKind.OVERLOADED):
            return Verdict.RETRY
        return Verdict.FAIL
    if not is_idempotent:
        return Verdict.FAIL
    if error.kind in (*_LOST, ErrorKind.TLS, ErrorKind.OVERLOADED) or _is_unavailable(error):
        return Verdict.RETRY
    if error.executed is Executed.MAYBE and error.kind is ErrorKind.PROTOCOL:
        return Verdict.RETRY
    return Verdict.FAIL


def resumes_after(error: RpcError) -> bool:
    """Returns whether a resumable stream makes a new call after this error."""
    if error.kind is ErrorKind.UNAUTHENTICATED:
        return error.executed is Executed.YES
    return error.kind in (*_LOST, ErrorKind.OVERLOADED, ErrorKind.RESOURCE_EXHAUSTED) or _is_unavailable(error)


def _is_unavailable(error: RpcError) -> bool:
    return isinstance(error, ApplicationError) and error.error_class is ErrorClass.UNAVAILABLE
