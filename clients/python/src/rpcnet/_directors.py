"""Sends a worker's own calls to the directors that have accepted it."""

import asyncio
import random
from collections.abc import Callable, Container, Iterable

from ._call import CURRENT
from ._client import Channel
from ._config import Config
from ._connection import Connection
from ._errors import ErrorKind, Executed, RpcError
from ._interceptors import Interceptor
from ._owner import Logins
from ._signal import Signal
from ._watch import Health

_OTHER_LOOP = (
    "cannot use a worker's channel on another event loop: "
    "pass the call to the worker's loop with `asyncio.run_coroutine_threadsafe`"
)


class Directors:
    """The `ConnectionSource` of the connections on which directors have accepted a worker, until it shuts down."""

    target = None

    def __init__(self, config: Config) -> None:
        self.config = config
        # Replacing a connection for one call's login would also end the worker's registration.
        self.logins = Logins(may_renew=False)
        self.closed = asyncio.Event()
        self.failure: RpcError | None = None
        self._connections: list[Connection] = []
        self._changed = Signal()
        self._loop: asyncio.AbstractEventLoop | None = None

    def try_bind_to_loop(self) -> bool:
        """Returns whether the running event loop is the first one that has asked."""
        loop = asyncio.get_running_loop()
        self._loop = self._loop or loop
        return self._loop is loop

    def on_accepted(self, connection: Connection) -> None:
        self.failure = None
        self._connections.append(connection)
        self.on_change()

    def on_change(self) -> None:
        """Wakes waiting calls, and lets calls leave draining and silent directors if another one is ready."""
        self._connections = [connection for connection in self._connections if not connection.mux.error]
        self._changed.set()
        if self.closed.is_set() or not self.usable():
            return
        for connection in self._connections:
            if connection.refusal:
                connection.hand_over()
            elif connection.watch.health is Health.OVERDUE:
                # The connection is not replaced, because it takes calls again if it answers.
                for attempt in list(connection.attempts):
                    attempt.hand_over()

    def close(self) -> None:
        self.closed.set()
        self._changed.set()

    def usable(self, avoided: Container[Connection] = ()) -> Connection | None:
        candidates = [
            connection
            for connection in self._connections
            if not connection.refusal and connection.watch.health is Health.ANSWERING and connection not in avoided
        ]
        # All workers list the directors in the same order, so the first one would get all calls.
        return random.choice(candidates) if candidates else None

    async def ready(self) -> Connection:
        await self.until(lambda: self.usable() or self.closed.is_set())
        if connection := self.usable():
            return connection
        raise _shut_down()

    async def until(self, condition: Callable[[], object]) -> None:
        await self._changed.until(condition)


class DirectorsChannel(Channel):
    """The channel of a worker. `find_directors` returns the directors of its current run."""

    def __init__(
        self, find_directors: Callable[[], Directors], config: Config, interceptors: Iterable[Interceptor]
    ) -> None:
        super().__init__(config, interceptors)
        self._find_directors = find_directors

    def _current_reconnector(self) -> Directors:
        directors = self._find_directors()
        if directors.closed.is_set() and not _is_in_handler():
            raise _shut_down()
        if not directors.try_bind_to_loop():
            raise RpcError(ErrorKind.CONFIGURATION, Executed.NO, _OTHER_LOOP)
        return directors


def _is_in_handler() -> bool:
    context = CURRENT.get()
    return context is not None and not context.has_ended


def _shut_down() -> RpcError:
    return RpcError(ErrorKind.CANCELLED, Executed.NO, "cannot call a director: the worker has begun to shut down")
