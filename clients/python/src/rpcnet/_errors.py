"""The errors of calls, and their statuses on the wire."""

import re
from dataclasses import dataclass
from enum import Enum, IntEnum
from typing import Generic, TypeVar

E = TypeVar("E")
_TEXT_MAX = 1024
# The flags that a director adds to a failure.
_OF_WORKER = 0x01
_UNCERTAIN = 0x02
_NO_WORKER = 0x08
_BUDGET_FULL = b"memory budget full: see `with_memory_budget`"
_INVALID_ARGUMENT = re.compile("invalid argument `([^`]+)`: (.*)")
# The kinds of mistakes, in serde's words. The text after them can quote the value.
_MISTAKE = re.compile(r"invalid (type|value|length)|unknown (variant|field|argument)|(missing|duplicate) field `\w+`")
_PATH = re.compile("cannot decode the arguments: `([^`]+)`: ")
# The decoders of the Python and TypeScript packages describe another shape without its values.
_OTHER_SHAPE = re.compile("cannot decode (a message: .*|for .*; check that both sides have compatible versions)")
REFUSED = "the value was refused"


class Executed(Enum):
    """Whether the handler of a failed call has run."""

    NO, MAYBE, YES = range(3)


class ErrorKind(Enum):
    """The cause of an `RpcError`."""

    APPLICATION, CONNECTION, TRUNCATED, TLS, CONFIGURATION, SERIALIZATION, DEADLINE_EXCEEDED, UNKNOWN_METHOD = range(8)
    OVERLOADED, UNAUTHENTICATED, PERMISSION_DENIED, RESOURCE_EXHAUSTED, DRAINING, MESSAGE_TOO_LARGE = range(8, 14)
    CANCELLED, INTERNAL, PROTOCOL, NO_WORKER = range(14, 18)


class ErrorClass(IntEnum):
    """The class of an application error, for metrics, load balancing and HTTP statuses."""

    INVALID, NOT_FOUND, CONFLICT, DENIED, UNAVAILABLE, INTERNAL = range(1, 7)


@dataclass(frozen=True)
class InvalidArgument:
    """A value that its type has refused.

    The client, or the validation of a type on the server, can refuse a value. `field` is the path with the names on the
    wire, such as `form.lines[2].email`, and `reason` describes the mistake.

    A Python worker reports an invalid argument for a number out of range, for a malformed UUID or time, and for a
    `ValueError` in `__post_init__`, whose text the caller sees. A missing field or a wrong type counts as another
    version of the service instead.
    """

    field: str
    reason: str

    def __str__(self) -> str:
        return f"invalid argument `{self.field}`: {self.reason}"


class RpcError(Exception):
    """A failed call. `executed` tells whether it is safe to repeat.

    `kind` is the cause. If a value was refused, `invalid_argument` names the field and the reason, and otherwise it is
    `None`.
    """

    _without_values: str | None = None  # Replaces `message` in logs and spans, if that can quote a request.
    _is_internal = False  # Whether `message` is about the inside of a server that has the error.

    def __init__(
        self, kind: ErrorKind, executed: Executed, message: str, invalid_argument: InvalidArgument | None = None
    ) -> None:
        self.kind = kind
        self.executed = executed
        self.message = message
        self.invalid_argument = invalid_argument

    def __str__(self) -> str:
        return self.message

    def with_executed(self, executed: Executed) -> "RpcError":
        error = RpcError(self.kind, executed, self.message, self.invalid_argument)
        error._without_values = self._without_values
        error._is_internal = self._is_internal
        return error


class ApplicationError(RpcError, Generic[E]):
    """The handler's own error, whose value is `error`. Handlers raise it, and callers catch it.

    `error_class` is `None` if the error has no class. An `ErrorClass` prints as a number, so log its `name`.
    """

    _received_from: str | None = None  # The method whose call has failed. To other handlers, it is any exception.

    def __init__(self, error: E, error_class: ErrorClass | None = None) -> None:
        super().__init__(ErrorKind.APPLICATION, Executed.YES, f"the handler returned an error: {error!r}")
        self.error = error
        self.error_class = error_class


class ReadTimeout(TimeoutError):
    """A stream has had no item within the timeout of its `next`. This is no `RpcError`, because the call continues."""


