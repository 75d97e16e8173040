"""The client, and the base class of the generated stubs that use it."""

import asyncio
import weakref
from abc import ABC, abstractmethod
from collections.abc import Iterable, MutableMapping
from copy import copy
from functools import partial
from typing import Generic, Self, TypeVar

from ._attempts import Consumer, unary_attempt
from ._call import Call, MetadataSource, Method, Options, Service, current
from ._calling import perform
from ._config import Config
from ._connection_source import ConnectionSource
from ._errors import ErrorKind, Executed, RpcError
from ._frames import Metadata
from ._host import Host
from ._intercepted import check_interceptors
from ._interceptors import Chain, Interceptor
from ._links import Links
from ._owner import Owner
from ._propagation import PRIORITY_ENTRY
from ._reconnect import Reconnector
from ._source import Requests
from ._streaming import ResponseStream
from ._target import Target
from ._yielding import yield_if_unsent

T = TypeVar("T")
_PRIORITIES = range(-128, 128)


class Channel(ABC):
    """Makes the calls of generated clients: a `Client`, or the result of `Worker.channel`."""

    def __init__(self, config: Config, interceptors: Iterable[Interceptor]) -> None:
        self._interceptors = tuple(interceptors)
        check_interceptors(self._interceptors)
        self.config = config

    @abstractmethod
    def _current_reconnector(self) -> ConnectionSource:
        """Returns the connections for a call on the running loop. Raises `RpcError` if no call can be made."""

    async def _call(self, method: Method[T], arguments: object, options: Options, requests: Requests = ()) -> T:
        try:
            call = Call(method, arguments, options, self.config)
            message = await self._perform(call, requests)
        except Exception as error:
            await yield_if_unsent(error)
            raise
        value: T = method.decode(method.response, message)
        return value

    async def _perform(self, call: Call, requests: Requests, owner: Owner | None = None) -> bytes:
        """Returns the message of the response. `owner` is that of a call that has started on another thread."""
        reconnector = self._current_reconnector()
        # After a fork, the other thread has seen the parent's logins.
        call.owner = owner if owner and owner.logins is reconnector.logins else Owner(reconnector.logins)
        new_attempt = partial(unary_attempt, requests=requests) if call.method.requests else unary_attempt
        if self._interceptors:
            chain = Chain(self._interceptors, call, reconnector.target, partial(perform, reconnector, call, new_attempt))
            attempt = await chain.run()
            chain.outgoing._end(None)
        else:
            attempt = await perform(reconnector, call, new_attempt)
        attempt.close()
        return attempt.message

    def _stream(
        self, method: Method[T], values: object, options: Options, requests: Requests = ()
    ) -> ResponseStream[T]:
        call = Call(method, values, options, self.config)
        return ResponseStream(self._current_reconnector, call, requests, self._interceptors)


