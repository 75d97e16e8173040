"""A worker that dials in to the directors of a cluster, and keeps its registrations alive."""

import asyncio
import contextvars
import itertools
import random
import secrets
import signal
from collections.abc import Iterable, Mapping
from contextlib import AsyncExitStack
from typing import Self

from ._call import Config, Method, Options, Service
from ._client import Client
from ._connection import Connection
from ._errors import RpcError
from ._frames import Metadata
from ._serving import log
from ._signal import Signal, wait
from .codec import STR, U64, Field, Fields, map_of

_ARGUMENTS = {"name": STR, "run": U64, "connection": U64, "tags": map_of(STR, STR)}
_FIELDS = Fields(*(Field(name, name, codec) for name, codec in _ARGUMENTS.items()))
_REGISTER = Method[int]("rpcnet.cluster.Director.register", 0x8C593C31B41D27A2, _FIELDS, U64, STR, timeout=5)


class Worker:
    """Serves the `directors`, which have `DialInWorkers`, under a `name` that no other worker has.

    The worker keeps trying if a director is unreachable or refuses it, and logs the reason. `metadata` is sent with the
    registrations. `async with` starts the worker. At its end, the calls in flight get `shutdown_timeout` to finish.
    """

    def __init__(
        self,
        name: str,
        directors: str | Iterable[str],
        services: Iterable[Service],
        config: Config | None = None,
        *,
        tags: Mapping[str, str] | None = None,
        metadata: Metadata | None = None,
        shutdown_timeout: float = 30.0,
    ) -> None:
        targets, services = [directors] if isinstance(directors, str) else directors, list(services)
        self._clients = [Client(target, config, services=services) for target in targets]
        if not self._clients or not services:
            raise ValueError("a worker needs at least one director and one service")
        self._name, self._tags, self._options = name, dict(tags or {}), Options(metadata=dict(metadata or {}))
        self._run, self._numbers, self._shutdown_timeout = secrets.randbits(64), itertools.count(), shutdown_timeout
        self._tasks: list[asyncio.Task[None]] = []
        self._accepted, self._changed = dict[Client, Connection](), Signal()

    async def __aenter__(self) -> Self:
        for client in () if self._tasks else self._clients:
            self._tasks.append(asyncio.create_task(self._stay_registered(client), context=contextvars.Context()))
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*(client.close(self._shutdown_timeout) for client in self._clients))

    async def ready(self) -> None:
        """Waits until a director has accepted the worker."""
        await self._changed.until(lambda: any(not connection.refusal for connection in self._accepted.values()))

    async def run(self) -> None:
        """Serves until SIGINT or SIGTERM, and then shuts down. Needs the main thread of a Unix process."""
        loop, stop = asyncio.get_running_loop(), asyncio.Event()
        async with self, AsyncExitStack() as handlers:
            for number in (signal.SIGINT, signal.SIGTERM):
                loop.add_signal_handler(number, stop.set)
                handlers.callback(loop.remove_signal_handler, number)
            await stop.wait()

    async def _stay_registered(self, client: Client) -> None:
        connection, number, reported = None, 0, ""
        while True:
            try:
                if (current := await client._connected()) is not connection:
                    connection, number = current, next(self._numbers)
                lease_ms = await client._call(_REGISTER, (self._name, self._run, number, self._tags), self._options)
                self._accepted[client] = current
                self._changed.set()
                # A registration belongs to its connection, so a new connection needs one at once.
                await wait(current.retired.wait(), max(lease_ms / 3000, 0.1))
                reported = ""
            except RpcError as error:
                self._accepted.pop(client, None)
                if reported != (reported := error.message):
                    log.warning("%s cannot register with the director %s: %s", self._name, client._target.name, error)
                # The pause is random, because all workers lose a director at the same time.
                await asyncio.sleep(random.uniform(0.25, 0.75))
