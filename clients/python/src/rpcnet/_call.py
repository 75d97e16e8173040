"""The parts of a call: the method, the stub's options and the context of the handler."""

import re
from collections.abc import Callable, Iterable, Iterator, MutableMapping, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from math import inf
from time import monotonic
from typing import TYPE_CHECKING, Any, Generic, TypeVar

import msgpack  # type: ignore[import-not-found, import-untyped, unused-ignore]

from ._config import Config
from ._errors import (
    REFUSED,
    ApplicationError,
    ErrorClass,
    ErrorKind,
    Executed,
    InvalidArgument,
    RpcError,
    Status,
    Violation,
    from_status,
)
from ._frames import (
    CLASS_FIELD,
    CRITICAL,
    DEPTH_FIELD,
    DEPTH_MAX,
    FORWARDED_FIELD,
    OWNER_ENTRY,
    REQUEST_HEAD,
    TICKET_ENTRY,
    TICKET_ONLY_ENTRY,
    U32,
    U32_MAX,
    Metadata,
    read_fields,
    read_metadata,
    with_field,
    write_fields,
)
from ._messages import Refusal, pack
from ._meter import METER, Exceeded, Meter
from ._owner import Owner
from ._propagation import PRIORITY_ENTRY, W3C_ENTRIES, warn_of_dropped, write_with_inherited
from ._reading import decode
from ._retry import Attempts
from ._sharing import SHARED_BYTES_MIN, Message, Oversized, share
from .codec import Codec, Fields, Mismatch

if TYPE_CHECKING:
    from ._batching import Entry

T = TypeVar("T")
CURRENT: ContextVar["Context | None"] = ContextVar("rpcnet.context", default=None)
MetadataSource = Metadata | Callable[[], Metadata]
_TIMEOUT_MAX = 30 * 86_400
_FAILURES = (ValueError, TypeError, OverflowError, RecursionError, BufferError)
_TRACEPARENT = re.compile(rb"(?!ff)[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}(-.*)?")
_CLASSES = {bytes([error_class]): error_class for error_class in ErrorClass}


@dataclass(frozen=True)
class Schema:
    """The version of a service that a module was generated from. Generated code creates these."""

    service_id: int
    fingerprint: int
    description: str  # JSON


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
    schema: Schema | None = None
    no_cancel: bool = False
    allow: Sequence[str] = ()  # The patterns for the names of permitted callers. Without any, all are permitted.

    def arguments(self, value: Any, encodes: bool) -> Any:
        """The codec of the arguments, as a sequence."""
        if encodes:
            return self.fields.encode(value)
        values = self.fields.decode(value)
        unknown = value.keys() - self.fields.names
        if len(value) - len(unknown) < len(values) and any(value[name] is not None for name in unknown):
            raise Mismatch("one argument is missing and another one is unknown, so it may have been renamed")
        return list(values.values())

    def encode(self, codec: Codec, value: object) -> bytes:
        try:
            return pack(codec(value, True))
        except _FAILURES as error:
            invalid = _invalid_argument(error) if codec in (self.arguments, self.requests) else None
            text = f"cannot encode for {self.name}: {_cause(error)}"
            raise RpcError(ErrorKind.SERIALIZATION, Executed.NO, text, invalid) from None

    def encode_within(self, codec: Codec, value: object, bytes_max: int) -> bytes | Oversized:
        """Stops encoding a value that is far above `bytes_max`. The caller must still check the result's length."""
        token = METER.set(Meter(bytes_max))
        try:
            return self.encode(codec, value)
        except Exceeded as exceeded:
            return Oversized(exceeded.size)
        finally:
            METER.reset(token)

    def decode(self, codec: Codec, message: bytes) -> Any:
        try:
            return decode(codec, message, self.fields if codec == self.arguments else codec)
        except _FAILURES as error:
            raise self._decoding_error(codec, error) from None

    def _decoding_error(self, codec: Codec, error: Exception) -> RpcError:
        has_other_shape = type(error) is Mismatch
        start = f"cannot decode for {self.name}"
        if codec == self.arguments and not has_other_shape and (invalid := _invalid_argument(error)):
            failure = RpcError(ErrorKind.SERIALIZATION, Executed.NO, str(invalid), invalid)
        else:
            advice = "; check that both sides have compatible versions" if has_other_shape else ""
            failure = RpcError(ErrorKind.SERIALIZATION, Executed.YES, f"{start}: {_cause(error)}{advice}")
        if codec in (self.arguments, self.requests):
            failure._without_values = f"{start}: {_cause_without_values(error)}"
            # Any other exception is a fault in the code of a class, and not its verdict on the value.
            failure._is_internal = not isinstance(error, ValueError | RecursionError)
        return failure


