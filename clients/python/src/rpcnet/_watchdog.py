"""Watches a worker from another thread, because a handler can block its event loop."""

import asyncio
import logging
import threading
from collections.abc import Callable
from math import inf
from time import monotonic

from . import _stuck
from ._host import Host
from ._stacks import stack_of_thread
from ._threads import call_soon

log = logging.getLogger("rpcnet")
# How long the event loop may be blocked before it is stuck.
_BLOCKED_MAX = 5.0
_LOG_INTERVAL = 30.0


class Watchdog:
    """Logs a blocked loop. While it or a whole pool is stuck, `on_stuck` gets the duration, on the watching thread."""

    def __init__(self, name: str, host: Host) -> None:
        self.on_stuck: Callable[[float], None] = lambda _: None
        self._name = name
        self._host = host
        self._loop = asyncio.get_running_loop()
        self._loop_thread = threading.get_ident()
        self._stopped = threading.Event()
        self._answered = threading.Event()
        # Durations are sums of intervals, so that a pause of the process does not count.
        self._blocked_for = 0.0
        self._logged_at = -inf
        self._answered.set()
        threading.Thread(target=self._watch, name="rpcnet-watchdog", daemon=True).start()

    def stop(self) -> None:
        self._stopped.set()

    def is_loop_blocked(self) -> bool:
        return self._blocked_for >= _BLOCKED_MAX

    def _watch(self) -> None:
        stuck_for = 0.0
        while not self._stopped.wait(_stuck.CHECK_INTERVAL) and not self._loop.is_closed():
            self._check_loop()
            if self.is_loop_blocked() or self._host.has_stuck_pool():
                self.on_stuck(stuck_for)
                stuck_for += _stuck.CHECK_INTERVAL
            else:
                stuck_for = 0.0

    def _check_loop(self) -> None:
        was_blocked = self.is_loop_blocked()
        if self._answered.is_set():
            self._blocked_for = 0.0
            self._answered.clear()
            call_soon(self._loop, self._answered.set)
        elif self._loop.is_running():
            self._blocked_for += _stuck.CHECK_INTERVAL
        if self.is_loop_blocked() and not was_blocked and monotonic() >= self._logged_at + _LOG_INTERVAL:
            self._logged_at = monotonic()
            text = "the event loop of %s is stuck: it has not answered for %g s; put blocking code into a `def`\n%s"
            log.warning(text, self._name, _BLOCKED_MAX, stack_of_thread(self._loop_thread))
