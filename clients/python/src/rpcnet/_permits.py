"""Limits the number of calls on a connection."""

import asyncio
from collections import OrderedDict


class Permits:
    """A fair semaphore. Unlike asyncio's, it has `try_acquire`, which spares most calls a coroutine."""

    def __init__(self, count: int) -> None:
        self._free = count  # Zero while there are waiters.
        self._waiters: OrderedDict[asyncio.Future[None], None] = OrderedDict()

    def try_acquire(self) -> bool:
        if not self._free:
            return False
        self._free -= 1
        return True

    async def acquire(self) -> None:
        if self.try_acquire():
            return
        waiter = asyncio.get_running_loop().create_future()
        self._waiters[waiter] = None
        try:
            await waiter
        except asyncio.CancelledError:
            self._waiters.pop(waiter, None)
            if not waiter.cancelled():
                # The permit arrived together with the cancellation.
                self.release()
            raise

    def release(self) -> None:
        while self._waiters:
            waiter, _ = self._waiters.popitem(last=False)
            if not waiter.cancelled():
                waiter.set_result(None)
                return
        self._free += 1
