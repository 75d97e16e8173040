"""The stream of requests that a handler reads."""

import asyncio
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any, TypeVar

from . import _frames as wire
from ._call import Method
from ._errors import ErrorKind, Executed, RpcError
from ._intake import Intake
from ._progress import Progress
from ._yielding import TimeSlice

T_co = TypeVar("T_co", covariant=True)


class RequestStream(AsyncIterator[T_co], Iterator[T_co]):
    """The requests of a call. An `async def` handler reads them with `async for`, and a plain one with `for`.

    Unlike a generator, it does not look complete after a failed or cancelled read.

    A handler can use `asyncio.wait_for(anext(requests), timeout)`: the stream stays open after the timeout.
    """

    def __init__(
        self,
        method: Method[Any],
        intake: Intake,
        on_blocking_read: Callable[[], None],
        progress: Progress | None = None,
    ) -> None:
        assert method.requests
        self._method = method
        self._codec = method.requests
        self._intake = intake
        self._on_blocking_read = on_blocking_read
        self._progress = progress
        self._slice = TimeSlice()
        self._loop_thread = threading.get_ident()
        self._turn = asyncio.Lock()
        self._end: Exception | None = None

    async def __anext__(self) -> T_co:
        async with self._turn:
            if self._end:
                raise self._end.with_traceback(None)
            try:
                return await self._read()
            except Exception as end:
                self._end = end
                raise

    def __next__(self) -> T_co:
        if threading.get_ident() == self._loop_thread:
            raise TypeError("cannot wait for a request on the event loop: use `async for`, or a plain generator")
        try:
            return asyncio.run_coroutine_threadsafe(self._read_for_thread(), self._intake.stream.mux.loop).result()
        except StopAsyncIteration:
            raise StopIteration from None

    async def _read_for_thread(self) -> T_co:
        self._on_blocking_read()
        return await anext(self)

    async def _read(self) -> T_co:
        if self._intake.stream.inbox:
            if self._progress:
                self._progress.on_read()
            # A handler that computes between its reads would otherwise hold up all other calls, and the reports.
            if self._slice.is_over():
                await self._slice.renew()
        kind, message = await self._intake.read_item()
        if kind == wire.END:
            raise StopAsyncIteration
        if kind == wire.TOO_LARGE:
            raise RpcError(ErrorKind.MESSAGE_TOO_LARGE, Executed.YES, "a request exceeds `max_message_size`")
        request: T_co = self._method.decode(self._codec, message)
        return request
