"""Limits the calls of some methods that run at once."""

import asyncio
from collections import Counter
from collections.abc import Callable, Hashable, Sequence
from enum import Enum, auto
from math import inf
from time import monotonic
from typing import TYPE_CHECKING

from ._ledger import CHECK_INTERVAL, Claim, Ledger
from ._order import Estimate, Order

if TYPE_CHECKING:
    from ._handover import StreamCall

# The number of methods that the error of an expired call names.
_NAMED_MAX = 3


class Pool:
    """Enforces the limit, whatever the callers do. Its ledger lends the slots, so that few calls wait here."""

    def __init__(self, size: int, method_ids: Sequence[int] = ()) -> None:
        self.size = size
        self.method_ids = method_ids
        self.ledger = Ledger(size)
        self.streams: dict[tuple[int, bytes], StreamCall] = {}  # The latest call of each method id and ticket.
        self.stuck: dict[Slot, int] = {}  # The number of slots that each stuck one makes useless.
        self.stuck_count = 0
        self._used = 0
        self._occupants: Counter[str] = Counter()  # The used slots of each method.
        self._waiting: Order[Slot] = Order()
        self._borrowers: dict[Hashable, Callable[[], None]] = {}
        self._check_timer: asyncio.TimerHandle | None = None

    def has_free_slot(self) -> bool:
        return self._used < self.size

    def describe_occupants(self) -> str:
        """Names the methods that hold the slots, for a call that has expired in the queue."""
        methods = (+self._occupants).most_common()
        named = ", ".join(f"{method} ({calls})" for method, calls in methods[:_NAMED_MAX])
        others = " and others" if methods[_NAMED_MAX:] else ""
        return f"the slots are held by {named}{others}" if methods else ""

    def request(
        self, holder: Hashable, ends_by: float = inf, estimate: Estimate | None = None, method: str = ""
    ) -> "Slot":
        """Returns the slot for a call of a connection. If it has a `turn`, the call must wait for that."""
        slot = Slot(self, holder, estimate or Estimate(), method)
        if self._used < self.size:
            self._start(slot)
        else:
            slot.turn = asyncio.get_running_loop().create_future()
            slot.ends_by = ends_by
            self._waiting.add(slot, slot.since, ends_by, slot.estimate)
        return slot

    def join(self, holder: Hashable, on_offer_due: Callable[[], None]) -> int:
        """Adds a connection that borrows slots. Returns the number that it is granted."""
        self._borrowers[holder] = on_offer_due
        if self.stuck:
            on_offer_due()
        return self.ledger.join(holder)

    def leave(self, holder: Hashable) -> None:
        """Takes all slots back from a connection."""
        del self._borrowers[holder]
        self.ledger.leave(holder)
        self._settle()
        if self._check_timer and not self._borrowers:
            self._check_timer.cancel()
            self._check_timer = None

    def on_demand(self, holder: Hashable, returned: int, claim: Claim | None) -> None:
        """Applies a demand frame."""
        self.ledger.on_demand(holder, returned, claim)
        self._settle()
        self._check_later()

    def _start(self, slot: "Slot") -> None:
        slot.state = _State.RUNNING
        self._used += 1
        self._occupants[slot.method] += 1
        self.ledger.start_call(slot.holder)
        self._settle()

    def _linger(self, slot: "Slot") -> None:
        slot.state = _State.LINGERING
        self.ledger.linger(slot.holder)
        self._settle()

    def _attach(self, slot: "Slot") -> None:
        slot.state = _State.RUNNING
        self.ledger.end_lingering()
        self.ledger.start_call(slot.holder)
        self._settle()

    def _release(self, slot: "Slot") -> None:
        match slot.state:
            case _State.WAITING:
                if slot in self._waiting:
                    self._waiting.give_up(slot, monotonic())
                return
            case _State.RUNNING:
                self.ledger.end_call(slot.holder)
            case _State.LINGERING:
                self.ledger.end_lingering()
        self._used -= 1
        self._occupants[slot.method] -= 1
        self._set_stuck(slot, 0)
        # The claims come first, so that callers that do not borrow cannot starve them.
        self._settle()
        while self._waiting and self._used < self.size:
            now = monotonic()
            following = self._waiting.next(now)
            assert following.turn
            if following.turn.cancelled():
                self._waiting.give_up(following, now)
            else:
                self._waiting.start(following)
                following.started_at = now
                following.turn.set_result(None)
                self._start(following)

    def _set_stuck(self, slot: "Slot", count: int) -> None:
        if count:
            self.stuck[slot] = count
        elif not self.stuck.pop(slot, 0):
            return
        self.stuck_count = min(sum(self.stuck.values()), self.size)
        self.ledger.resize(0 if self.stuck_count == self.size else self.size)
        self._settle()
        for on_offer_due in self._borrowers.values():
            on_offer_due()

    def _settle(self) -> None:
        for holder in self.ledger.settle():
            self._borrowers[holder]()

    def _check_later(self) -> None:
        if not self._check_timer and self.ledger.has_claims():
            self._check_timer = asyncio.get_running_loop().call_later(CHECK_INTERVAL, self._check)

    def _check(self) -> None:
        self._check_timer = None
        if self.ledger.has_claims():
            self.ledger.check()
            self._settle()
            self._check_later()


