"""The event loop that all blocking clients of a process share. With gevent, a process cannot run a second one."""

import asyncio
import os
import threading
from collections.abc import Coroutine
from typing import Any, Generic, TypeVar

from ._errors import ErrorKind, Executed, RpcError

T = TypeVar("T")
# Both are indexed by the id of the process. A forked child neither uses nor frees its parent's.
_backgrounds: dict[int, "Background"] = {}
_start_locks: dict[int, threading.Lock] = {}


class Background:
    """An event loop on a thread that lasts as long as the process."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self.loop.run_forever, name="rpcnet", daemon=True)
        self._thread.start()

    @staticmethod
    def current() -> "Background":
        """Returns the loop of this process, and starts it if necessary."""
        process = os.getpid()
        if process not in _backgrounds:
            with _start_locks.setdefault(process, threading.Lock()):
                if process not in _backgrounds:
                    _backgrounds[process] = Background()
        return _backgrounds[process]

    def run(self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Waits for a coroutine. An interruption, such as Ctrl-C, cancels it."""
        if threading.get_ident() == self._thread.ident:
            coroutine.close()
            message = "cannot make a blocking call on rpcnet's own thread: a metadata function must not block"
            raise RpcError(ErrorKind.CONFIGURATION, Executed.NO, message)
        job = _Job(coroutine)
        self.loop.call_soon_threadsafe(job.start)
        try:
            job.running.acquire()
        except BaseException:
            self.loop.call_soon_threadsafe(job.cancel)
            raise
        return job.task.result()


class _Job(Generic[T]):
    """A task that a thread waits for. Its lock costs far less than a `concurrent.futures.Future`."""

    def __init__(self, coroutine: Coroutine[Any, Any, T]) -> None:
        self._coroutine = coroutine
        self.running = threading.Lock()
        self.running.acquire()

    def start(self) -> None:
        self.task = asyncio.create_task(self._coroutine)
        self.task.add_done_callback(lambda _: self.running.release())

    def cancel(self) -> None:
        self.task.cancel()
