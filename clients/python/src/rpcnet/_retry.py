"""The retry table of docs/FAILURES.md, and the count of a call's attempts. Does no IO."""

from enum import Enum, auto

from ._errors import ApplicationError, ErrorClass, ErrorKind, Executed, RpcError

ATTEMPTS_MAX = 3
_OVERLAPS_MAX = 16  # Limits the attempts that start beside running ones, including uncounted ones.
_KEEPS_LOSING = "the call keeps losing its server"
_LOST = (ErrorKind.CONNECTION, ErrorKind.DRAINING, ErrorKind.TRUNCATED)
# Only a director reports `NO_WORKER` to this package, and another director may have a worker.
_BUSY = (ErrorKind.OVERLOADED, ErrorKind.NO_WORKER)


class Verdict(Enum):
    RESEND = auto()  # The call uses another connection, and the attempt does not count.
    RETRY = auto()  # The call uses another connection, unless it has made `ATTEMPTS_MAX` attempts.
    FAIL = auto()


class Next(Enum):
    """The step that follows the failure of an attempt."""

    START = auto()  # No attempt runs, and the call makes another one.
    WAIT = auto()  # Other attempts still run.
    END = auto()  # The caller gets the error.


class Attempts:
    """The state machine of one call's attempts."""

    __slots__ = ("_is_idempotent", "_overlaps_left", "_retries", "_running", "may_have_run")

    def __init__(self, is_idempotent: bool) -> None:
        self.may_have_run = False  # Whether an attempt has failed or was overtaken after it may have run.
        self._is_idempotent = is_idempotent
        self._running = 0
        self._retries = 0  # The counted attempts that have failed without ending the call.
        self._overlaps_left = _OVERLAPS_MAX

    def may_start_another(self) -> bool:
        """Returns whether an attempt may start beside the running ones, once they are all silent."""
        return self._is_idempotent and self._overlaps_left > 0 and self._retries + self._running < ATTEMPTS_MAX

    def on_sent(self) -> None:
        if self._running:
            self._overlaps_left -= 1
            self.may_have_run = True
        self._running += 1

    def on_failed(
        self, error: RpcError, *, has_connection: bool = True, is_remedied: bool = False, is_late: bool = False
    ) -> Next:
        """Records the failure of a running attempt.

        `has_connection` says whether a further attempt would have a connection, and `is_late` whether the deadline has
        passed. `is_remedied` replaces the verdict with a resend, because a further attempt avoids the error's cause.
        """
        verdict = Verdict.RESEND if is_remedied else verdict_for(error, self._is_idempotent)
        is_counted = verdict is not Verdict.RESEND
        self._running -= 1
        self.may_have_run |= error.executed is not Executed.NO
        if self._running:
            if is_late or (verdict is Verdict.FAIL and error.executed is Executed.YES):
                return Next.END
            if verdict is Verdict.FAIL:
                self._overlaps_left = 0
        elif verdict is Verdict.FAIL or not has_connection or (is_counted and self._is_last()):
            return Next.END
        self._retries += is_counted
        return Next.WAIT if self._running else Next.START

    def on_stopped(self) -> None:
        """Forgets the running attempts. An interceptor may send the call again."""
        self._running = 0

    def failure(self, error: RpcError) -> RpcError:
        """Returns the error of the whole call, given that of its last attempt."""
        is_loss = error.kind is ErrorKind.CONNECTION and error.executed is not Executed.NO
        if is_loss and self._is_last() and not error.message.startswith(_KEEPS_LOSING):
            error = RpcError(error.kind, error.executed, f"{_KEEPS_LOSING}: {error}")
        error._is_internal = True
        return error.with_executed(Executed.MAYBE) if self.may_have_run and error.executed is Executed.NO else error

    def _is_last(self) -> bool:
        return self._retries + 1 >= ATTEMPTS_MAX


def verdict_for(error: RpcError, is_idempotent: bool) -> Verdict:
    if error.executed is Executed.NO:
        if error.kind in (*_LOST, ErrorKind.TLS, ErrorKind.UNKNOWN_METHOD):
            return Verdict.RESEND
        if error.kind in (ErrorKind.PROTOCOL, ErrorKind.SERIALIZATION, *_BUSY):
            return Verdict.RETRY
        return Verdict.FAIL
    if not is_idempotent:
        return Verdict.FAIL
    if error.kind in (*_LOST, ErrorKind.TLS, *_BUSY) or _is_unavailable(error):
        return Verdict.RETRY
    if error.executed is Executed.MAYBE and error.kind is ErrorKind.PROTOCOL:
        return Verdict.RETRY
    return Verdict.FAIL


def resumes_after(error: RpcError) -> bool:
    """Returns whether a resumable stream makes a new call after this error."""
    if error.kind is ErrorKind.UNAUTHENTICATED:
        return error.executed is Executed.YES
    return error.kind in (*_LOST, *_BUSY, ErrorKind.RESOURCE_EXHAUSTED) or _is_unavailable(error)


def _is_unavailable(error: RpcError) -> bool:
    return isinstance(error, ApplicationError) and error.error_class is ErrorClass.UNAVAILABLE
