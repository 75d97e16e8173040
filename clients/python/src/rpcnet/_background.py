"""The event loop that all blocking clients of a process share. With gevent, a process cannot run a second one."""

import asyncio
import os
import selectors
import sys
import threading
from collections.abc import Callable, Coroutine, Mapping
from contextlib import suppress
from typing import Any, Generic, TypeVar

from ._errors import ErrorKind, Executed, RpcError
from ._threads import check_threads_run, start_thread

T = TypeVar("T")
# Both are indexed by the id of the process. A forked child neither uses nor frees its parent's.
_backgrounds: dict[int, "Background"] = {}
_start_locks: dict[int, threading.Lock] = {}
# On Windows, Ctrl-C takes effect only after a wait for a lock. -1 means no timeout.
_INTERRUPT_INTERVAL = 0.1 if sys.platform == "win32" else -1


class Background:
    """An event loop on a thread that lasts as long as the process."""

    def __init__(self) -> None:
        # The permission to use the loop's objects. The loop's thread has it, except while it waits for events.
        self._turn = threading.Lock()
        self._turn.acquire()
        self._guest: int | None = None  # The other thread that has the turn.
        selector = _YieldingSelector(self._turn)
        self.can_run_here = selector.follows_changes
        self.loop = _Loop(selector)
        # The debug mode would refuse the calls of `run_here`.
        self.loop.set_debug(False)
        self._thread = threading.Thread(target=self._run_loop, name="rpcnet", daemon=True)
        try:
            start_thread(self._thread)
        except RpcError:
            self.loop.close()
            raise

    def _run_loop(self) -> None:
        while True:
            # A task that raises one of these also stops its loop. The thread that waits for the task raises it again.
            with suppress(KeyboardInterrupt, SystemExit):
                self.loop.run_forever()

    @staticmethod
    def current() -> "Background":
        """Returns the loop of this process, and starts it if necessary."""
        process = os.getpid()
        if process not in _backgrounds:
            check_threads_run()
            with _start_locks.setdefault(process, threading.Lock()):
                if process not in _backgrounds:
                    _backgrounds[process] = Background()
        return _backgrounds[process]

    def run(self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Waits for a coroutine. An interruption, such as Ctrl-C, cancels it."""
        try:
            self._check_thread()
        except RpcError:
            coroutine.close()
            raise
        job = _Job(coroutine)
        self.loop.call_soon_threadsafe(job.start)
        try:
            while not job.running.acquire(timeout=_INTERRUPT_INTERVAL):
                pass
        except BaseException:
            self.loop.call_soon_threadsafe(job.cancel)
            raise
        return job.task.result()

    def run_here(self, function: Callable[[T], None], argument: T) -> None:
        """Runs a callback on the calling thread, between two iterations of the loop. It must not block."""
        self._check_thread()
        with self._turn:
            try:
                self._guest = threading.get_ident()
                self.loop.has_new_work = False
                function(argument)
            finally:
                self._guest = None
                if self.loop.has_new_work:
                    self.loop.call_soon_threadsafe(lambda: None)

    def _check_thread(self) -> None:
        check_threads_run()
        if threading.get_ident() in (self._thread.ident, self._guest):
            message = "cannot make a blocking call from code that rpcnet has called or that interrupts it: use a thread"
            raise RpcError(ErrorKind.CONFIGURATION, Executed.NO, message)


class _Loop(asyncio.SelectorEventLoop):
    """Notes each new callback and timer, because the loop does not notice them while it waits."""

    has_new_work = False

    def call_soon(self, *arguments: Any, **keywords: Any) -> asyncio.Handle:  # type: ignore[override]
        self.has_new_work = True
        return super().call_soon(*arguments, **keywords)

    def call_at(self, *arguments: Any, **keywords: Any) -> asyncio.TimerHandle:  # type: ignore[override]
        self.has_new_work = True
        return super().call_at(*arguments, **keywords)


class _YieldingSelector(selectors.BaseSelector):
    """The system's selector, which releases a lock while it waits."""

    def __init__(self, turn: threading.Lock) -> None:
        self._turn = turn
        self._selector = selectors.DefaultSelector()
        # Only these apply a change to a wait that has begun. gevent has its own selector.
        self.follows_changes = type(self._selector).__name__ in ("EpollSelector", "KqueueSelector")

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        self._turn.release()
        try:
            events = self._selector.select(timeout)
        finally:
            self._turn.acquire()
        # asyncio would remove the current reader of a socket if an event named a replaced one.
        keys = self._selector.get_map()
        return [(key, mask) for key, mask in events if keys.get(key.fd) is key]

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        return self._selector.register(fileobj, events, data)

    def unregister(self, fileobj: Any) -> selectors.SelectorKey:
        return self._selector.unregister(fileobj)

    def get_map(self) -> Mapping[Any, selectors.SelectorKey]:
        return self._selector.get_map()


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
