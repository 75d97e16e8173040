"""The interface through which calls get their connections."""

import asyncio
from collections.abc import Callable, Container
from typing import Protocol

from ._config import Config
from ._connection import Connection
from ._errors import RpcError
from ._owner import Logins
from ._target import Target


class ConnectionSource(Protocol):
    """The connections of a client to its server, or of a worker to its directors."""

    config: Config
    logins: Logins
    closed: asyncio.Event  # Once it is set, calls are neither repeated nor resumed.
    failure: RpcError | None  # Why there is no connection, if that is known.

    @property
    def target(self) -> Target | None:
        """The server, if there is only one."""

    def usable(self, avoided: Container[Connection] = ()) -> Connection | None:
        """Returns a connection for a new attempt, if the attempt need not wait."""

    async def ready(self) -> Connection:
        """Waits for a connection. Raises errors whose `executed` is `NO`."""

    async def until(self, condition: Callable[[], object]) -> None:
        """Waits for a condition on the health of the connections."""