def _cause(error: Exception) -> str:
    if isinstance(error, RecursionError):
        return "values are nested too deeply for Python: nest them less, or use `sys.setrecursionlimit`"
    if isinstance(error, msgpack.StackError):
        return "values are nested too deeply for the package msgpack: nest them less"
    return str(error) or "the message is not MessagePack"


def _cause_without_values(error: Exception) -> str:
    """Returns the position and the kind of a mistake. The text of the application's validation can quote the value."""
    if isinstance(error, Mismatch | msgpack.StackError) or not isinstance(error, ValueError):
        return _cause(error)
    if isinstance(error, Refusal) and error.reason:
        return str(error).removesuffix(error.reason) + REFUSED
    return f"{REFUSED} with {type(error).__name__}"


def _invalid_argument(error: Exception) -> InvalidArgument | None:
    if isinstance(error, Refusal) and error.path:
        return InvalidArgument(error.path.removeprefix("."), error.reason)
    return None


@dataclass
class Service:
    """Methods with their handlers. Generated code has a subclass for each service.

    A handler is cancelled with its call, unless the method has `no_cancel`. Handlers can fork: the child process has
    neither the worker's connections nor its signal handlers.

    A handler fails a call by raising the method's own exception. Any other exception goes to the logger `rpcnet`, and
    reaches the caller as `INTERNAL`, without its text. That includes a `BaseExceptionGroup`, and the error of another
    method that the handler has called. Only `SystemExit` and `KeyboardInterrupt` end the event loop.

    A stream starts when its asynchronous generator first yields or waits, so a later exception fails a stream that has
    already started. To refuse a call after an `await`, such as a lookup, write a coroutine that awaits the lookup and
    then returns the generator.

    A plain handler, which is a `def` function or generator, runs on a thread, with its `Context`:

    - Without slots, up to 64 calls of each method run at once.
    - A thread cannot be cancelled, but can check `Context.has_ended`. A generator is closed at its next `yield`.
    - All steps of a generator run on one thread. The stream starts when the generator yields or reads a request, or
      after 1 s.
    - A `def` runs on the event loop instead if it wraps an `async def` with `functools.wraps`, uses the loop in its own
      body, or is annotated with an asynchronous result such as `Awaitable`. If any other `def` returns an awaitable,
      the awaitable runs on the loop.
    - A `def` that returns a stream instead of yielding runs on a thread only if its result is annotated as `Iterator`,
      `Iterable`, `Generator`, `Sequence` or `list`.

    A worker's caller is the director, so a method's `allow` must list the director. `allow` checks the names in the
    director's verified certificate, or its `uid:` on a Unix socket on Linux. With `development=True` or `ws://`, the
    director has no name and is refused. The worker logs the first refused call of each method, with the director's
    names.
    """

    handlers: Iterable[tuple[Method[Any], Callable[..., Any]]]


@dataclass(eq=False)
class Origin:
    """Tells the calls that handlers make for one connection from those for others."""

    is_draining: bool = False