class CloseCode(IntEnum):
    """The reason in rpcnet's close frame."""

    UNNEEDED = 0x00
    VIOLATION = 0x01
    NO_COMMON_VERSION = 0x02
    HELLO_TIMEOUT = 0x03
    LIMIT = 0x04
    DRAINED = 0x05
    UNTRUSTED = 0x06


class TransportCode(IntEnum):
    """The reason in QMux's close frame, as in RFC 9000."""

    FLOW_CONTROL = 0x03
    STREAM_LIMIT = 0x04
    STREAM_STATE = 0x05
    ENCODING = 0x07
    PARAMETER = 0x08
    VIOLATION = 0x0A


class Rejection(RpcError):
    """An attempt to connect has failed in a way that a restart of the server does not explain."""

    def __init__(self, message: str) -> None:
        super().__init__(ErrorKind.CONNECTION, Executed.NO, message)


class LostWorker(RpcError):
    """A director has lost the call's worker. The connection to the director is intact."""


class BudgetFull(RpcError):
    """The server has refused a call for lack of memory. A unary call can be repeated to wait for it."""


class Violation(RpcError):
    """Input that violates the protocol. It closes the connection with `code`."""

    def __init__(self, what: str, code: CloseCode | TransportCode = CloseCode.VIOLATION) -> None:
        super().__init__(ErrorKind.PROTOCOL, Executed.MAYBE, f"the peer violated the protocol: {what}")
        self.code = code


class Status(IntEnum):
    OK, APPLICATION = range(2)
    UNKNOWN_METHOD, OVERLOADED, DRAINING, REQUEST_TOO_LARGE, MALFORMED, EXPIRED, UNSUPPORTED = range(0x10, 0x17)
    CANCELLED_BEFORE_START, UNAUTHENTICATED, PERMISSION_DENIED, RESOURCE_EXHAUSTED = range(0x17, 0x1B)
    INTERNAL, CANCELLED, DEADLINE_EXCEEDED, RESPONSE_TOO_LARGE, STOPPED, DISCARDED, LOGIN_ENDED = range(0x20, 0x27)


# These end a coroutine or the program. Any other exception of the application only fails its call.
EXITS = (GeneratorExit, KeyboardInterrupt, SystemExit)


class Failed(Exception):
    """Ends an incoming call with a status. Any caller may read `description`, but not `internal`."""

    def __init__(self, status: Status, description: str = "", internal: str = "") -> None:
        self.status = status
        self.description = description
        self.internal = internal
        self.without_values: str | None = None  # As in `RpcError`.

    @staticmethod
    def because_of(status: Status, error: RpcError) -> "Failed":
        failure = Failed(status, internal=error.message) if error._is_internal else Failed(status, error.message)
        failure.without_values = error._without_values
        return failure

    def text(self) -> str:
        return "; ".join(filter(None, (self.description, self.internal)))

    def to_error(self) -> RpcError:
        """Returns the form that the worker's interceptors see."""
        error = from_status(self.status, self.text().encode(errors="replace"))
        error._without_values = self.without_values
        return error


_FAILURES: dict[int, tuple[ErrorKind, str]] = {
    Status.UNKNOWN_METHOD: (ErrorKind.UNKNOWN_METHOD, "the server has no such method: check its version"),
    Status.OVERLOADED: (ErrorKind.OVERLOADED, "the server is at its limit of calls or memory: retry later"),
    Status.DRAINING: (ErrorKind.DRAINING, "the server is shutting down: use another server"),
    Status.REQUEST_TOO_LARGE: (ErrorKind.MESSAGE_TOO_LARGE, "the request is too large for the server"),
    Status.MALFORMED: (ErrorKind.SERIALIZATION, "the server refused the request"),
    Status.EXPIRED: (ErrorKind.DEADLINE_EXCEEDED, "the deadline had passed before the handler started"),
    Status.UNSUPPORTED: (ErrorKind.PROTOCOL, "the server does not support a feature of the call: update it"),
    Status.CANCELLED_BEFORE_START: (ErrorKind.CANCELLED, "the call was cancelled before its handler ran"),
    Status.UNAUTHENTICATED: (ErrorKind.UNAUTHENTICATED, "the server does not accept the caller's credentials"),
    Status.PERMISSION_DENIED: (ErrorKind.PERMISSION_DENIED, "the server does not permit this call"),
    Status.RESOURCE_EXHAUSTED: (ErrorKind.RESOURCE_EXHAUSTED, "the caller has exceeded its quota: retry later"),
    Status.INTERNAL: (ErrorKind.INTERNAL, "the handler failed: see the log of the server"),
    Status.CANCELLED: (ErrorKind.CANCELLED, "the call was cancelled and its handler stopped"),
    Status.DEADLINE_EXCEEDED: (ErrorKind.DEADLINE_EXCEEDED, "the deadline passed and the handler was stopped"),
    Status.RESPONSE_TOO_LARGE: (ErrorKind.MESSAGE_TOO_LARGE, "the response is too large: raise `max_message_size`"),
    Status.STOPPED: (ErrorKind.CONNECTION, "the server stopped before the handler had finished"),
    Status.DISCARDED: (ErrorKind.OVERLOADED, "the server discarded the response: read responses faster"),
    Status.LOGIN_ENDED: (ErrorKind.UNAUTHENTICATED, "the login ended while the handler ran: log in again"),
}


