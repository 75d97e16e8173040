"""Finds the handlers that continue long after their calls are over."""

import asyncio
import contextvars
import logging
from collections.abc import Callable
from dataclasses import dataclass
from math import inf
from time import monotonic

from ._slots import Slot

log = logging.getLogger("rpcnet")
# How long work may outlive its deadline, or its call if it has none, before it is stuck.
STUCK_AFTER = 5.0
CHECK_INTERVAL = 1.0
_LOG_INTERVAL = 30.0


@dataclass(eq=False)
class Work:
    """The work of a call whose caller no longer waits."""

    method: str
    deadline: float | None
    slot: Slot | None
    is_running: Callable[[], bool]
    is_in_batch: Callable[[], bool]
    stack: Callable[[], str]


class AbandonedWork:
    """Watches work until it ends. Calls that complete in time never get here."""

    def __init__(self) -> None:
        self.had_work_without_slot = False
        self._stuck_at: dict[Work, float] = {}
        self._stuck: set[Work] = set()
        self._logged: set[Work] = set()
        self._logged_at: dict[str, float] = {}
        self._checking_loop: asyncio.AbstractEventLoop | None = None

    def add(self, work: Work) -> None:
        if not work.slot:
            self.had_work_without_slot = True
        self._stuck_at[work] = (work.deadline or monotonic()) + STUCK_AFTER
        self._check_later()

    def is_running(self) -> bool:
        """Can be called on any thread."""
        return any(work.is_running() for work in list(self._stuck_at))

    def has_stuck_batch(self) -> bool:
        """Returns whether all further calls of some method would wait, also without slots."""
        return any(work.is_in_batch() for work in list(self._stuck))

    def _check_later(self) -> None:
        loop = asyncio.get_running_loop()
        if self._stuck_at and self._checking_loop is not loop:
            self._checking_loop = loop
            loop.call_later(CHECK_INTERVAL, self._check, context=contextvars.Context())

    def _check(self) -> None:
        self._checking_loop = None
        now = monotonic()
        for work, stuck_at in list(self._stuck_at.items()):
            if not work.is_running():
                self._remove(work)
            elif now >= stuck_at and work not in self._stuck:
                self._report(work, now)
        self._check_later()

    def _report(self, work: Work, now: float) -> None:
        self._stuck.add(work)
        if work.slot:
            work.slot.set_stuck(work.is_in_batch())
        if now >= self._logged_at.get(work.method, -inf) + _LOG_INTERVAL:
            self._logged_at[work.method] = now
            self._logged.add(work)
            end = "its deadline" if work.deadline else "the end of its call"
            text = "the handler of %s is stuck: it still runs %g s after %s\n%s"
            log.warning(text, work.method, STUCK_AFTER, end, work.stack())

    def _remove(self, work: Work) -> None:
        del self._stuck_at[work]
        if work.slot and work in self._stuck:
            work.slot.clear_stuck()
        if work in self._logged:
            log.info("the stuck handler of %s has ended", work.method)
        self._stuck.discard(work)
        self._logged.discard(work)
