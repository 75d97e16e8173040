"""Times the reports that the handler of an upload still reads, which restart the caller's timeout."""

from collections.abc import Callable
from math import inf
from time import monotonic

from ._signal import Alarm

REPORT_INTERVAL = 1.0


class Progress:
    """Calls `report` after reads, at most once in each `REPORT_INTERVAL`, and not in the first one."""

    def __init__(self, report: Callable[[], None]) -> None:
        self._report = report
        self._next_at = monotonic() + REPORT_INTERVAL
        self._alarm = Alarm(self._ring)

    def on_read(self) -> None:
        """Records that the handler takes a request that had already arrived."""
        self._alarm.ring_by(self._next_at)

    def end(self) -> None:
        self._next_at = inf
        self._alarm.cancel()

    def _ring(self) -> None:
        self._next_at = monotonic() + REPORT_INTERVAL
        self._report()
