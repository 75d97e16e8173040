"""Decides which user a call belongs to, as docs/FAILURES.md defines it. Does no IO."""

from time import monotonic

from ._errors import ErrorKind, Executed, RpcError
from ._frames import Login


class Logins:
    """The history of a client's connections, as far as it decides the owners of calls."""

    def __init__(self, may_renew: bool = True) -> None:
        self.may_renew = may_renew  # Whether a call may replace a connection whose login was refused.
        self.user: str | None = None  # The owner of new calls, if it is known.
        self.interruptions = 0  # Counts the occasions on which another user may have logged in.
        self._is_required = False

    def on_connected(self, login: Login) -> None:
        self.user = login.user
        self._is_required = login.is_required

    def on_interruption(self) -> None:
        if self._is_required:
            self.interruptions += 1

    def on_reconnect(self) -> None:
        self.user = None
        self.on_interruption()


class Owner:
    """The user of one call, through all its waits, retries and resumptions."""

    __slots__ = ("_interruptions", "_started_at", "_user", "_was_sent", "logins", "may_renew")

    def __init__(self, logins: Logins) -> None:
        self.logins = logins
        self.may_renew = logins.may_renew
        self._started_at = monotonic()
        self._interruptions = logins.interruptions
        self._user = logins.user
        self._was_sent = False

    def admit(self, login: Login) -> bool:
        """Returns whether the call may use a connection. A call without an owner gets the connection's user."""
        if self._user is None and not self._was_sent and self._interruptions == self.logins.interruptions:
            self._user = login.user
        return self._user == login.user

    def on_sent(self) -> None:
        self._was_sent = True

    def try_renew(self, refused_attempt_at: float) -> bool:
        """Returns true at most once, if a login can have happened between a refused attempt to connect and the call."""
        if not self.may_renew or refused_attempt_at > self._started_at:
            return False
        self.may_renew = False
        self._was_sent = False
        return True


def wrong_user(login: Login) -> RpcError:
    """Returns the error of a call that was not admitted to a connection."""
    reason = "its login has ended: log in again" if login.user is None else "the user has changed: make a new call"
    return RpcError(ErrorKind.UNAUTHENTICATED, Executed.NO, f"the call cannot be sent, because {reason}")
