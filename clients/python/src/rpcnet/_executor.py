"""Lets the work of `asyncio.to_thread` keep the slot of its call."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import ParamSpec, TypeVar
from weakref import WeakSet

from ._call import CURRENT, Context, keep_slot
from ._threads import call_soon

P = ParamSpec("P")
T = TypeVar("T")
# The most threads that asyncio's own executor has.
_OTHER_THREADS = 32
_watched_loops: WeakSet[asyncio.AbstractEventLoop] = WeakSet()


def watch_default_executor(slots: int) -> None:
    """Wraps the default executor of the running loop. If there is none yet, the new one has a thread for each slot."""
    loop = asyncio.get_running_loop()
    if loop not in _watched_loops:
        _watched_loops.add(loop)
        # asyncio has no public way to read it.
        executor = getattr(loop, "_default_executor", None) or ThreadPoolExecutor(slots + _OTHER_THREADS, "asyncio")
        loop.set_default_executor(_Watching(executor))


def run_for(context: Context | None, function: Callable[[], T]) -> T:
    """Leaves `context` on the thread's stack, where the search for a stuck handler finds it."""
    return function()


class _Watching(ThreadPoolExecutor):
    """Passes all work on to another executor. asyncio demands this base class."""

    def __init__(self, executor: ThreadPoolExecutor) -> None:
        super().__init__()
        self._executor = executor

    def submit(self, function: Callable[P, T], /, *arguments: P.args, **keywords: P.kwargs) -> Future[T]:
        work = self._executor.submit(run_for, CURRENT.get(), partial(function, *arguments, **keywords))
        # Work can also be submitted while the loop does not run, but not by a handler.
        with suppress(RuntimeError):
            loop = asyncio.get_running_loop()
            release = keep_slot()
            work.add_done_callback(lambda _: call_soon(loop, release))
        return work

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        self._executor.shutdown(wait, cancel_futures=cancel_futures)
