"""Finds the handlers that continue long after their calls are over."""

import asyncio
import contextvars
import logging
from collections.abc import Callable
from dataclasses import dataclass
from math import inf
from time import monotonic

from ._batching import Entry
from ._call import Context
from ._slots import Slot

log = logging.getLogger("rpcnet")
# How long work may outlive its deadline, or its call if it has none, unless the worker sets `stuck_after`.
STUCK_AFTER = 30.0
CHECK_INTERVAL = 1.0
_LOG_INTERVAL = 30.0


@dataclass(eq=False)
class Work:
    """The work of a call whose caller no longer waits."""

    method: str
    context: Context
    slot: Slot | None
    is_running: Callable[[], bool]
    running_batch: Callable[[], list[Entry]]
    stack: Callable[[], str]


class AbandonedWork:
    """Watches work until it ends. Calls that complete in time never get here."""

    def __init__(self, stuck_after: float | None) -> None:
        self.had_work_without_slot = False
        self._stuck_after = stuck_after
        self._stuck_at: dict[Work, float] = {}
        self._stuck: set[Work] = set()
        self._in_stuck_batch: set[Work] = set()
        self._logged: set[Work] = set()
        self._logged_at: dict[str, float] = {}
        self._checking_loop: asyncio.AbstractEventLoop | None = None

    def add(self, work: Work) -> None:
        if not work.slot:
            self.had_work_without_slot = True
        self._stuck_at[work] = (work.context.deadline or monotonic()) + self._tolerance()
        self._check_later()

    def is_running(self) -> bool:
        """Can be called on any thread."""
        return any(work.is_running() for work in list(self._stuck_at))

    def has_stuck_batch(self) -> bool:
        """Returns whether all further calls of some method would wait, also without slots."""
        return any(work.running_batch() for work in list(self._in_stuck_batch))

    def _tolerance(self) -> float:
        return STUCK_AFTER if self._stuck_after is None else self._stuck_after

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
        self._check_batches()
        self._check_later()

    def _check_batches(self) -> None:
        """Finds the batches in which the work of all calls is stuck."""
        stuck_by_context = {id(work.context): work in self._stuck for work in self._stuck_at}

        def is_given_up(entry: Entry) -> bool:
            # A handler or a task can also cancel its entry without leaving work that is watched.
            return stuck_by_context.get(id(entry.context), entry.outcome.cancelled())

        before = self._in_stuck_batch
        batches = {work: work.running_batch() for work in self._stuck}
        self._in_stuck_batch = {work for work, batch in batches.items() if batch and all(map(is_given_up, batch))}
        for work in before ^ self._in_stuck_batch:
            if work.slot:
                work.slot.set_stuck(is_in_batch=work in self._in_stuck_batch)

    def _report(self, work: Work, now: float) -> None:
        self._stuck.add(work)
        if work.slot:
            work.slot.set_stuck(is_in_batch=False)
        if now >= self._logged_at.get(work.method, -inf) + _LOG_INTERVAL:
            self._logged_at[work.method] = now
            self._logged.add(work)
            end = "its deadline" if work.context.deadline else "the end of its call"
            text = "the handler of %s is stuck: it still runs %g s after %s\n%s"
            log.warning(text, work.method, self._tolerance(), end, work.stack())

    def _remove(self, work: Work) -> None:
        del self._stuck_at[work]
        if work.slot and work in self._stuck:
            work.slot.clear_stuck()
        if work in self._logged:
            log.info("the stuck handler of %s has ended", work.method)
        self._stuck.discard(work)
        self._in_stuck_batch.discard(work)
        self._logged.discard(work)