class _State(Enum):
    WAITING = auto()
    RUNNING = auto()
    LINGERING = auto()  # The call was cancelled or has ended, but its work continues.


class Slot:
    """The place of a call in a pool. It is free when the call has ended, and all work that keeps it."""

    def __init__(self, pool: Pool, holder: Hashable, estimate: Estimate, method: str) -> None:
        self.holder = holder
        self.method = method
        self.estimate = estimate
        self.since = monotonic()
        self.ends_by = inf  # Known only if the call has to wait.
        self.started_at = self.since  # Moves when a waiting call gets its turn.
        self.state = _State.WAITING
        self.turn: asyncio.Future[None] | None = None
        self.on_release: Callable[[], None] | None = None
        self._pool = pool
        self._users = 1

    def keep(self) -> Callable[[], None]:
        """Keeps the slot until the returned function is called."""
        self._users += 1
        return self._remove_user

    def is_used(self) -> bool:
        return self._users > 0

    def set_stuck(self, is_in_batch: bool) -> None:
        """A stuck batch counts for the whole pool, because further calls wait for it."""
        self._pool._set_stuck(self, self._pool.size if is_in_batch else 1)

    def clear_stuck(self) -> None:
        self._pool._set_stuck(self, 0)

    def detach(self) -> None:
        """Counts the slot apart from its connection, because the caller no longer waits for the work."""
        if self.state is _State.RUNNING:
            self._pool._linger(self)

    def attach(self, holder: Hashable) -> None:
        """Counts a detached slot for the connection that has taken it over."""
        if self.state is _State.LINGERING:
            self.holder = holder
            self._pool._attach(self)

    def record_returned(self) -> None:
        """Records that the handler has ended by itself."""
        self.estimate.record(monotonic() - self.started_at)

    def record_stopped(self, is_loss: bool) -> None:
        """Records that the call was cancelled or has expired. `is_loss` says that its work was of no use."""
        if self.state is _State.WAITING:
            return
        now = monotonic()
        duration = now - self.started_at
        # A stopped handler frees its slot at once. In an overload, all calls can thus start, and none is lost earlier.
        if is_loss and self.turn and duration < (self.estimate.mean or 0):
            self._pool._waiting.record_loss(self.since, self.ends_by, now)
        self.estimate.record_stopped(duration)

    def end_call(self) -> None:
        self._remove_user()
        if self._users:
            self.detach()

    def _remove_user(self) -> None:
        self._users -= 1
        if not self._users:
            self._pool._release(self)
            if self.on_release:
                self.on_release()
