"""Runs the timers of a connection's `Liveness`."""

from collections.abc import Callable
from enum import IntEnum
from math import inf
from time import monotonic

from ._liveness import PROBE_INTERVAL_MIN, silent_after
from ._mux import Mux
from ._signal import Alarm


class Health(IntEnum):
    ANSWERING = 0
    SILENT = 1  # New calls avoid the connection.
    OVERDUE = 2  # It is silent beyond the user's tolerance, so idempotent calls also start elsewhere.


class Watch:
    """Probes a connection, calls `on_change` when its health changes, and closes it after the silence timeout."""

    def __init__(
        self, mux: Mux, tolerance: float | None, is_in_use: Callable[[], bool], on_change: Callable[[], None]
    ) -> None:
        self.health = Health.ANSWERING
        self._mux = mux
        self._tolerance = tolerance
        self._is_in_use = is_in_use
        self._on_change = on_change
        self._check_delay = PROBE_INTERVAL_MIN
        self._alarm = Alarm(lambda: mux.after_reading(self._check))

    def start(self) -> None:
        self._check_delay = min(PROBE_INTERVAL_MIN, self._mux.liveness.timeout / 3)
        self._mux.on_heard = self._on_heard
        self._mux.on_data = self._check_soon
        self._mux.on_close.append(lambda _: self._alarm.cancel())
        self._check_soon()

    def probe(self) -> None:
        self._mux.probe()
        self._check_soon()

    def _on_heard(self) -> None:
        if self.health is not Health.ANSWERING:
            self.health = Health.ANSWERING
            self._check_soon()
            self._on_change()

    def _check_soon(self) -> None:
        if not self._mux.error:
            self._alarm.ring_by(monotonic() + self._check_delay)

    def _check(self, now: float) -> None:
        """Judges the peer. All data that had arrived at `now` was read."""
        liveness = self._mux.liveness
        self._mux.close_if_expired(now)
        if self._mux.error:
            return
        is_in_use = self._is_in_use()
        if now >= liveness.next_probe_at(is_in_use):
            self._mux.probe()

        patience = silent_after(liveness.round_trip)
        overdue_at = liveness.probed_at + (self._tolerance or patience)
        silent_at = min(liveness.probed_at + patience, overdue_at)
        if now >= overdue_at:
            health = Health.OVERDUE
            changes_at = inf
        elif now >= silent_at:
            health = Health.SILENT
            changes_at = overdue_at
        else:
            health = Health.ANSWERING
            changes_at = silent_at
        # The answer to a probe moves the next one, which the alarm must not miss.
        if health is Health.ANSWERING and liveness.probed_at < inf:
            changes_at = min(changes_at, now + liveness.probe_interval(is_in_use))
        self._alarm.ring_by(min(changes_at, liveness.next_probe_at(is_in_use), liveness.expires_at()))
        if health is not self.health:
            self.health = health
            self._on_change()
