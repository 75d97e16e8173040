"""Waits for changes of state."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress


class Signal(asyncio.Event):
    """An event that is set whenever some state may have changed."""

    async def until(self, condition: Callable[[], object]) -> None:
        while not condition():
            self.clear()
            await self.wait()


async def wait(step: Awaitable[object], timeout: float | None) -> None:
    """Waits until `step` completes or the timeout passes."""
    with suppress(TimeoutError):
        async with asyncio.timeout(timeout):
            await step
