"""A client for programs without an event loop."""

import sys
import threading
from collections.abc import Coroutine, Iterable, Iterator
from contextlib import suppress
from typing import Any, Self, TypeVar

from ._attempts import Attempt, unary_attempt
from ._background import Background
from ._call import Call, Method, Options
from ._calling import perform
from ._client import BaseStub, Client, timeout_at_exit
from ._config import Config
from ._direct import try_call
from ._errors import ErrorKind, Executed, RpcError, closed, exiting
from ._interceptors import Interceptor
from ._owner import Owner
from ._reconnect import Reconnector
from ._streaming import ResponseStream

T = TypeVar("T")
# The number of further items that a read decodes if they have arrived, which saves changes of threads.
_ITEMS_AHEAD = 64


class BlockingClient:
    """Like `Client`, but its calls block. Any number of threads can use it. `with` connects and closes.

    It also works with gevent. All blocking clients share one background thread. The `interceptors` are `async def`
    functions, as for `Client`. They run on that thread's event loop with the caller's context variables, so use
    `asyncio.to_thread` in them for work that blocks.

    While the program exits:

    - Calls complete in a thread that outlives the main thread, and in an `atexit` handler. Python 3.12.0 to 3.12.2
      start no threads in `atexit`, so a call there can fail as `CANCELLED` unless the client is connected.
    - In a `__del__` that runs while the interpreter frees its modules, a call fails at once as `CANCELLED`, and
      `close()` does nothing. An asynchronous call fails there too if it needs a thread to connect.
    - A call in a daemon thread is abandoned with the thread.
    """

    def __init__(self, target: str, config: Config | None = None, *, interceptors: Iterable[Interceptor] = ()) -> None:
        self._client = Client(target, config, interceptors=interceptors)
        self._is_closed = False

    def __enter__(self) -> Self:
        Background.current().run(self._client.__aenter__())
        return self

    def __exit__(self, *exception: object) -> None:
        self.close(timeout_at_exit(exception))

    @property
    def user(self) -> str | None:
        """The user of the latest connection, like `Client.user`."""
        return self._client._links.user(loop=None)

    @property
    def is_unauthenticated(self) -> bool:
        """Whether the server has refused the login of the open connection."""
        return self._client._links.is_unauthenticated(loop=None)

    def reconnect(self) -> None:
        """Replaces the connection like `Client.reconnect`."""
        Background.current().run(self._client.reconnect())

    def close(self, timeout: float | None = None) -> None:
        """Closes the client like `Client.close`. It stays open in the other processes of a fork."""
        # At the end of the program, the loop's thread no longer runs.
        if self._is_closed or sys.is_finalizing():
            return
        try:
            # Other threads can read their streams meanwhile.
            Background.current().run(self._client._close(timeout, threading.current_thread()))
        finally:
            self._is_closed = True

    def _call(self, method: Method[T], arguments: object, options: Options, requests: Iterable[Any] = ()) -> T:
        call = Call(method, arguments, options, self._client.config)
        value: T = method.decode(method.response, self._perform(call, requests))
        return value

    def _perform(self, call: Call, requests: Iterable[Any]) -> bytes:
        background = Background.current()
        reconnector = self._client._reconnector
        call.owner = Owner(reconnector.logins)
        # Interceptors run on the loop.
        connection = None if self._client._interceptors else reconnector.usable()
        # After a fork, the connection is the parent's.
        if connection and connection.mux.loop is background.loop and (sent := try_call(background, connection, call)):
            if sent.message:
                return sent.message
            try:
                return background.run(_complete(reconnector, sent))
            except BaseException:
                # An interruption can cancel the task before its first step.
                background.loop.call_soon_threadsafe(sent.close)
                raise
        return background.run(self._client._perform(call, requests, call.owner))

    def _stream(
        self, method: Method[T], values: object, options: Options, items: Iterable[Any] = ()
    ) -> "BlockingStream[T]":
        return BlockingStream(self, self._client._stream(method, values, options, items))


async def _complete(reconnector: Reconnector, sent: Attempt) -> bytes:
    attempt = await perform(reconnector, sent.call, unary_attempt, sent=sent)
    attempt.close()
    return attempt.message


class BlockingStream(Iterator[T]):
    """Reads the `ResponseStream` in `stream` with `with` and `for`.

    A read also decodes up to 64 further items that have already arrived. Leaving `with`, `close` and dropping the
    stream all cancel the call. At the end of the stream, `next` raises `StopIteration`.
    """

    def __init__(self, client: BlockingClient, stream: ResponseStream[T]) -> None:
        self._client = client
        self._background = Background.current()
        self.stream = stream
        # With gevent, the loop runs only while the reader waits for it.
        if self._background.can_run_here or sys.platform == "win32":
            stream._responses.ahead_max = _ITEMS_AHEAD

    def __enter__(self) -> Self:
        self._run(self.stream._responses.enter(threading.current_thread()), Executed.NO)
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __next__(self) -> T:
        return self.next()

    def close(self) -> None:
        """Cancels the call unless it has ended. Any thread can close the stream."""
        with suppress(RpcError):
            self._run(self.stream.aclose(), Executed.MAYBE)

    def next(self, timeout: float | None = None) -> T:
        """Returns the next item. Raises `ReadTimeout` if there is none within `timeout` seconds, and keeps the call."""
        self._check(Executed.MAYBE)
        if timeout is None or timeout >= 0:
            try:
                return self.stream._responses.take_ahead(threading.current_thread())
            except IndexError:
                pass
        try:
            item: T = self._run(self.stream._responses.next(threading.current_thread(), timeout), Executed.MAYBE)
        except StopAsyncIteration:
            raise StopIteration from None
        return item

    def _run(self, step: Coroutine[Any, Any, Any], executed: Executed) -> Any:
        try:
            self._check(executed)
        except RpcError:
            step.close()
            raise
        return self._background.run(step)

    def _check(self, executed: Executed) -> None:
        if self._client._is_closed:
            raise closed(executed)
        if sys.is_finalizing():
            raise exiting().with_executed(executed)
        if self._background is not Background.current():
            raise RpcError(ErrorKind.CONFIGURATION, executed, "the stream was created before a fork: make a new call")


class BlockingStub(BaseStub[BlockingClient]):
    """The base class of generated blocking clients."""
