"""One attempt to connect: tries the addresses of a target, until one of them completes the whole handshake."""

import asyncio
import socket
from collections.abc import Callable
from dataclasses import dataclass
from itertools import zip_longest
from typing import Any

from . import _forks
from ._carriers import Socket
from ._config import Config
from ._connection import Connection
from ._errors import ErrorKind, Executed, Rejection, RpcError, lost
from ._identity import unix_names
from ._mux import Mux
from ._proxy import Proxy, proxy_for
from ._signal import Signal
from ._target import Target
from ._threads import on_thread
from ._tls import Tls, explain

# The head start of each address over the next one (RFC 8305).
_ADDRESS_DELAY = 0.25
_TCP_ADVICE = (
    "check that the server is running and listens on this TCP port, "
    "which needs `with_tcp_fallback` or `tcp_fallback = true`"
)


@dataclass(frozen=True)
class _Route:
    family: socket.AddressFamily
    address: Any
    proxy: Proxy | None = None


def is_refusal(error: RpcError) -> bool:
    """Returns whether a restart of the server can explain the failure of an attempt."""
    return error.kind in (ErrorKind.CONNECTION, ErrorKind.DRAINING) and not isinstance(error, Rejection)


class Dial:
    """An attempt to connect, which can be run once. It calls `on_change` when `is_answered` may have changed."""

    def __init__(
        self, target: Target, config: Config, new_connection: Callable[[], Connection], on_change: Callable[[], None]
    ) -> None:
        self._target = target
        self._config = config
        self._new_connection = new_connection
        self._on_change = on_change
        self._answered: set[Connection] = set()
        self._opened: list[Connection] = []
        self._errors: list[RpcError] = []
        self._changed = Signal()

    def is_answered(self) -> bool:
        """Returns whether a server works on a connection. Another one would run its authentication hook again."""
        return bool(self._answered)

    async def run(self) -> Connection:
        """Returns an open connection. Raises `RpcError` at the connect timeout, or if all addresses have failed."""
        racing = asyncio.create_task(self._race())
        racing.add_done_callback(lambda _: self._changed.set())
        try:
            await self._changed.until_awake_for(self._config.connect_timeout, lambda: self._opened or racing.done())
            if self._opened:
                return self._opened.pop(0)
            if not racing.done():
                self._errors.append(Rejection("no answer within the connect timeout"))
            elif failure := racing.exception():
                # Any other kind of exception would end the attempt without telling the calls that wait for it.
                if isinstance(failure, RpcError):
                    raise failure
                raise RpcError(ErrorKind.INTERNAL, Executed.NO, f"unexpected error: {failure!r}") from failure
            # A host often has an address on which nothing listens, and its error says the least.
            raise min(self._errors, key=is_refusal)
        finally:
            racing.cancel()
            racing.add_done_callback(self._close_spares)

    def _close_spares(self, _: object) -> None:
        for spare in self._opened:
            spare.abandon()

    async def _race(self) -> None:
        try:
            routes = await self._routes()
        except (OSError, ValueError) as error:
            self._errors.append(explain(error))
            return
        async with asyncio.TaskGroup() as group:
            for route in routes:
                opening = group.create_task(self._open(route))
                await asyncio.wait([opening], timeout=_ADDRESS_DELAY)
                if self._opened:
                    return

    async def _routes(self) -> list[_Route]:
        if self._target.is_unix:
            if not hasattr(socket, "AF_UNIX"):
                message = "Unix sockets are not supported on this system: use tcp://HOST:PORT"
                raise RpcError(ErrorKind.CONFIGURATION, Executed.NO, message)
            return [_Route(socket.AF_UNIX, self._target.name[len("unix:") :])]
        if self._target.address:
            return [_Route(*self._target.address)]
        return await on_thread(lambda: _resolve(self._target, self._config))

    async def _open(self, route: _Route) -> None:
        connection = self._new_connection()
        try:
            await self._connect(route, connection)
            await connection.greet(lambda: self._on_answer(connection))
        except (OSError, ValueError) as error:
            is_direct = not (self._target.is_unix or self._target.is_websocket or route.proxy)
            lacks_listener = is_direct and isinstance(error, ConnectionRefusedError)
            self._errors.append(lost(f"the socket failed: {error}; {_TCP_ADVICE}") if lacks_listener else explain(error))
        except RpcError as error:
            connection.mux.close(error)
            self._errors.append(connection.mux.error or error)
        else:
            self._opened.append(connection)
            self._changed.set()
        finally:
            if connection not in self._opened:
                connection.abandon()
                self._answered.discard(connection)
                self._on_change()

    def _on_answer(self, connection: Connection) -> None:
        self._answered.add(connection)
        self._on_change()

    async def _connect(self, route: _Route, connection: Connection) -> None:
        loop = asyncio.get_running_loop()
        plain = socket.socket(route.family, socket.SOCK_STREAM)
        _forks.sockets.add(plain)
        try:
            plain.setblocking(False)
            if not self._target.is_unix:
                plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await loop.sock_connect(plain, route.address)
            if self._target.is_unix:
                connection.mux.peer_names = unix_names(plain)
                connection.mux.liveness.is_local = True
            if route.proxy:
                await route.proxy.tunnel(plain, self._target)
            carrier = await self._carrier(connection.mux)
        except BaseException:
            plain.close()
            raise
        carrier.plain = plain
        await loop.create_connection(lambda: carrier, sock=plain)
        connection.socket = carrier

    async def _carrier(self, mux: Mux) -> Socket:
        tls = await on_thread(lambda: Tls(self._target, self._config)) if self._target.has_tls else None
        if self._target.is_websocket:
            from ._websocket import WebSocket

            return WebSocket(mux, tls, self._target, self._config)
        return Socket(mux, tls)


def each_address(target: Target, config: Config) -> list[Target]:
    """Returns a target for each address of the host, or `target` itself if a proxy resolves it. Blocks."""
    if proxy_for(target, config.websocket_proxy):
        return [target]
    return [target.resolved_to((route.family, route.address)) for route in _resolve(target, config)]


def _resolve(target: Target, config: Config) -> list[_Route]:
    """Returns the routes to a target. Address families alternate, because one of them may be broken as a whole."""
    proxy = proxy_for(target, config.websocket_proxy)
    first_hop = proxy or target
    by_family: dict[socket.AddressFamily, list[_Route]] = {}
    for family, _, _, _, address in socket.getaddrinfo(first_hop.host, first_hop.port, type=socket.SOCK_STREAM):
        by_family.setdefault(family, []).append(_Route(family, address, proxy))
    return [route for routes in zip_longest(*by_family.values()) for route in routes if route]
