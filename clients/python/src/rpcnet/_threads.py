"""Runs blocking code off the event loop.

The loop's executor does not suit: the program may occupy all its threads, it takes no work after the main thread has
ended, and a blocked one keeps the process alive.
"""

import asyncio
import contextvars
import os
import sys
import threading
from collections.abc import AsyncGenerator, Callable, Iterable
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import Any, Self, TypeVar

from ._errors import exiting

T = TypeVar("T")
# A job returns whether its thread is still of use.
_Jobs = SimpleQueue[Callable[[], bool]]
_IDLE_TIMEOUT = 1.0
_END: Any = object()
# The queues of the idle threads. The last one is used first, so that the others can end.
_idle: list[_Jobs] = []

if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_idle.clear)


class WorkThread:
    """A thread that one task has to itself for a `with` block, with the task's context variables.

    A cancellation cannot stop a function. `on_free` runs when the block and all its functions have ended.
    """

    def __init__(self) -> None:
        check_threads_run()
        self.on_free: Callable[[], None] = lambda: None
        self._loop = asyncio.get_running_loop()
        self._context = contextvars.copy_context()
        self._users = 1  # The block, and each function that has not ended.
        try:
            self._jobs = _idle.pop()
        except IndexError:
            self._jobs = SimpleQueue()
            start_thread(threading.Thread(target=_work, args=(self._jobs,), name="rpcnet-work", daemon=True))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._remove_user()

    def run(self, function: Callable[..., T], *arguments: object) -> asyncio.Future[T]:
        """Calls a function after the earlier ones have ended."""
        outcome: asyncio.Future[T] = self._loop.create_future()
        self._users += 1
        self._jobs.put(lambda: self._call(outcome, function, arguments))
        return outcome

    async def iterate(self, items: Iterable[T]) -> AsyncGenerator[T, None]:
        """Takes each item on the thread, and only when it is wanted."""
        iterator = await self.run(iter, items)
        while (item := await self.run(lambda: next(iterator, _END))) is not _END:
            yield item

    def _call(self, outcome: asyncio.Future[T], function: Callable[..., T], arguments: tuple[object, ...]) -> bool:
        try:
            value = self._context.run(function, *arguments)
        except StopIteration as stop:
            # A future cannot carry this exception.
            error = RuntimeError("the function raised StopIteration")
            error.__cause__ = stop
            return call_soon(self._loop, self._finish, outcome, outcome.set_exception, error)
        except BaseException as error:  # noqa: BLE001 - the task raises it.
            return call_soon(self._loop, self._finish, outcome, outcome.set_exception, error)
        return call_soon(self._loop, self._finish, outcome, outcome.set_result, value)

    def _finish(self, outcome: asyncio.Future[Any], settle: Callable[[Any], None], value: object) -> None:
        if not outcome.cancelled():
            settle(value)
        elif asyncio.iscoroutine(value):
            value.close()
        self._remove_user()

    def _remove_user(self) -> None:
        self._users -= 1
        if not self._users:
            _idle.append(self._jobs)
            self.on_free()


def check_threads_run() -> None:
    """Raises `RpcError` in the last phase of the interpreter's exit, in which a wait for a thread would never end."""
    if sys.is_finalizing():
        raise exiting()


def start_thread(thread: threading.Thread) -> None:
    """Starts a thread. Raises `RpcError` if it is too late, as in the `atexit` handlers of Python 3.12.2."""
    try:
        thread.start()
    except RuntimeError as error:
        if threading.main_thread().is_alive():
            raise
        raise exiting() from error


async def on_thread(function: Callable[..., T], *arguments: object) -> T:
    """Calls a function that may block."""
    with WorkThread() as thread:
        return await thread.run(function, *arguments)


def call_soon(loop: asyncio.AbstractEventLoop, callback: Callable[..., object], *arguments: object) -> bool:
    """Schedules a callback from any thread. Returns false if the loop is closed."""
    try:
        loop.call_soon_threadsafe(callback, *arguments)
    except RuntimeError:
        return False
    return True


def _work(jobs: _Jobs) -> None:
    while True:
        try:
            if not jobs.get(timeout=_IDLE_TIMEOUT)():
                return
        except Empty:
            # A thread that is not in the list belongs to a task.
            with suppress(ValueError):
                _idle.remove(jobs)
                return
