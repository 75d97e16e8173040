"""Passes a slot from one call of a resumable stream to the next."""

import asyncio
from collections.abc import Callable, Hashable
from contextlib import ExitStack
from math import inf
from os import urandom

from ._frames import TICKET_BYTES
from ._slots import Pool, Slot

# How long the slot of an interrupted stream waits for the resumption.
SLOT_KEPT_FOR = 3.0


class StreamCall:
    """One call of a resumable stream. `stop` is called when a later call takes its slot."""

    def __init__(self, pool: Pool, method_id: int, ticket: bytes, stop: Callable[[], None]) -> None:
        # A stream has the same ticket at each worker.
        self.ticket = ticket if len(ticket) == TICKET_BYTES else urandom(TICKET_BYTES)
        self.is_superseded = False
        self._pool = pool
        self._key = (method_id, self.ticket)
        self._stop = stop
        self._slot: Slot | None = None
        self._turn = asyncio.Lock()  # All calls of the stream share it. The one whose work uses the slot holds it.
        self._users = 1
        self._work = ExitStack()  # Closed when the call and its work have ended.
        self._kept = ExitStack()  # Closed when the slot no longer waits for a resumption.

    async def acquire(self, holder: Hashable, has_passed_queue: bool, ends_by: float = inf, method: str = "") -> bool:
        """Waits for the stream's slot, or else for any. Refuses the latter if the call has passed a queue."""
        if (previous := self._pool.streams.get(self._key)) is not None:
            slot = self._take_over(previous)
        elif has_passed_queue:
            return False
        else:
            slot = await self._wait_for_slot(holder, ends_by, method)
        self._slot = slot
        self._pool.streams[self._key] = self
        await self._turn.acquire()
        self._work.callback(self._turn.release)
        # A call that has passed the queue uses none of the slots that its connection has borrowed.
        if not has_passed_queue:
            slot.attach(holder)
        return True

    def keep(self) -> Callable[[], None]:
        """Makes all other calls wait for the slot until the returned function is called."""
        self._users += 1
        return self._remove_user

    def is_used(self) -> bool:
        """Returns whether the call or its work continues."""
        return self._users > 0

    def is_stuck(self) -> bool:
        return self._slot in self._pool.stuck

    def end(self, was_interrupted: bool) -> None:
        """Ends the call. After an interruption, the slot waits for the next call."""
        if self._slot and was_interrupted and not self.is_superseded:
            self._kept.callback(self._slot.keep())
            timer = asyncio.get_running_loop().call_later(SLOT_KEPT_FOR, self._kept.close)
            self._kept.callback(timer.cancel)
        self._remove_user()
        if self._slot and self._users:
            self._slot.detach()

    def _take_over(self, previous: "StreamCall") -> Slot:
        slot = previous._slot
        assert slot
        self._turn = previous._turn
        slot.keep()
        self._work.callback(slot.end_call)
        previous.is_superseded = True
        previous._stop()
        previous._kept.close()
        return slot

    async def _wait_for_slot(self, holder: Hashable, ends_by: float, method: str) -> Slot:
        slot = self._pool.request(holder, ends_by, method=method)
        slot.on_release = self._forget
        self._work.callback(slot.end_call)
        if slot.turn:
            await slot.turn
        return slot

    def _forget(self) -> None:
        latest = self._pool.streams.get(self._key)
        if latest and latest._slot is self._slot:
            del self._pool.streams[self._key]

    def _remove_user(self) -> None:
        self._users -= 1
        if not self._users:
            self._work.close()