class Client(Channel):
    """A connection to one server, which is opened again whenever it ends.

    `target` is `tcp://HOST:PORT`, `wss://HOST/PATH`, `ws://HOST/PATH` or `unix:PATH`. A server that has
    `with_calls_to_clients` can call the `services`. The first call connects, unless `async with` has done so.
    The `interceptors` run around each call, the first one outermost.

    Each event loop and each forked process that uses the client gets its own connection. A client without services
    closes when it is dropped.

    Retries, deadlines, backpressure and resumable streams follow the rules of Rust's `Client`. A call fails as
    `UNKNOWN_METHOD` if it would lose data because the server has another version of the service. If a director has no
    worker, a call fails as `NO_WORKER` without having run, but a resumable stream that has started keeps trying. The
    logger `rpcnet` reports changes of the connection at the level `INFO`.

    A call belongs to the user who started it, and is never sent as another user. If the token of a resumable stream
    expires, the stream continues with the current `metadata`, provided that it is for the same user.

    The end of `async with` calls `close()`. If a cancellation or Ctrl-C ends the block, calls in flight are not waited
    for. A dropped client closes only after its last stream has ended. At the connection's limit of calls, calls from
    the server wait too: no capacity is reserved for them.
    """

    def __init__(
        self,
        target: str,
        config: Config | None = None,
        *,
        services: Iterable[Service] = (),
        interceptors: Iterable[Interceptor] = (),
    ) -> None:
        super().__init__(config or Config(), interceptors)
        services = [Service(list(service.handlers)) for service in services]
        self._links = Links(partial(_new_reconnector, Target(target), self.config, services))
        if not services:
            weakref.finalize(self, self._links.close).atexit = False

    async def __aenter__(self) -> Self:
        try:
            await self._connect()
        except BaseException:
            await self.close(0)
            raise
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close(timeout_at_exit(exception))

    @property
    def is_connected(self) -> bool:
        """Whether a new call would be sent at once."""
        return self._links.is_connected()

    @property
    def user(self) -> str | None:
        """The user of the latest connection, to whom new calls belong. An outage keeps it; `reconnect` clears it."""
        return self._links.user(_running_loop())

    @property
    def is_unauthenticated(self) -> bool:
        """Whether the server has refused the login of the open connection.

        Public methods still work on such a connection.
        """
        return self._links.is_unauthenticated(_running_loop())

    async def reconnect(self) -> None:
        """Replaces the connection, as after a login or logout. Raises `RpcError` if no new one can be opened.

        The calls in flight complete on the old connection. A refused login is no error: see `is_unauthenticated`.
        Other event loops replace their connections without being waited for.
        """
        self._links.restart()
        await self._connect()

    @property
    def _reconnector(self) -> Reconnector:
        """The reconnector of the loop that was the last to begin using the client."""
        return self._links.newest

    def _current_reconnector(self) -> Reconnector:
        return self._links.current()

    async def close(self, timeout: float | None = None) -> None:
        """Closes the client. New calls fail, and the calls in flight complete, in both directions.

        Calls that outlast `timeout` are cancelled. Without it, a call has until its deadline; handlers and calls
        without a deadline have `Config.timeout`. Resumable streams are not waited for, nor are those that the closing
        task was reading. Calls on other event loops complete without being waited for.

        The streams that are not waited for fail as `CANCELLED`.
        """
        await self._close(timeout, asyncio.current_task())

    async def _close(self, timeout: float | None, closer: Consumer) -> None:
        if reconnector := self._links.close(asyncio.get_running_loop()):
            await reconnector.finish(timeout, closer)

    async def _connect(self) -> None:
        reconnector = self._links.current()
        try:
            # Without `wait_for_ready`, the first attempt decides, and it has a timeout of its own.
            async with asyncio.timeout(self.config.connect_timeout if self.config.wait_for_ready else None):
                await reconnector.ready()
        except TimeoutError:
            message = f"cannot connect to {reconnector.target.name}: no answer within the connect timeout"
            raise reconnector.failure or RpcError(ErrorKind.CONNECTION, Executed.NO, message) from None


def timeout_at_exit(exception: tuple[object, ...]) -> float | None:
    """Returns the timeout of `close` at the end of a block. A cancellation or Ctrl-C does not wait for calls."""
    is_interrupted = any(isinstance(part, asyncio.CancelledError | KeyboardInterrupt) for part in exception)
    return 0 if is_interrupted else None


def _running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def _new_reconnector(target: Target, config: Config, services: list[Service]) -> Reconnector:
    return Reconnector(target, config, Host(services, config))


