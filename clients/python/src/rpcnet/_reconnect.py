"""Drives a client's `Lifecycle`: makes attempts to connect, and replaces connections that end, drain or are silent."""

import asyncio
import contextvars
from collections.abc import Callable, Container, Iterator
from contextlib import contextmanager
from time import monotonic

from ._config import Config
from ._connection import Connection
from ._dial import Dial, is_refusal
from ._errors import ErrorKind, Executed, RpcError, closed, lost
from ._host import Host
from ._lifecycle import USABLE_STATES, Action, Event, Lifecycle, State, action_for
from ._owner import Logins
from ._serving import log
from ._signal import Signal, jitter, wait
from ._target import Target
from ._watch import Health

# An attempt without an answer gets company after this time, or after two handshakes if that is longer.
_HEDGE_DELAY = 0.5
_ATTEMPTS_MAX = 8
# While the server is down, a call waits for this time plus twice the duration of the last successful attempt.
_TRY_TIME = 1.0
# An attempt that a retransmission has completed includes a part of the outage. So a handshake counts as at most this
# time plus these round trips of the new connection.
_HANDSHAKE_WORK = 0.1
_HANDSHAKE_ROUND_TRIPS = 4


class Reconnector:
    """Keeps a connection to one target open, from the first call of `ready` until `close`."""

    def __init__(self, target: Target, config: Config, host: Host) -> None:
        self.target = target
        self.config = config
        self.lifecycle = Lifecycle(monotonic(), config.connect_timeout)
        self.logins = Logins()
        self.connection: Connection | None = None  # The newest one.
        self.failure: RpcError | None = None  # The error of the last attempt.
        self.closed = asyncio.Event()
        self.on_state: Callable[[State], None] = self._log
        self.on_connection_change: Callable[[], None] = lambda: None
        self._usable: Connection | None = None
        self._host = host
        self._connections: list[Connection] = []
        self._changed = Signal()
        self._task: asyncio.Task[None] | None = None
        self._attempts: list[asyncio.Task[None]] = []
        self._dials: dict[asyncio.Task[None], Dial] = {}  # Of the attempts in progress.
        self._attempts_started = 0
        self._newest_failed = 0  # The number of an attempt, counted from 1.
        self._handshake = 0.0
        self._attempt_duration = 0.0  # Of the last success. Unlike `_handshake`, it includes a slow lookup or proxy.
        # A hook before the upgrade of a WebSocket looks like an outage, but is a part of each attempt.
        self._fastest_upgrade: float | None = None
        self._waiting_calls = 0

    def usable(self, avoided: Container[Connection] = ()) -> Connection | None:
        """Returns the connection for a new call, if the call need not wait."""
        return None if self._usable in avoided else self._usable

    async def ready(self) -> Connection:
        """Waits for a connection as long as the state demands. Raises errors whose `executed` is `NO`."""
        if not self._task and not self.closed.is_set():
            self._task = asyncio.create_task(self._stay_connected(), context=contextvars.Context())
            self._task.add_done_callback(self._on_task_done)
        earlier_attempts = self._attempts_started
        with self._waiting_call():
            while not (connection := self.usable()):
                if self._action() is Action.FAIL:
                    raise closed(Executed.NO)
                if self._action() is Action.TRY:
                    await self._try(earlier_attempts)
                else:
                    await self._changed.until(lambda: self._action() is not Action.WAIT)
            return connection

    async def until(self, condition: Callable[[], object]) -> None:
        """Waits for a condition on the health of the connections. Like `ready`, it hastens the attempts."""
        with self._waiting_call():
            await self._changed.until(condition)

    @contextmanager
    def _waiting_call(self) -> Iterator[None]:
        self._waiting_calls += 1
        if self._waiting_calls == 1:
            self._changed.set()
        try:
            yield
        finally:
            self._waiting_calls -= 1

    async def wait_until_usable(self, timeout: float) -> None:
        """Waits for a connection or the timeout. Unlike `ready`, it does not hasten the attempts."""
        await wait(self._changed.until(self.usable), timeout)

    def restart(self) -> None:
        """Gives up the connection and the attempts in progress, because their credentials may be stale."""
        self.logins.on_reconnect()
        self._cancel_attempts()
        if self.connection:
            self.connection.renew()

    def close(self) -> list[Connection]:
        """Stops connecting. Returns the connections, which the caller must close."""
        self._apply(Event.CLOSE)
        self.closed.set()
        if self._task:
            self._task.cancel()
        return self._connections

    async def finish(self, timeout: float | None, closer: object) -> None:
        """Stops connecting, and closes the connections as `Client.close` describes."""
        connections = self.close()
        try:
            await asyncio.gather(*(connection.finish(timeout, closer) for connection in connections))
        finally:
            for connection in connections:
                connection.mux.close(closed(Executed.MAYBE))
        await self.sockets_closed()

    async def sockets_closed(self) -> None:
        for connection in self._connections:
            if connection.socket:
                await connection.socket.closed.wait()

    def release(self) -> None:
        """Stops connecting, and lets each connection close after its last call."""
        for connection in self.close():
            connection.drain(closed(Executed.NO))

    def _on_task_done(self, _: object) -> None:
        """Closes the connections when all tasks are cancelled, as at the end of `asyncio.run`."""
        if not self.closed.is_set():
            for connection in self.close():
                connection.abandon(Executed.MAYBE)

    def _action(self) -> Action:
        return action_for(self.lifecycle.state, self.config.wait_for_ready)

    async def _try(self, earlier_attempts: int) -> None:
        """Waits for the result of a new attempt. An earlier one says nothing about a server that has just returned."""

        def is_decided() -> bool:
            return self._action() is not Action.TRY or self._newest_failed > earlier_attempts

        await self._changed.until_awake_for(_TRY_TIME + 2 * self._attempt_duration, is_decided)
        if self._action() is Action.TRY and self.failure:
            raise self.failure.with_executed(Executed.NO)

    async def _stay_connected(self) -> None:
        while True:
            await self._changed.until(lambda: not self.usable())
            await self._connect()

    async def _connect(self) -> None:
        """Starts attempts until a connection is usable."""
        paused_since = monotonic()
        while not self.usable():
            await self._pause(paused_since)
            await self._wait_for_hook()
            if self.usable():
                return
            started_at = monotonic()
            attempt = self._start_attempt()
            await self._wait_for_answer(attempt)
            paused_since = monotonic() if attempt.done() else started_at

    async def _pause(self, since: float) -> None:
        pause = self.lifecycle.next_pause(monotonic())
        share = jitter()
        await self.wait_until_usable(since + share * pause.wanted - monotonic())
        is_over = self._changed.until(lambda: self.usable() or self._waiting_calls)
        await wait(is_over, since + share * pause.idle - monotonic())

    def _start_attempt(self) -> asyncio.Task[None]:
        self._attempts = [attempt for attempt in self._attempts if not attempt.done()]
        if len(self._attempts) == _ATTEMPTS_MAX:
            # The oldest one stays, because on a slow link it is the first to succeed.
            self._attempts.pop(1).cancel()
        self._attempts_started += 1
        dial = Dial(self.target, self.config, self._new_connection, self._on_dial_change)
        attempt = asyncio.create_task(self._attempt(dial, self._attempts_started))
        attempt.add_done_callback(self._on_attempt_done)
        self._attempts.append(attempt)
        self._dials[attempt] = dial
        return attempt

    def _on_attempt_done(self, attempt: asyncio.Task[None]) -> None:
        del self._dials[attempt]
        self._changed.set()

    def _is_answered(self, attempt: asyncio.Task[None]) -> bool:
        return not attempt.done() and self._dials[attempt].is_answered()

    def _on_dial_change(self) -> None:
        if answered := list(filter(self._is_answered, self._attempts)):
            self._attempts = [attempt for attempt in self._attempts if attempt not in answered]
            self._cancel_attempts()
            self._attempts = answered
        self._changed.set()

    def _hook_time_max(self) -> float:
        """Returns how long a hook may delay attempts. It may hang, and a balancer may send those to another replica."""
        return self.config.connect_timeout / 2

    async def _wait_for_hook(self) -> None:
        def is_over() -> bool:
            return bool(self.usable()) or not any(map(self._is_answered, self._attempts))

        if not is_over():
            await wait(self._changed.until(is_over), self._hook_time_max())

    async def _wait_for_answer(self, attempt: asyncio.Task[None]) -> None:
        # The duration of a handshake is unknown at first.
        is_first = self._attempts_started == 1 and not self.config.wait_for_ready
        two_upgrades = min(2 * (self._fastest_upgrade or 0), self._hook_time_max())
        patience = None if is_first else max(_HEDGE_DELAY, 2 * self._handshake, two_upgrades)
        await wait(self._changed.until(lambda: attempt.done() or self.usable()), patience)

    async def _attempt(self, dial: Dial, number: int) -> None:
        started_at = monotonic()
        try:
            connection = await dial.run()
        except RpcError as error:
            self._on_failure(number, error)
            return
        duration = monotonic() - started_at
        handshake = min(duration, _HANDSHAKE_WORK + _HANDSHAKE_ROUND_TRIPS * connection.mux.liveness.round_trip)
        try:
            if self.connection and self.lifecycle.state is State.SILENT:
                # If the silent connection answers, this task is cancelled.
                self.connection.watch.probe()
                await self._changed.until_awake_for(handshake, lambda: self.lifecycle.state is not State.SILENT)
        except asyncio.CancelledError:
            connection.abandon()
            raise
        self._handshake = handshake
        self._attempt_duration = duration
        if self.target.is_websocket:
            self._fastest_upgrade = min(duration, self._fastest_upgrade or duration)
        self._adopt(connection)

    def _new_connection(self) -> Connection:
        return Connection(self.config, self._host, self._on_change)

    def _on_failure(self, number: int, error: RpcError) -> None:
        self.failure = RpcError(error.kind, Executed.NO, f"cannot connect to {self.target.name}: {error}")
        self._newest_failed = max(self._newest_failed, number)
        self.logins.on_interruption()
        log.debug("%s", self.failure)
        # A server that this client has never reached is not taken to be restarting.
        self._apply(Event.REFUSED if self.connection and is_refusal(error) else Event.FAILED)

    def _adopt(self, connection: Connection) -> None:
        previous = self.connection
        self.connection = connection
        self.failure = None
        self._connections = [older for older in self._connections if older.socket and not older.socket.closed.is_set()]
        self._connections.append(connection)
        self._attempts = [attempt for attempt in self._attempts if attempt is not asyncio.current_task()]
        self.logins.on_connected(connection.login)
        self._apply(Event.UNAUTHENTICATED if connection.login.is_refused else Event.CONNECTED)
        if previous and not previous.refusal:
            previous.drain(lost("connection lost: pings unanswered"))
        self._on_change(connection)

    def _on_change(self, connection: Connection) -> None:
        if connection is self.connection:
            self._apply(_event_of(connection))
        if self.usable():
            for older in self._connections[:-1]:
                older.hand_over()
            self._changed.set()
        self.on_connection_change()

    def _apply(self, event: Event) -> None:
        before = self.lifecycle.state
        self.lifecycle.on(event, monotonic())
        state = self.lifecycle.state
        self._usable = self.connection if state in USABLE_STATES else None
        if self._usable or state is State.CLOSED:
            self._cancel_attempts()
        if state is not before:
            self.on_state(state)
        self._changed.set()

    def _cancel_attempts(self) -> None:
        for attempt in self._attempts:
            attempt.cancel()
        self._attempts = []

    def _log(self, state: State) -> None:
        if state is State.DOWN and self.connection:
            log.warning("reconnecting failed: %s", self.failure)
        elif state is State.CONNECTING and self.connection:
            log.info("reconnecting to %s: %s", self.target.name, self.connection.refusal)
        else:
            log.info("the connection to %s is %s", self.target.name, state.name.lower())


def _event_of(connection: Connection) -> Event:
    if connection.refusal:
        return Event.DRAINING if connection.refusal.kind is ErrorKind.DRAINING else Event.LOST
    return Event.HEARD if connection.watch.health is Health.ANSWERING else Event.SILENT
