"""When a connection is probed, is silent, and expires, as docs/FAILURES.md defines it. Does no IO.

All times are in seconds.
"""

from math import inf

DEFAULT_SILENCE_TIMEOUT = 30.0
KEEP_ALIVE = 10.0
PROBE_INTERVAL_MIN = 0.1
_PROBE_TIMEOUT_MIN = 0.2
_PROBE_TIMEOUTS = 7
_ANSWER_DELAY = 0.025
_SILENCE_MARGIN = 0.2
# The peer's pings wait behind its large message. After this many bytes of it, the peer needs another sign of life.
_UNANSWERED_BYTES_MAX = 4096


def probe_interval(is_in_use: bool, quiet: float, round_trip: float, keep_alive: float) -> float:
    """Returns how long a connection may receive nothing before it is probed. It has carried no data for `quiet`."""
    if not is_in_use:
        return keep_alive
    return min(max(quiet, PROBE_INTERVAL_MIN, round_trip), keep_alive)


def silent_after(round_trip: float) -> float:
    """Returns how long a probe may be unanswered before its connection is silent."""
    probe_timeout = max(1.5 * round_trip + _ANSWER_DELAY, _PROBE_TIMEOUT_MIN)
    return _PROBE_TIMEOUTS * probe_timeout + _SILENCE_MARGIN


class Liveness:
    """The times of a connection's latest traffic, and the deadlines that follow from them."""

    def __init__(self, now: float) -> None:
        self.timeout = DEFAULT_SILENCE_TIMEOUT
        self.is_local = False  # Whether the system reports the peer's end, so that silence needs no timeout.
        self.round_trip = 0.0
        self.shortest_round_trip = inf
        self.heard_at = now
        self.probed_at = inf  # The first probe since `heard_at`.
        self._sent_at = now
        self._data_at = now
        self._waiting_since = now  # `heard_at`, or when the first data after it was sent.
        self._unanswered_bytes = 0

    def negotiate(self, own_timeout: float, peer_timeout: float) -> None:
        """Applies the smaller of the announced idle timeouts. Zero means none."""
        announced = [timeout for timeout in (own_timeout, peer_timeout) if timeout]
        self.timeout = min(announced, default=inf if self.is_local else DEFAULT_SILENCE_TIMEOUT)

    def on_heard(self, now: float, size: int) -> None:
        self.heard_at = now
        self.probed_at = inf
        self._waiting_since = now
        self._unanswered_bytes += size

    def on_sent(self, now: float) -> None:
        self._sent_at = now
        self._unanswered_bytes = 0

    def on_data(self, now: float) -> None:
        """Records a part of a call or an item, in either direction."""
        if self._data_at <= self.heard_at:
            self._waiting_since = now
        self._data_at = now

    def on_probe(self, now: float) -> None:
        self.on_sent(now)
        self.probed_at = min(self.probed_at, now)

    def on_round_trip(self, sample: float) -> None:
        """Follows longer samples slowly, because a pause of either end also makes one."""
        smoothed = self.round_trip + (sample - self.round_trip) / 8
        self.round_trip = min(sample, smoothed) if self.round_trip else sample
        self.shortest_round_trip = min(self.shortest_round_trip, sample)

    def owes_sign_of_life(self, now: float) -> bool:
        return self._unanswered_bytes >= _UNANSWERED_BYTES_MAX and now >= self._sent_at + PROBE_INTERVAL_MIN

    def keep_alive(self) -> float:
        return min(KEEP_ALIVE, self.timeout / 3)

    def probe_interval(self, is_in_use: bool) -> float:
        return probe_interval(is_in_use, self.heard_at - self._data_at, self.round_trip, self.keep_alive())

    def next_probe_at(self, is_in_use: bool) -> float:
        # The peer needs to hear from this end, even while it sends data or is silent.
        keep_alive_at = self._sent_at + self.keep_alive()
        if self.probed_at < inf:
            return keep_alive_at
        return min(
            keep_alive_at, self.heard_at + self.keep_alive(), self._waiting_since + self.probe_interval(is_in_use)
        )

    def expires_at(self) -> float:
        return self.heard_at + self.timeout
