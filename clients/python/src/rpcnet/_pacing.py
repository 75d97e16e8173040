"""Limits the data in flight to what the link delivers in a short time. Does no IO.

A small call cannot overtake data that has entered the socket, and the buffers of a slow link hold minutes of it. So a
ping follows each part of the data, and its answer confirms that part and measures the link.
"""

from collections import deque
from dataclasses import dataclass

_WINDOW_MIN = 16 << 10
_WINDOW_MAX = 16 << 20
_PINGS_PER_WINDOW = 4
# The window holds the data of two round trips plus this time.
_QUEUE_TIME = 0.25
# A stream with at most this much to send may exceed the window by the reserve.
SMALL_BYTES = 4 << 10
_SMALL_RESERVE = 64 << 10


@dataclass(frozen=True)
class _Progress:
    bytes: int
    time: float


@dataclass(frozen=True)
class _Mark:
    """A ping, with the data that it follows, and the data that was confirmed when it was sent."""

    ping: int
    sent: int
    confirmed: _Progress


class Pacing:
    """Counts stream data. `sent` is its total."""

    def __init__(self, now: float) -> None:
        self.sent = 0
        self._window = _WINDOW_MIN
        self._marked = 0
        self._marks: deque[_Mark] = deque()
        self._confirmed = _Progress(0, now)

    def allowance(self, queued: int) -> int:
        """Returns how much a stream with `queued` bytes may send."""
        reserve = _SMALL_RESERVE if queued <= SMALL_BYTES else 0
        limit = self._confirmed.bytes + self._window + reserve
        return limit - self.sent if limit > self.sent else 0

    @property
    def bytes_per_ping(self) -> int:
        return self._window // _PINGS_PER_WINDOW

    def needs_ping(self) -> bool:
        return self.sent - self._marked >= self.bytes_per_ping

    def on_ping(self, number: int, now: float) -> None:
        if self.sent == self._marked:
            return
        if not self._marks and self.sent - self._marked >= self._window:
            # The data is a burst, so the idle time before it says nothing about the link.
            self._confirmed = _Progress(self._confirmed.bytes, now)
        self._marked = self.sent
        self._marks.append(_Mark(number, self.sent, self._confirmed))

    def on_answer(self, number: int, now: float, round_trip: float) -> None:
        while self._marks and self._marks[0].ping <= number:
            mark = self._marks.popleft()
            self._confirmed = _Progress(mark.sent, now)
            rate = (mark.sent - mark.confirmed.bytes) / max(now - mark.confirmed.time, 1e-6)
            window = rate * (2 * round_trip + _QUEUE_TIME)
            self._window = int(min(max(window, _WINDOW_MIN), _WINDOW_MAX))
