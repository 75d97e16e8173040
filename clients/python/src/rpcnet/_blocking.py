"""A client for programs without an event loop. Its own loop runs on a thread."""

import asyncio
import os
import threading
from collections.abc import AsyncIterator, Coroutine, Iterable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from queue import SimpleQueue
from typing import Any, Self, TypeVar

from ._attempts import Requests
from ._call import Method, Options
from ._client import BaseStub, Client, timeout_at_exit
from ._config import Config
from ._errors import ErrorKind, Executed, RpcError, closed
from ._signal import wait
from ._streaming import ResponseStream

T = TypeVar("T")
_END: Any = object()


class BlockingClient:
    """Like `Client`, but its calls block. Any number of threads can use it. `with` connects and closes."""

    def __init__(self, target: str, config: Config | None = None) -> None:
        self._client = Client(target, config)
        self._loop = asyncio.new_event_loop()
        self._lock = threading.Lock()
        self._is_closed = False
        self._process = os.getpid()
        self._thread = threading.Thread(target=self._loop.run_forever, name="rpcnet", daemon=True)
        self._thread.start()

    def __enter__(self) -> Self:
        try:
            self._run(self._client.__aenter__())
        except BaseException:
            self.close(0)
            raise
        return self

    def __exit__(self, *exception: object) -> None:
        self.close(timeout_at_exit(exception))

    def close(self, timeout: float | None = None) -> None:
        """Closes the client like `Client.close`, and ends the thread. Does nothing in a forked process."""
        if os.getpid() != self._process:
            return
        try:
            # Other threads can read their streams meanwhile.
            with suppress(RpcError):
                self._run(self._client._close(timeout, threading.current_thread()))
        finally:
            self._stop_thread()

    def _stop_thread(self) -> None:
        with self._lock:
            if self._is_closed:
                return
            self._is_closed = True
        asyncio.run_coroutine_threadsafe(self._end_tasks(), self._loop).result()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    async def _end_tasks(self) -> None:
        await self._client.close(0)
        # Calls deliver their errors first. A task that waits for a source of requests is cancelled.
        await wait(asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True), 1)

    def _run(self, coroutine: Coroutine[Any, Any, T], executed: Executed = Executed.NO) -> T:
        if os.getpid() != self._process:
            coroutine.close()
            raise RpcError(ErrorKind.CONFIGURATION, executed, "the client was created before a fork: create a new one")
        with self._lock:
            if self._is_closed:
                coroutine.close()
                raise closed(executed)
            result = asyncio.run_coroutine_threadsafe(coroutine, self._loop)
        try:
            return result.result()
        finally:
            result.cancel()  # KeyboardInterrupt cancels the call.

    def _call(self, method: Method[T], arguments: object, options: Options, requests: Iterable[Any] = ()) -> T:
        return self._run(self._client._call(method, arguments, options, _unblocked(requests)))

    def _stream(
        self, method: Method[T], values: object, options: Options, items: Iterable[Any] = ()
    ) -> "BlockingStream[T]":
        return BlockingStream(self, self._client._stream(method, values, options, _unblocked(items)))


class BlockingStream(Iterator[T]):
    """Reads the `ResponseStream` in `stream` with `with` and `for`."""

    def __init__(self, client: BlockingClient, stream: ResponseStream[T]) -> None:
        self._client = client
        self.stream = stream

    def __enter__(self) -> Self:
        self._client._run(self.stream._enter(threading.current_thread()))
        return self

    def __exit__(self, *_: object) -> None:
        with suppress(RpcError):
            self._client._run(self.stream.aclose())

    def __next__(self) -> T:
        try:
            return self._client._run(self.stream._next(threading.current_thread()), Executed.MAYBE)
        except StopAsyncIteration:
            raise StopIteration from None


class BlockingStub(BaseStub[BlockingClient]):
    """The base class of generated blocking clients."""


def _unblocked(requests: Iterable[Any]) -> Requests:
    return requests if isinstance(requests, list | tuple | range) else _read_on_thread(iter(requests))


async def _read_on_thread(requests: Iterator[Any]) -> AsyncIterator[Any]:
    """Reads an iterator that may block. An executor's thread would keep the process from ending in that case."""
    wanted: SimpleQueue[Future[Any] | None] = SimpleQueue()

    def read() -> None:
        while (result := wanted.get()) and result.set_running_or_notify_cancel():
            try:
                result.set_result(next(requests, _END))
            except Exception as error:  # noqa: BLE001
                result.set_exception(error)

    threading.Thread(target=read, name="rpcnet-requests", daemon=True).start()
    try:
        while True:
            wanted.put(result := Future[Any]())
            if (request := await asyncio.wrap_future(result)) is _END:
                return
            yield request
    finally:
        wanted.put(None)
