"""Logs the changes of a worker's registration with one director, at a bounded rate."""

import asyncio
import logging
from enum import Enum, auto

_log = logging.getLogger("rpcnet")
_PERIOD = 60.0
_LINES_PER_PERIOD = 10


class _Standing(Enum):
    NEW = auto()
    REGISTERED = auto()
    LOST = auto()


class DirectorLog:
    """Omits lines that exceed the rate, except the latest one, which follows at the end of the period."""

    def __init__(self, worker: str, director: str) -> None:
        self._worker = worker
        self._director = director
        self._standing = _Standing.NEW
        self._lines = 0  # Those of this period, also the omitted ones.
        self._latest = (logging.INFO, "")

    def registered(self) -> None:
        if self._standing is not _Standing.REGISTERED:
            self._write(logging.INFO, "is registered with", " again" if self._standing is _Standing.LOST else "")
            self._standing = _Standing.REGISTERED

    def lost(self, observation: str) -> None:
        if self._standing is _Standing.REGISTERED:
            self._standing = _Standing.LOST
            self._write(logging.INFO, "has lost", f": {observation}")

    def failed(self, reason: str) -> None:
        if self._standing is _Standing.REGISTERED:
            self._standing = _Standing.LOST
        self._write(logging.WARNING, "cannot register with", f": {reason}")

    def left(self) -> None:
        if self._standing is not _Standing.NEW:
            self._write(logging.INFO, "leaves", ": the name no longer has this address")

    def _write(self, level: int, event: str, detail: str) -> None:
        if not self._lines:
            asyncio.get_running_loop().call_later(_PERIOD, self._end_period)
        self._lines += 1
        self._latest = (level, f"{self._worker} {event} the director {self._director}{detail}")
        if self._lines <= _LINES_PER_PERIOD:
            _log.log(*self._latest)

    def _end_period(self) -> None:
        omitted = self._lines - _LINES_PER_PERIOD
        self._lines = 0
        if omitted > 0:
            level, line = self._latest
            _log.log(level, "%s (the latest of %d lines that were held back)", line, omitted)
