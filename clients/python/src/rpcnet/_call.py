"""The parts of a call: the client's settings, the method, the stub's options and the context of the handler."""

from collections.abc import Callable, Iterable, MutableMapping
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from math import inf
from os import PathLike
from time import monotonic
from typing import Any, Generic, TypeVar

from ._errors import ApplicationError, ErrorClass, ErrorKind, Executed, RpcError, Status, Violation, from_status
from ._frames import CLASS_FIELD, Metadata, read_metadata, write_fields
from ._messages import pack, unpack
from .codec import Codec, Fields, Mismatch

T = TypeVar("T")
CURRENT: ContextVar["Context | None"] = ContextVar("rpcnet.context", default=None)
_FAILURES = (ValueError, TypeError, OverflowError, RecursionError)
_CLASSES = {bytes([error_class]): error_class for error_class in ErrorClass}


@dataclass(frozen=True, kw_only=True)
class Config:
    """The settings of a client or worker. Times are in seconds. Files are PEM, and are read for each connection."""

    ca_file: str | PathLike[str] | None = None  # The trusted authorities. By default, those of the system.
    server_name: str | None = None  # The name in the server's certificate. By default, the host of the target.
    cert_file: str | PathLike[str] | None = None  # The client's certificate, with its key unless `key_file` is set.
    key_file: str | PathLike[str] | None = None
    development: bool = False  # Accepts any certificate from a loopback address.
    timeout: float = 30.0  # The timeout of calls, if neither the stub nor the method sets one.
    connect_timeout: float = 10.0
    wait_for_ready: bool = False  # Whether calls wait until their deadline while the server is unreachable.
    silence_timeout: float = 2.0  # With pings unanswered for this time, new and idempotent calls use a new connection.
    idle_timeout: float = 30.0  # With pings unanswered for this time, the connection is closed.
    max_message_size: int = 4 << 20
    max_calls: int = 4096  # The concurrent calls that this client's services accept on a connection.

    def __post_init__(self) -> None:
        for name in ("timeout", "connect_timeout", "silence_timeout", "idle_timeout", "max_message_size", "max_calls"):
            if not 0 < getattr(self, name) < 1 << 32:
                raise ValueError(f"invalid `{name}`: it must be above 0 and below 2**32")
        if self.ca_file == "" or (self.key_file is not None and self.cert_file is None):
            raise ValueError("invalid certificates: `ca_file` is empty, or `key_file` is set without `cert_file`")


@dataclass
class Method(Generic[T]):
    """A method whose value or items have the type `T`. Generated code creates these."""

    name: str
    id: int
    fields: Fields
    response: Codec
    error: Codec
    exception: type[ApplicationError[Any]] = ApplicationError
    requests: Codec | None = None
    streams_responses: bool = False
    idempotent: bool = False
    timeout: float | None = None
    resume: str | None = None  # The argument that says where the stream continues.
    cursor: str | None = None  # The attribute of the items that `resume` is set to. Otherwise, it counts the items.

    def arguments(self, value: Any, encodes: bool) -> Any:
        """The codec of the arguments, as a sequence."""
        if encodes:
            return self.fields.encode(value)
        values, unknown = self.fields.decode(value), value.keys() - self.fields.names
        if len(value) - len(unknown) < len(values) and any(value[name] is not None for name in unknown):
            raise Mismatch("one argument is missing and another one is unknown, so it may have been renamed")
        return list(values.values())

    def encode(self, codec: Codec, value: object) -> bytes:
        try:
            return pack(codec(value, True))
        except _FAILURES as error:
            raise RpcError(ErrorKind.SERIALIZATION, Executed.NO, f"cannot encode for {self.name}: {error}") from None

    def decode(self, codec: Codec, message: bytes) -> Any:
        try:
            return codec(unpack(message), False)
        except _FAILURES as error:
            text = f"cannot decode for {self.name}: {error}; check that both sides have compatible versions"
            raise RpcError(ErrorKind.SERIALIZATION, Executed.YES, text) from None


@dataclass
class Service:
    """Methods with their handlers. Generated code has a subclass for each service."""

    handlers: Iterable[tuple[Method[Any], Callable[..., Any]]]


@dataclass
class Context:
    """The call that a handler serves. Until it ends, the handler's calls inherit its deadline and `propagated`."""

    metadata: dict[str, bytes]
    propagated: dict[str, bytes]
    deadline: float | None  # The value of `time.monotonic` at which the handler is cancelled.
    response_metadata: dict[str, bytes | str] = field(default_factory=dict)
    has_ended: bool = False

    @staticmethod
    def current() -> "Context":
        if context := CURRENT.get():
            return context
        raise LookupError("there is no current call: `Context.current` works only in a handler")

    def time_left(self) -> float | None:
        return None if self.deadline is None else max(0.0, self.deadline - monotonic())


@dataclass
class Options:
    """The settings of a stub."""

    timeout: float | None = None
    metadata: Metadata = field(default_factory=dict)
    propagated: Metadata = field(default_factory=dict)
    response_metadata: MutableMapping[str, bytes] | None = None

    def __post_init__(self) -> None:
        if self.timeout is not None and not self.timeout <= 30 * 86_400:
            raise ValueError("invalid timeout: use a number of seconds, up to 30 days")
        self.fields = write_fields(self.metadata, self.propagated)


class Call:
    """The state of an outgoing call that lasts for all its attempts."""

    def __init__(self, method: Method[Any], arguments: object, options: Options, default_timeout: float) -> None:
        self.method, self.options, self.fields, self.unanswered = method, options, options.fields, 0
        self.message, self.may_have_run = method.encode(method.arguments, arguments), False
        now, timeout = monotonic(), method.timeout if options.timeout is None else options.timeout
        # The default timeout does not limit a whole stream, so it is no part of `deadline`.
        self.deadline = inf if timeout is None else now + timeout
        if (context := CURRENT.get()) and not context.has_ended:
            self.deadline = min(self.deadline, context.deadline or inf)
            # Entries are not inherited if they would exceed the limits.
            with suppress(ValueError):
                self.fields = write_fields(options.metadata, {**context.propagated, **options.propagated})
        self.start_deadline = min(self.deadline, now + default_timeout) if timeout is None else self.deadline

    def retry_or_raise(self, error: RpcError, can_repeat: bool = True) -> None:
        """Returns if another attempt is safe after this error. Otherwise, raises the error of the whole call."""
        if can_repeat and error.kind in (ErrorKind.CONNECTION, ErrorKind.DRAINING):
            if error.executed is Executed.NO:
                return
            if error.executed is Executed.MAYBE and self.method.idempotent and self.unanswered < 2:
                self.unanswered, self.may_have_run = self.unanswered + 1, True
                return
        raise error.with_executed(Executed.MAYBE) if self.may_have_run and error.executed is Executed.NO else error

    def check(self, status: int, fields: dict[int, bytes], message: bytes) -> bytes:
        """Applies the head of a response. Returns its message, or raises its error."""
        if fields and max(fields) >= 0x80:
            raise RpcError(ErrorKind.PROTOCOL, Executed.MAYBE, "the response has an unknown field: update the client")
        if self.options.response_metadata is not None:
            with suppress(Violation):
                self.options.response_metadata.update(read_metadata(fields)[0])
        if not status:
            return message
        if status != Status.APPLICATION:
            raise from_status(status, message)
        value = self.method.decode(self.method.error, message)
        error = self.method.exception(value, _CLASSES.get(fields.get(CLASS_FIELD, b"")))
        error._received_from = self.method.name
        raise error