@dataclass
class Context:
    """The call that a handler serves. Until it ends, its calls inherit the deadline, priority and `propagated`.

    - `metadata`: the entries of the request.
    - `propagated`: the entries that the handler's calls inherit.
    - `deadline`: the value of `time.monotonic` at which the handler is cancelled, or `None`.
    - `response_metadata`: the entries to send with the response.
    - `has_ended`: whether the call has ended. A plain handler cannot be cancelled, but can read this to stop early.
    - `user_id`: the user that one of `Config.trusted_directors` has named, or `None`. For a director's own call, such
      as a broadcast, it is the director's first name that matches a pattern. A call that the director forwards for an
      anonymous caller has no user, and neither has an own call of a director with rpcnet 0.2.5 or older.

    Unlike in Rust, there is no `caller` and no `draining`.

    A caller cannot choose which metadata a handler passes on. `propagated` contains only:

    - `traceparent`, `tracestate` and `baggage`, if the caller has marked them as propagated
    - the names that the worker lists with `propagate_metadata`, marked or not
    - the entries that an interceptor or the handler adds

    Other marked entries are only in `metadata`, and the first call that drops such an entry logs a warning. If an
    inherited entry does not fit into a call's metadata, that call fails as `CONFIGURATION`. The three W3C entries, and
    other entries from `trace_calls`, are left out instead.
    """

    metadata: dict[str, bytes]
    propagated: dict[str, bytes]
    deadline: float | None
    response_metadata: dict[str, bytes | str] = field(default_factory=dict)
    has_ended: bool = False
    user_id: str | None = None

    def __post_init__(self) -> None:
        self._runs_to_end = False
        self._unlisted: Sequence[str] = ()  # The names whose marks by the caller do not count.
        self._depth = 0  # The number of handlers that wait for the call.
        self._origin: Origin | None = None  # The `Session.identity` of its connection.
        self._batch_entry: Entry | None = None  # Set if the handler has stopped waiting for a running batch.
        self._keep_slot: Callable[[], Callable[[], None]] | None = None

    def _receive(self, fields: dict[int, bytes]) -> None:
        """Takes the metadata of a request. The caller cannot choose which other entries are passed on."""
        self.metadata, marked = read_metadata(fields)
        if marked:
            self.propagated = {name: value for name, value in marked.items() if name in W3C_ENTRIES}
            self._unlisted = [name for name in marked if name not in W3C_ENTRIES]

    @staticmethod
    def current() -> "Context":
        """Returns the call of the running handler. Raises `LookupError` elsewhere."""
        if context := CURRENT.get():
            return context
        raise LookupError("there is no current call: `Context.current` works only in a handler")

    @staticmethod
    @contextmanager
    def for_test(
        *,
        metadata: Metadata | None = None,
        propagated: Metadata | None = None,
        timeout: float | None = None,
        user_id: str | None = None,
    ) -> Iterator["Context"]:
        """Makes a context current in a `with` block, so that a test can call a handler. `timeout` cancels nothing.

        `propagated` sets the entries that the handler's calls inherit. Read the items of a generator inside the block.
        """
        fields, _ = read_fields(write_fields(metadata or {}, propagated), 0)
        context = Context(*read_metadata(fields), None if timeout is None else monotonic() + timeout, user_id=user_id)
        token = CURRENT.set(context)
        try:
            yield context
        finally:
            context.has_ended = True
            CURRENT.reset(token)

    @property
    def text_metadata(self) -> dict[str, str]:
        """A copy of the entries of `metadata` that are UTF-8, in the form that OpenTelemetry's `extract` takes."""
        texts = {}
        for name, value in self.metadata.items():
            with suppress(UnicodeDecodeError):
                texts[name] = value.decode()
        return texts

    @property
    def trace_id(self) -> str | None:
        """The 32 hexadecimal digits of the call's trace, if it has a W3C `traceparent`.

        This needs no OpenTelemetry. The tracebacks in the worker's log name the same id.
        """
        entry = self.metadata.get("traceparent", b"")
        # OpenTelemetry's `inject` writes text.
        parts = _TRACEPARENT.fullmatch(entry if isinstance(entry, bytes) else str(entry).encode())
        return parts[1].decode() if parts else None

    def time_left(self) -> float | None:
        """Returns the seconds until the deadline, if there is one."""
        return None if self.deadline is None else max(0.0, self.deadline - monotonic())


def keep_slot() -> Callable[[], None]:
    """Keeps the slot of the current call, if it has one, until the returned function is called on the same loop."""
    context = CURRENT.get()
    if context and context._keep_slot and not context.has_ended:
        return context._keep_slot()
    return lambda: None


@dataclass
class Options:
    """The settings of a stub."""

    timeout: float | None = None
    metadata: MetadataSource = field(default_factory=dict)
    propagated: Metadata = field(default_factory=dict)
    response_metadata: MutableMapping[str, bytes] | None = None

    def __post_init__(self) -> None:
        if self.timeout is not None and not self.timeout <= _TIMEOUT_MAX:
            raise ValueError("invalid timeout: use a number of seconds, up to 30 days")
        self._fixed_fields = write_fields({} if callable(self.metadata) else current(self.metadata), self.propagated)

    def fields(self, inherited: Metadata, added: Metadata | None = None, dropped: Sequence[str] = ()) -> bytes:
        """Returns the fields of a request head, with the current metadata. Warns of `dropped` names that it lacks."""
        if not (inherited or added or dropped) and not callable(self.metadata):
            return self._fixed_fields
        metadata = {**current(self.metadata), **(added or {})}
        if dropped:
            own = {*metadata, *self.propagated, *inherited}
            warn_of_dropped(name for name in dropped if name not in own)
        return write_with_inherited(metadata, self.propagated, inherited)


def current(source: MetadataSource) -> Metadata:
    """Returns the user's entries. A ticket among them was copied from a handler, and belongs to another stream."""
    metadata = source() if callable(source) else source
    return {name: value for name, value in metadata.items() if name not in (TICKET_ENTRY, TICKET_ONLY_ENTRY)}


