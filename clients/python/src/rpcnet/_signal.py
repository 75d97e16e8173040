"""Waits for changes of state."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from contextlib import suppress
from math import inf
from time import monotonic

# The most that one pause of this process takes from the timeout of `Signal.until_awake_for`.
_TICK = 0.25
# Lets one ring serve deadlines that are close to each other.
_ALARM_DELAY_MIN = 0.002


class Signal(asyncio.Event):
    """An event that is set whenever some state may have changed."""

    async def until(self, condition: Callable[[], object]) -> None:
        while not condition():
            self.clear()
            await self.wait()

    async def until_awake_for(self, timeout: float, condition: Callable[[], object]) -> None:
        """Waits for `condition`, at most for `timeout`. Time in which the event loop is blocked does not count."""
        while timeout > 0 and not condition():
            await wait(self.until(condition), min(timeout, _TICK))
            timeout -= _TICK


class Alarm:
    """A timer for the earliest of several times of `time.monotonic`."""

    def __init__(self, callback: Callable[[], None]) -> None:
        self.rings_at = inf
        self._callback = callback
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None

    def ring_by(self, time: float) -> None:
        """Moves the alarm to `time`, unless it rings earlier."""
        if time < self.rings_at:
            self.cancel()
            self.rings_at = time
            self._timer = self._loop.call_later(max(time - monotonic(), _ALARM_DELAY_MIN), self._ring)

    def cancel(self) -> None:
        self.rings_at = inf
        if self._timer:
            self._timer.cancel()
            self._timer = None

    def _ring(self) -> None:
        self.cancel()
        self._callback()


async def wait(step: Awaitable[object], timeout: float | None) -> None:
    """Waits until `step` completes or the timeout passes."""
    with suppress(TimeoutError):
        async with asyncio.timeout(timeout):
            await step


def jitter() -> float:
    """Returns a random factor for a pause, because all clients lose a server at the same time."""
    return random.uniform(0.5, 1)
