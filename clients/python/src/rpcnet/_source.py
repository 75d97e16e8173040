"""Takes the requests of a streaming call from their source, and writes them to its stream."""

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterable, Callable, Collection, Iterable, Iterator
from math import inf
from time import monotonic
from typing import Any

from ._sharing import Message
from ._threads import WorkThread, call_soon

Requests = AsyncIterable[Any] | Iterable[Any]
# The size of the requests after which a thread waits for room in the stream.
_RUN_BYTES = 16 << 10
_END: Any = object()


class Source:
    """`encode` may run on another thread. `write` runs on the event loop."""

    def __init__(self, encode: Callable[[Any], Message], write: Callable[[Message], None]) -> None:
        # From this time on, the stream is flushed after each request, before the next one is taken.
        self.flush_at = -inf
        self._encode = encode
        self._write = write
        self._loop = asyncio.get_running_loop()
        self._ready: deque[Message] = deque()  # Encoded by the thread, and not written yet.
        self._is_write_due = False
        self._is_closed = False
        self._last_size = 0

    async def write_all(self, requests: Requests) -> AsyncGenerator[int, None]:
        """Yields the size of the last written request whenever the stream may need a flush, or be full."""
        if isinstance(requests, AsyncIterable):
            async for request in requests:
                yield self._write_now(request)
        elif isinstance(requests, Collection) and type(requests).__module__ == "builtins":
            for request in requests:
                yield self._write_now(request)
        else:
            # Any other iterable may block.
            with WorkThread() as thread:
                iterator = await thread.run(iter, requests)
                while await self._write_run(thread, iterator):
                    yield self._last_size

    def _write_now(self, request: object) -> int:
        message = self._encode(request)
        self._write(message)
        return len(message)

    async def _write_run(self, thread: WorkThread, iterator: Iterator[Any]) -> bool:
        """Writes a run of requests, because a change of threads costs more than many small ones."""
        try:
            has_more = await thread.run(self._take_run, iterator)
        except BaseException:
            self._is_closed = True
            raise
        self._write_ready()
        return has_more

    def _take_run(self, iterator: Iterator[Any]) -> bool:
        """Runs on the thread. Returns false at the end of the requests."""
        size = 0
        while not self._is_closed and (request := next(iterator, _END)) is not _END:
            # The source may change the request once it continues.
            message = self._encode(request)
            self._ready.append(message)
            size += len(message)
            if size >= _RUN_BYTES or monotonic() >= self.flush_at:
                return True
            # The source may wait for the response to this request.
            if not self._is_write_due:
                self._is_write_due = True
                call_soon(self._loop, self._write_ready)
        return False

    def _write_ready(self) -> None:
        self._is_write_due = False
        while self._ready and not self._is_closed:
            message = self._ready.popleft()
            self._write(message)
            self._last_size = len(message)
