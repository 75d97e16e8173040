"""Gives a client a `Reconnector` for each event loop and each process that uses it."""

import asyncio
import os
from collections.abc import Callable

from . import _forks
from ._errors import Executed, closed
from ._lifecycle import State
from ._reconnect import Reconnector
from ._threads import call_soon


class Links:
    """The reconnectors of one client. Any thread can use it."""

    def __init__(self, create: Callable[[], Reconnector]) -> None:
        self.newest = create()
        self._unused = [self.newest]
        self._create = create
        self._by_place: dict[tuple[int, asyncio.AbstractEventLoop], Reconnector] = {}
        self._is_closed = False

    def current(self) -> Reconnector:
        """Returns the reconnector of the running loop. Raises `RpcError` after `close`."""
        if self._is_closed:
            raise closed(Executed.NO)
        place = (os.getpid(), asyncio.get_running_loop())
        reconnector = self._by_place.get(place)
        if reconnector and not reconnector.closed.is_set():
            return reconnector
        self._forget_unusable()
        try:
            reconnector = self._unused.pop()
        except IndexError:
            reconnector = self._create()
        self._by_place[place] = reconnector
        self.newest = reconnector
        return reconnector

    def is_connected(self) -> bool:
        """Returns whether the running loop has a connection, or any loop if none is running."""
        self._forget_unusable()
        loops = [loop for (_, loop), reconnector in self._by_place.copy().items() if reconnector.usable()]
        try:
            return asyncio.get_running_loop() in loops
        except RuntimeError:
            return bool(loops)

    def user(self, loop: asyncio.AbstractEventLoop | None) -> str | None:
        reconnector = self._find(loop)
        return reconnector.logins.user if reconnector else None

    def is_unauthenticated(self, loop: asyncio.AbstractEventLoop | None) -> bool:
        reconnector = self._find(loop)
        return reconnector is not None and reconnector.lifecycle.state is State.UNAUTHENTICATED

    def _find(self, loop: asyncio.AbstractEventLoop | None) -> Reconnector | None:
        """Returns the open reconnector of a loop, or the newest one without a loop."""
        self._forget_unusable()
        for (_, its_loop), reconnector in reversed(self._by_place.copy().items()):
            if loop in (None, its_loop) and not reconnector.closed.is_set():
                return reconnector
        return None

    def restart(self) -> None:
        """Makes each loop replace its connection. Raises `RpcError` after `close`."""
        own = self.current()
        own.restart()
        self._forget_unusable()
        for (_, loop), reconnector in self._by_place.copy().items():
            if reconnector is not own:
                call_soon(loop, reconnector.restart)

    def close(self, own_loop: asyncio.AbstractEventLoop | None = None) -> Reconnector | None:
        """Refuses new calls. Each loop closes its connections after their calls.

        The exception is `own_loop`, whose reconnector is returned for the caller to close.
        """
        self._is_closed = True
        self._forget_unusable()
        own = None
        for (_, loop), reconnector in self._by_place.copy().items():
            if loop is own_loop:
                own = reconnector
            else:
                call_soon(loop, reconnector.release)
        return own

    def _forget_unusable(self) -> None:
        for process, loop in self._by_place.copy():
            if process != os.getpid():
                _forks.inherited.append((loop, self._by_place.pop((process, loop), None)))
            elif loop.is_closed():
                self._by_place.pop((process, loop), None)
