"""The client, and the base class of the generated stubs that use it."""

import asyncio
from collections.abc import Iterable, MutableMapping
from copy import copy
from functools import partial
from typing import Generic, Self, TypeVar

from ._attempts import Consumer, Requests, unary_attempt
from ._call import Call, MetadataSource, Method, Options, Service, current
from ._calling import perform
from ._config import Config
from ._errors import ErrorKind, Executed, RpcError, closed
from ._frames import Metadata
from ._reconnect import Reconnector
from ._serving import Handlers
from ._streaming import ResponseStream
from ._target import Target

T = TypeVar("T")


class Client:
    """A connection to one server, which is opened again whenever it ends. It belongs to one event loop.

    `target` is `tcp://HOST:PORT`, `wss://HOST/PATH`, `ws://HOST/PATH` or `unix:PATH`. A server that has
    `with_calls_to_clients` can call the `services`. The first call connects, unless `async with` has done so.
    """

    def __init__(self, target: str, config: Config | None = None, *, services: Iterable[Service] = ()) -> None:
        self.config = config or Config()
        self._reconnector = Reconnector(Target(target), self.config, _handlers_of(services))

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
        return self._reconnector.usable() is not None

    async def close(self, timeout: float | None = None) -> None:
        """Closes the client. New calls fail, and the calls in flight complete, in both directions.

        Calls that outlast `timeout` are cancelled. Without it, a call has until its deadline; handlers and calls
        without a deadline have `Config.timeout`. Resumable streams are not waited for, nor are those that the closing
        task was reading.
        """
        await self._close(timeout, asyncio.current_task())

    async def _close(self, timeout: float | None, closer: Consumer) -> None:
        connections = self._reconnector.close()
        try:
            await asyncio.gather(*(connection.finish(timeout, closer) for connection in connections))
        finally:
            for connection in connections:
                connection.mux.close(closed(Executed.MAYBE))
        for connection in connections:
            if connection.socket:
                await connection.socket.closed.wait()

    async def _connect(self) -> None:
        reconnector = self._reconnector
        try:
            # Without `wait_for_ready`, the first attempt decides, and it has a timeout of its own.
            async with asyncio.timeout(self.config.connect_timeout if self.config.wait_for_ready else None):
                await reconnector.ready()
        except TimeoutError:
            message = f"cannot connect to {reconnector.target.name}: no answer within the connect timeout"
            raise reconnector.failure or RpcError(ErrorKind.CONNECTION, Executed.NO, message) from None

    async def _call(self, method: Method[T], arguments: object, options: Options, requests: Requests = ()) -> T:
        call = Call(method, arguments, options, self.config.timeout)
        new_attempt = partial(unary_attempt, requests=requests) if method.requests else unary_attempt
        attempt = await perform(self._reconnector, call, new_attempt)
        attempt.close()
        value: T = method.decode(method.response, attempt.message)
        return value

    def _stream(
        self, method: Method[T], values: object, options: Options, requests: Requests = ()
    ) -> ResponseStream[T]:
        return ResponseStream(self._reconnector, Call(method, values, options, self.config.timeout), requests)


def timeout_at_exit(exception: tuple[object, ...]) -> float | None:
    """Returns the timeout of `close` at the end of a block. A cancellation or Ctrl-C does not wait for calls."""
    is_interrupted = any(isinstance(part, asyncio.CancelledError | KeyboardInterrupt) for part in exception)
    return 0 if is_interrupted else None


def _handlers_of(services: Iterable[Service]) -> Handlers:
    handlers: Handlers = {}
    for service in services:
        for method, handler in service.handlers:
            if method.id in handlers:
                raise ValueError("a method has two handlers: add each service once")
            handlers[method.id] = (method, handler)
    return handlers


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
    ) -> Self:
        """Returns a copy with further options. `timeout` limits each whole call, in seconds.

        `metadata` and `propagated` are added to the requests, and handlers pass the latter on to their own calls.
        `metadata` can be a function, which runs for each call and each resumption, and must not block. The metadata of
        responses is stored in `response_metadata`.
        """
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


class Stub(BaseStub[Client]):
    """The base class of generated clients."""
