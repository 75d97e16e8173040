"""Keeps a task whose awaits complete at once from holding up the timers, pings and other tasks of its event loop."""

import asyncio
from time import monotonic

from ._errors import Executed, RpcError

# How long a task may work on data that has already arrived before the event loop runs.
_SLICE_TIME = 0.01


class TimeSlice:
    """The time until a task must yield. The check is a plain function, which spares most items a coroutine."""

    def __init__(self) -> None:
        self._ends_at = monotonic() + _SLICE_TIME

    def is_over(self) -> bool:
        return monotonic() >= self._ends_at

    async def renew(self) -> None:
        """Lets the event loop run, and starts the next slice."""
        await asyncio.sleep(0)
        self._ends_at = monotonic() + _SLICE_TIME


async def yield_if_unsent(error: Exception) -> None:
    """Lets the event loop run if a call may have failed without any wait, because its caller may retry at once."""
    if not isinstance(error, RpcError) or error.executed is Executed.NO:
        await asyncio.sleep(0)