def printable(text: str) -> str:
    """Returns the start of a peer's text, without the characters that could forge lines of a log."""
    return "".join(c if c.isprintable() else " " for c in text[:_TEXT_MAX])


def from_status(status: int, detail: bytes = b"", forwarded: bytes = b"") -> RpcError:
    """Returns the error for a status other than OK and APPLICATION. `forwarded` is the field of a director."""
    kind, message = _FAILURES.get(status, (ErrorKind.PROTOCOL, f"unknown status {status:#x}: update the client"))
    text = printable(detail[:_TEXT_MAX].decode(errors="replace"))
    if status == Status.MALFORMED and (parts := _INVALID_ARGUMENT.fullmatch(text)):
        error = RpcError(kind, Executed.NO, text, InvalidArgument(parts[1], parts[2]))
        error._without_values = str(InvalidArgument(_without_keys(parts[1]), _mistake(parts[2])))
        return error
    flags = forwarded[0] if forwarded else 0
    executed = Executed.MAYBE if flags & _UNCERTAIN else _executed(status)
    error_type = LostWorker if status == Status.STOPPED and flags & _OF_WORKER else RpcError
    if status == Status.OVERLOADED and flags & _NO_WORKER:
        kind, message = ErrorKind.NO_WORKER, "the director has no worker for the call"
    elif status == Status.OVERLOADED and detail == _BUDGET_FULL and executed is Executed.NO:
        error_type = BudgetFull
    error = error_type(kind, executed, f"{message} ({text})" if text else message)
    error._is_internal = True
    if status == Status.MALFORMED and text and not _OTHER_SHAPE.fullmatch(text):
        path = _PATH.match(text)
        place = f"`{_without_keys(path[1])}`: " if path else ""
        error._without_values = f"{message} ({place}{_mistake(text)})"
    return error


def _without_keys(path: str) -> str:
    """Keeps the argument of a server's refusal. A later step of the path may be the key of a map, which is a value."""
    argument, dot, _ = path.partition(".")
    return f"{argument}.*" if dot else argument


def _mistake(text: str) -> str:
    """Returns the kind of mistake in a server's refusal."""
    found = _MISTAKE.search(text)
    return found[0] if found else REFUSED


def _executed(status: int) -> Executed:
    if status == Status.STOPPED:
        # The call is treated like one whose connection was lost. A director reports a lost worker this way.
        return Executed.MAYBE
    return {1: Executed.NO, 2: Executed.YES}.get(status >> 4, Executed.MAYBE)


def lost(message: str) -> RpcError:
    return RpcError(ErrorKind.CONNECTION, Executed.MAYBE, message)


def closed(executed: Executed) -> RpcError:
    return RpcError(ErrorKind.CANCELLED, executed, "the client was closed")


def other_loop() -> RpcError:
    message = "the stream was started on another event loop: read it there, or make a new call"
    return RpcError(ErrorKind.CONFIGURATION, Executed.MAYBE, message)


def exiting() -> RpcError:
    message = (
        "cannot make a call while the interpreter is exiting, because its threads have stopped: "
        "make it earlier, such as in an `atexit` handler of a client that is already connected"
    )
    return RpcError(ErrorKind.CANCELLED, Executed.NO, message)


def expired(executed: Executed, reason: str = "no response has arrived") -> RpcError:
    return RpcError(ErrorKind.DEADLINE_EXCEEDED, executed, f"the deadline passed: {reason}")