class BaseStub(Generic[T]):
    def __init__(self, client: T) -> None:
        self._client = client
        self._options = Options()

    def with_options(
        self,
        *,
        timeout: float | None = None,
        metadata: MetadataSource | None = None,
        propagated: Metadata | None = None,
        response_metadata: MutableMapping[str, bytes] | None = None,
        priority: int | None = None,
    ) -> Self:
        """Returns a copy with further options. `timeout` limits each whole call, in seconds.

        `metadata` and `propagated` are added to the requests. Directors pass the latter on to their workers.
        `metadata` can be a function, which runs for each call and each resumption, and must not block. The metadata of
        responses is stored in `response_metadata`. Among calls that wait for a slot at a director, a higher
        `priority` goes first. It is between -128 and 127, and by default 0, or that of the handler's own call.

        The calls of a handler inherit only some of the `propagated` entries: see `Context`.
        """
        if priority is not None:
            if not isinstance(priority, int) or priority not in _PRIORITIES:
                raise ValueError("invalid `priority`: use a whole number from -128 to 127")
            metadata = _merge(metadata or {}, {PRIORITY_ENTRY: f"{priority:d}"}, without=set())
        old = self._options
        stub = copy(self)
        stub._options = Options(
            timeout=old.timeout if timeout is None else timeout,
            metadata=_merge(old.metadata, {} if metadata is None else metadata, without=set(propagated or ())),
            propagated={**old.propagated, **(propagated or {})},
            response_metadata=old.response_metadata if response_metadata is None else response_metadata,
        )
        return stub


def _merge(old: MetadataSource, added: MetadataSource, without: set[str]) -> MetadataSource:
    """Returns `old` without some names, and with the entries of `added`. It is a function if one of them is."""
    fixed_or_function = added if callable(added) else dict(added)

    def merged() -> Metadata:
        kept = {name: value for name, value in current(old).items() if name not in without}
        return {**kept, **current(fixed_or_function)}

    return merged if callable(old) or callable(added) else merged()


class Stub(BaseStub[Channel]):
    """The base class of generated clients.

    For a trait `Numbers`, the generated module has these classes, and passes `mypy --strict`:

    - `NumbersClient` makes calls through a `Client`, or through the result of `Worker.channel`.
    - `NumbersBlockingClient` makes calls through a `BlockingClient`.
    - `NumbersHandler` is the protocol that a class with handlers implements.
    - `NumbersServer` wraps such a class for a `Worker`, or for the `services` of a `Client`.

    Symbols in names are spelled out: the variant `<=` becomes `Op.LT_EQ`, and the field `@id` becomes `at_id`. If
    several fields, variants or methods would get the same Python name, each gets a suffix that depends only on its own
    name. The CLI warns if two types would get the same name.

    A call encodes its arguments when it starts, so later changes to them have no effect. Calls that wait for the server
    share a `bytes` argument of 8 KiB or more, also as a field of a struct or as one of the first items of a list. Each
    call has its own copy of other values, such as a `bytearray`, a `str` or a NumPy array.

    A stream of requests is the last argument. If it raises an exception, the call is cancelled, and the caller gets the
    exception. A plain iterator is read on a thread, so it may block. Each request is sent before the next is taken,
    except that requests within 1 ms share a write. So if an asynchronous generator blocks the event loop, only the
    requests of the last millisecond are delayed. Deadlines and cancellations take effect between its items.

    NumPy is required only for Rust's `Tensor<T>`, and a module without a tensor does not import it. The package's extra
    `numpy` installs it.

    - For a number or a `bool`, you can pass a NumPy scalar, such as the result of `argmax()`.
    - For a sequence, also a nested one, you can pass a NumPy array, an `array.array`, or a `memoryview` of numbers
      larger than a byte. A handler can return an array too. The receiver gets a `list`. mypy accepts arrays for
      arguments and fields.
    - For `Bytes` or `Vec<u8>`, you can pass a one-dimensional array of `uint8`. The receiver gets `bytes`.
    - For a `Tensor<T>`, pass a NumPy array, which can be transposed, sliced or big-endian. The receiver gets a writable
      array. Generated classes compare their arrays with `numpy.array_equal`.

    Integers must keep their value when they are converted. Floats are rounded, but never to an integer or to infinity.
    Booleans are not numbers. Prefer tensors for large arrays: an `f32` takes 5 bytes in a list and 4 in a tensor, and a
    received list needs a Python object for each number.
    """
