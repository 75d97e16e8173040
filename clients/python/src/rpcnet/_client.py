"""The client: keeps a connection open, and retries calls when that is safe."""

import asyncio
import contextvars
import random
from collections.abc import Iterable, MutableMapping
from copy import copy
from math import inf
from time import monotonic
from typing import Generic, Self, TypeVar

from ._call import Call, Config, Method, Options, Service
from ._carriers import Target
from ._connection import Connection, before_deadline
from ._errors import ErrorKind, Executed, RpcError, lost
from ._frames import PART_BYTES, Metadata
from ._signal import Signal, wait
from ._streaming import Requests, ResponseStream, start

T = TypeVar("T")
# The pauses between attempts to connect: the first one, the longest while calls wait, and the longest otherwise.
_BACKOFF_MIN, _BACKOFF_WANTED, _BACKOFF_MAX = 0.02, 0.25, 10.0
# The time for cancelled handlers to end, and for their responses to leave.
_STOP_GRACE = 0.25


class Client:
    """A connection to one server, which is opened again whenever it ends. It belongs to one event loop.

    `target` is `tcp://HOST:PORT`, `wss://HOST/PATH`, `ws://HOST/PATH` or `unix:PATH`. A server that has
    `with_calls_to_clients` can call the `services`. The first call connects, unless `async with` has done so.
    """

    def __init__(self, target: str, config: Config | None = None, *, services: Iterable[Service] = ()) -> None:
        handlers = [entry for service in services for entry in service.handlers]
        self.config, self._target, self._handlers = config or Config(), Target(target), {h[0].id: h for h in handlers}
        if len(self._handlers) < len(handlers):
            raise ValueError("a method has two handlers: add each service once")
        self._connection: Connection | None = None
        self._connections: set[Connection] = set()
        self._task: asyncio.Task[None] | None = None
        self._failure: RpcError | None = None  # The error of the last attempt to connect.
        self._lost_at, self._is_closed, self._changed, self._wanted = -inf, False, Signal(), asyncio.Event()

    async def __aenter__(self) -> Self:
        try:
            await wait(self._connected(), self.config.connect_timeout)
            if not self._connection:
                raise self._failure or self._cannot_connect(lost("no answer within the connect timeout"))
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    @property
    def is_connected(self) -> bool:
        return self._connection is not None and not self._connection.refusal

    async def close(self, timeout: float = 0) -> None:
        """Closes the client. Its handlers get `timeout` seconds to finish. Then all calls in flight are cancelled."""
        connections, was_closed, self._is_closed = list(self._connections), self._is_closed, True
        self._changed.set()
        if self._task:
            self._task.cancel()
        try:
            for connection in () if was_closed else connections:
                connection.session.go_away(timeout)
            for limit in (timeout, _STOP_GRACE):
                await wait(asyncio.gather(*(connection.session.idle() for connection in connections)), limit)
                for connection in connections:
                    connection.session.stop()
        finally:
            for connection in connections:
                connection.mux.close(RpcError(ErrorKind.CANCELLED, Executed.MAYBE, "the client was closed"))
        await asyncio.gather(*(connection.socket.closed.wait() for connection in connections if connection.socket))

    async def _call(self, method: Method[T], arguments: object, options: Options, requests: Requests = ()) -> T:
        call = Call(method, arguments, options, self.config.timeout)
        message = None
        if method.requests or len(call.message) > PART_BYTES:
            message = (await start(self._ready, call, requests))[1]
        while message is None:
            connection = self._connection if self._connection and self.is_connected else await self._ready(call)
            try:
                message = call.check(*await connection.unary(call))
            except RpcError as error:
                call.retry_or_raise(error)
                connection.retire(error)
        value: T = method.decode(method.response, message)
        return value

    def _stream(
        self, method: Method[T], values: object, options: Options, requests: Requests = ()
    ) -> ResponseStream[T]:
        return ResponseStream(self._ready, Call(method, values, options, self.config.timeout), requests)

    async def _ready(self, call: Call) -> Connection:
        """Returns a connection for the next attempt of a call."""
        try:
            return await before_deadline(call, self._connected(), f"there is no connection to {self._target.name}")
        except RpcError as error:
            raise error.with_executed(Executed.MAYBE if call.may_have_run else Executed.NO) from self._failure

    async def _connected(self) -> Connection:
        while self._connection is None or self._connection.refusal:
            if self._is_closed:
                raise RpcError(ErrorKind.CANCELLED, Executed.NO, "the client was closed")
            self._task = self._task or asyncio.create_task(self._stay_connected(), context=contextvars.Context())
            self._wanted.set()
            may_be_restarting = monotonic() < self._lost_at + self.config.connect_timeout
            if self._failure and not self.config.wait_for_ready and not may_be_restarting:
                raise self._failure.with_executed(Executed.NO)
            self._changed.clear()
            await self._changed.wait()
        return self._connection

    def _cannot_connect(self, error: RpcError) -> RpcError:
        return RpcError(error.kind, Executed.NO, f"cannot connect to {self._target.name}: {error}")

    async def _stay_connected(self) -> None:
        backoff = 0.0
        while True:
            self._connections.add(connection := Connection(self.config, self._handlers))
            try:
                async with asyncio.timeout(self.config.connect_timeout):
                    await connection.open(self._target)
                self._connection, self._failure, opened_at = connection, None, monotonic()
            except (RpcError, TimeoutError) as error:
                reason = error if isinstance(error, RpcError) else lost("no answer within the connect timeout")
                self._failure = self._cannot_connect(reason)
                connection.mux.close(reason)
            self._wanted.clear()
            self._changed.set()
            while not connection.refusal:
                older = {other for other in self._connections if other is not connection and not other.mux.error}
                for other in older:
                    other.hand_over()
                await wait(connection.retired.wait(), 0.5 if older else None)
            self._connections = {other for other in self._connections if not other.mux.error}
            if not self._failure:
                # A server that closes each connection at once does not reset the backoff.
                self._lost_at = monotonic()
                backoff = 0.0 if self._lost_at - opened_at >= backoff else backoff
            await asyncio.sleep(min(pause := backoff * random.uniform(0.5, 1), _BACKOFF_WANTED))
            await wait(self._wanted.wait(), pause - _BACKOFF_WANTED)
            backoff = min(max(2 * backoff, _BACKOFF_MIN), _BACKOFF_MAX)


class BaseStub(Generic[T]):
    def __init__(self, client: T) -> None:
        self._client, self._options = client, Options()

    def with_options(
        self,
        *,
        timeout: float | None = None,
        metadata: Metadata | None = None,
        propagated: Metadata | None = None,
        response_metadata: MutableMapping[str, bytes] | None = None,
    ) -> Self:
        """Returns a copy with further options. `timeout` limits each whole call, in seconds.

        `metadata` and `propagated` are added to the requests, and handlers pass the latter on to their own calls. The
        metadata of responses is stored in `response_metadata`.
        """
        stub, old = copy(self), self._options
        kept = {name: value for name, value in old.metadata.items() if name not in (propagated or {})}
        entries = {**kept, **(metadata or {})}, {**old.propagated, **(propagated or {})}
        captured = old.response_metadata if response_metadata is None else response_metadata
        stub._options = Options(old.timeout if timeout is None else timeout, *entries, captured)
        return stub


class Stub(BaseStub[Client]):
    """The base class of generated clients."""