class Call:
    """The state of an outgoing call that lasts for all its attempts."""

    owner: Owner  # A client sets it when the call starts. A call that is bound to one connection needs none.

    def __init__(self, method: Method[Any], arguments: object, options: Options, config: Config) -> None:
        self.method = method
        self.options = options
        # The connection refuses an oversized message, so that interceptors see the failure.
        self.message: Message = method.encode_within(method.arguments, arguments, config.max_message_size)
        if len(self.message) >= SHARED_BYTES_MIN and isinstance(self.message, bytes):
            self.message = share(self.message, arguments)
        timeout = method.timeout if options.timeout is None else options.timeout
        # The default timeout does not limit a whole stream, so it is no part of `deadline`.
        self.deadline = inf if timeout is None else monotonic() + timeout
        self._inherited: Metadata = {}
        self._dropped: Sequence[str] = ()
        self._repeated: Metadata = {}  # The server's entries that each resumption has.
        self.origin: Origin | None = None  # Identifies the connection of the handler that makes this call.
        self._depth = 0  # The number of handlers that wait for this call.
        self.waits_for_memory = False  # Set once a server has refused the call for lack of memory.
        context = CURRENT.get()
        if context and not context.has_ended:
            self.origin = context._origin
            self._depth = min(context._depth + 1, DEPTH_MAX)
            if not context._runs_to_end:
                self.deadline = min(self.deadline, context.deadline or inf)
            self._inherited = context.propagated
            self._dropped = context._unlisted
            if PRIORITY_ENTRY in context.metadata:
                self._inherited = {PRIORITY_ENTRY: context.metadata[PRIORITY_ENTRY], **self._inherited}
        self.begin(config.timeout if timeout is None else inf)

    def begin(self, start_timeout: float) -> None:
        """Makes this a new call with the current metadata. A resumable stream does so for each resumption."""
        self.fields = self.options.fields(self._inherited, self._repeated, self._dropped)
        self.start_deadline = min(self.deadline, monotonic() + start_timeout)
        self.attempts = Attempts(self.method.idempotent)

    def inherit(self, propagated: Metadata) -> None:
        """Adds propagated entries for `renew_metadata`."""
        self._inherited = {**self._inherited, **propagated}

    def renew_metadata(self, added: Metadata) -> None:
        """Gives further attempts the current metadata, with the entries of interceptors."""
        self.fields = self.options.fields(self._inherited, {**added, **self._repeated})

    def on_started(self, fields: dict[int, bytes]) -> None:
        """Binds the resumptions of a stream to the user for whom it has first started, and to its slot."""
        if self.method.resume is None:
            return
        self.owner.may_renew = False
        with suppress(Violation):
            entries, _ = read_metadata(fields)
            if OWNER_ENTRY in entries:
                self._repeated = {OWNER_ENTRY: entries[OWNER_ENTRY], **self._repeated}
            if TICKET_ENTRY in entries:
                self._repeated = {**self._repeated, TICKET_ENTRY: entries[TICKET_ENTRY]}

    def is_unary(self) -> bool:
        return not (self.method.requests or self.method.streams_responses)

    def head(self, id: int, deadline: float, size_field: int | None = None) -> bytes:
        """Returns the head of a request. `size_field` is the tag of a field for the size of the message."""
        fields = self.fields
        if self._depth:
            fields = with_field(fields, DEPTH_FIELD, bytes([self._depth]))
        if size_field:
            fields = with_field(fields, size_field, U32.pack(len(self.message)))
        time_left_ms = 0
        if deadline < inf:
            time_left = deadline - monotonic()
            time_left_ms = min(int(time_left * 1000) + 1, U32_MAX) if time_left > 0 else 1
        return REQUEST_HEAD.pack(id, time_left_ms, self.method.id) + fields

    def check(self, status: int, fields: dict[int, bytes], message: bytes) -> bytes:
        """Applies the head of a response. Returns its message, or raises its error."""
        if fields and max(fields) >= CRITICAL:
            raise RpcError(ErrorKind.PROTOCOL, Executed.MAYBE, "the response has an unknown field: update the client")
        if self.options.response_metadata is not None:
            with suppress(Violation):
                self.options.response_metadata.update(read_metadata(fields)[0])
        if not status:
            return message
        if status != Status.APPLICATION:
            raise from_status(status, message, fields.get(FORWARDED_FIELD, b""))
        value = self.method.decode(self.method.error, message)
        error = self.method.exception(value, _CLASSES.get(fields.get(CLASS_FIELD, b"")))
        error._received_from = self.method.name
        raise error
