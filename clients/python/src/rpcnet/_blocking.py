"""A client for programs without an event loop. Its own loop runs on a thread."""

import asyncio
import os
import threading
from collections.abc import AsyncIterator, Coroutine, Iterable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from queue import SimpleQueue
from typing import Any, Self, TypeVar

from ._call import Config, Method, Options
from ._client import BaseStub, Client
from ._errors import ErrorKind, Executed, RpcError
from ._signal import wait
from ._streaming import Requests, ResponseStream

T = TypeVar("T")
_END: Any = object()


class BlockingClient:
    """Like `Client`, but its calls block. Any number of threads can use it. `with` connects and closes."""

    def __init__(self, target: str, config: Config | None = None) -> None:
        self._client, self._loop = Client(target, config), asyncio.new_event_loop()
        self._lock, self._is_closed, self._process = threading.Lock(), False, os.getpid()
        self._thread = threading.Thread(target=self._loop.run_forever, name="rpcnet", daemon=True)
        self._thread.start()

    def __enter__(self) -> Self:
        try:
            self._run(self._client.__aenter__())
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Cancels the calls in flight, and ends the thread. Does nothing in a forked process, which lacks both."""
        if os.getpid() != self._process:
            return
        with self._lock:
            was_closed, self._is_closed = self._is_closed, True
        if not was_closed:
            asyncio.run_coroutine_threadsafe(self._close(), self._loop).result()
            self._loop.call_soon_threadsafe(self._loop.stop)
            self._thread.join()
            self._loop.close()

    async def _close(self) -> None:
        await self._client.close()
        # Calls deliver their errors first. A task that waits for a source of requests is cancelled.
        await wait(asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True), 1)

    def _run(self, coroutine: Coroutine[Any, Any, T], executed: Executed = Executed.NO) -> T:
        if os.getpid() != self._process:
            coroutine.close()
            raise RpcError(ErrorKind.CONFIGURATION, executed, "the client was created before a fork: create a new one")
        with self._lock:
            if self._is_closed:
                coroutine.close()
                raise RpcError(ErrorKind.CANCELLED, executed, "the client was closed")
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
        self._client, self.stream = client, stream

    def __enter__(self) -> Self:
        self._client._run(self.stream.__aenter__())
        return self

    def __exit__(self, *_: object) -> None:
        with suppress(RpcError):
            self._client._run(self.stream.aclose())

    def __next__(self) -> T:
        try:
            return self._client._run(self.stream.__anext__(), Executed.MAYBE)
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
