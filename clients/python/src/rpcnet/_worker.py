"""A worker that dials in to the directors of a cluster, and keeps its registrations alive."""

import asyncio
import contextvars
import inspect
import itertools
import secrets
from collections.abc import Callable, Coroutine, Iterable, Mapping
from dataclasses import dataclass
from math import inf
from time import monotonic
from typing import Self

from ._attempts import call_once
from ._call import MetadataSource, Method, Options, Service
from ._client import Channel
from ._config import Config
from ._connection import Connection
from ._dial import each_address
from ._director_log import DirectorLog
from ._directors import Directors, DirectorsChannel
from ._disclosure import readiness_for_caller, text_without_values
from ._errors import ErrorKind, RpcError
from ._forced_exit import ForcedExit
from ._forks import on_stop_signal
from ._handler_chain import WorkerInterceptor
from ._host import Host, Slots
from ._intercepted import check_interceptors
from ._interceptors import Interceptor
from ._lifecycle import REPEAT_MAX, REPEAT_MIN, USABLE_STATES, Backoff, State
from ._probes import serve_probes
from ._reconnect import Reconnector
from ._serving import log
from ._signal import Signal, jitter, wait
from ._target import Target
from ._threads import call_soon, on_thread
from ._watchdog import Watchdog
from .codec import STR, U64, Field, Fields, map_of

_ARGUMENTS = {"name": STR, "run": U64, "connection": U64, "tags": map_of(STR, STR)}
_FIELDS = Fields(*(Field(name, name, codec) for name, codec in _ARGUMENTS.items()))
_REGISTER = Method[int]("rpcnet.cluster.Director.register", 0x8C593C31B41D27A2, _FIELDS, U64, STR, timeout=5)
_LOOKUP_INTERVAL = 5.0
_LOOKUP_INTERVAL_MIN = 0.5
_REFUSED_LOGINS = (ErrorKind.UNAUTHENTICATED, ErrorKind.PERMISSION_DENIED)
# These errors end a registration. After others, it lasts as long as its connection.
_REFUSALS = (ErrorKind.APPLICATION, *_REFUSED_LOGINS)


@dataclass(frozen=True)
class _Lease:
    connection: Connection

    def is_valid(self) -> bool:
        return not self.connection.refusal


class _Name:
    """A target that the program has given, and the directors at its addresses, with their tasks."""

    def __init__(self, target: Target) -> None:
        self.target = target
        self.directors: dict[_Director, asyncio.Task[None]] = {}
        self.lost_director = asyncio.Event()

    async def wait_for_refresh(self) -> None:
        await asyncio.sleep(_LOOKUP_INTERVAL_MIN)
        if any(it.reconnector.usable() for it in self.directors):
            await wait(self.lost_director.wait(), _LOOKUP_INTERVAL - _LOOKUP_INTERVAL_MIN)
        self.lost_director.clear()


class _Director:
    """The state of the registration with one director."""

    def __init__(self, name: _Name, reconnector: Reconnector, log: DirectorLog) -> None:
        self.name = name
        self.reconnector = reconnector
        self.lease: _Lease | None = None
        self.backoff = Backoff(REPEAT_MIN, REPEAT_MAX)
        self.reported = ""  # The last error in the log.
        self.log = log
        reconnector.on_state = self._log_state

    def _log_state(self, state: State) -> None:
        if not self.lease or state is State.CLOSED:
            return
        if state not in USABLE_STATES:
            self.log.lost(str(self.lease.connection.refusal or "no answer to a ping has arrived"))
        elif self.lease.connection is self.reconnector.connection and self.lease.is_valid():
            self.log.registered()

    def is_unused_address(self) -> bool:
        """Returns whether nothing has ever answered here while another address works, as often for `::1`."""
        failure = self.reconnector.failure
        if self.reconnector.connection or not failure or failure.kind is not ErrorKind.CONNECTION:
            return False
        return any(not it.reconnector.failure for it in self.name.directors)


class Worker:
    """Serves the `directors`, which have `DialInWorkers`, under a `name` that no other worker has.

    `directors` is one target or several, in the forms that `Client` takes. `run` serves until a signal arrives.
    Alternatively, `async with` serves for the duration of a block. At shutdown, the calls in flight get
    `shutdown_timeout` seconds to finish. `Service` has the rules for handlers.

    `interceptors` run around each handler, including its stream. The first is the outermost. See `IncomingCall`.

    Registration:

    - A host name stands for the directors at all its addresses, and is resolved again every 5 s.
    - If a director is unreachable or refuses the worker, the worker logs the reason. It tries again after 50 ms to 2 s,
      or as soon as it has reconnected. A registration lasts as long as its connection.
    - `tags` and `metadata` are sent with each registration. `metadata` can be a function, which runs each time and must
      not block.

    Slots:

    - `slots` is the number of calls and streams that run at once, for all directors together. Further calls wait at the
      directors. A mapping has a pool of slots for each key: `"Service"`, `"Service.method"`, or a tuple of such names.
      A handler that calls a method of its own pool can deadlock.
    - After a cancellation, a slot stays in use until the call's plain handler, running batch or `asyncio.to_thread` has
      ended. Other executors are not tracked. To track `to_thread`, a worker with slots wraps the loop's default
      executor when it connects, or replaces that of uvloop.
    - Calls that wait at the worker for a slot or a thread start in the order of their arrival, regardless of priority.
      While callers keep giving up, the oldest call that can still finish goes first, or else the newest, so that an
      overloaded worker keeps succeeding. The worker learns how long each method takes, and when callers cancel.

    Stuck work:

    - A handler is stuck if it still runs `stuck_after` seconds after its deadline, or after the end of a call without a
      deadline. The default is 30 s. Choose more than the longest healthy computation, so that no caller's timeout
      affects readiness.
    - A running batch, and with it its whole pool, is stuck only when all its calls are stuck.
    - A blocked event loop is stuck after 5 s. While the loop is blocked or the GIL is held, the worker's other calls
      wait, and the director sends new calls elsewhere. After the director's silence timeout, the waiting calls fail. By
      default, a Unix socket has no such timeout.

    `probe_address` is a host and a port for HTTP probes: `/readyz` fails unless the worker is ready, and `/livez`
    succeeds. The reasons for a failed probe go to the log. A worker serves no metrics, but the director's dashboard and
    metrics show its slots.

    The logger `rpcnet` reports each change of a registration at the level `INFO`. After 10 lines about one director in
    a minute, only the latest line follows, at the end of that minute. The package's logs and spans contain neither
    tokens nor the values of requests. For a refused request, they have the field and the kind of mistake, also within a
    traceback. The exception itself has the whole text, which can quote the value.
    """

    def __init__(
        self,
        name: str,
        directors: str | Iterable[str],
        services: Iterable[Service],
        config: Config | None = None,
        *,
        interceptors: Iterable[WorkerInterceptor] = (),
        tags: Mapping[str, str] | None = None,
        metadata: MetadataSource | None = None,
        probe_address: tuple[str, int] | None = None,
        shutdown_timeout: float = 30.0,
        slots: Slots | None = None,
        stuck_after: float | None = None,
    ) -> None:
        self._targets = [Target(it) for it in ([directors] if isinstance(directors, str) else directors)]
        self._config = config or Config()
        services = list(services)
        if not self._targets or not services:
            raise ValueError("a worker needs at least one director and one service")
        if stuck_after is not None and not _is_duration(stuck_after):
            raise ValueError("invalid `stuck_after`: use a number of seconds above 0")
        self._host = Host(services, self._config, slots, stuck_after)
        self._directors: list[_Director] = []
        self._accepting = Directors(self._config)
        self._host.interceptors = list(interceptors)
        check_interceptors(self._host.interceptors)
        self._name = name
        self._tags = dict(tags or {})
        self._options = Options(metadata=metadata if callable(metadata) else dict(metadata or {}))
        self._shutdown_timeout = shutdown_timeout
        self._probe_address = probe_address
        self._probes: asyncio.Server | None = None
        self._checks: dict[str, Callable[[], bool]] = {}
        self._logged_reasons: dict[str, str] = {}
        self._watchdog: Watchdog | None = None
        self._run = 0
        self._connection_numbers = itertools.count()
        self._tasks: set[asyncio.Task[None]] = set()
        self._changed = Signal()

    async def __aenter__(self) -> Self:
        if not self._tasks:
            if self._probe_address:
                self._probes = await serve_probes(self._probe_address, self._probe)
            self._watchdog = Watchdog(self._name, self._host)
            # The worker may have been created before a fork, or have run on another loop.
            self._run = secrets.randbits(64)
            self._directors = []
            if self._accepting.closed.is_set() or not self._accepting.try_bind_to_loop():
                self._accepting = Directors(self._config)
                self._accepting.try_bind_to_loop()
            for target in self._targets:
                if target.has_host_name():
                    self._spawn(self._follow(_Name(target)))
                else:
                    self._join(_Name(target), target)
        return self

    async def __aexit__(self, *_: object) -> None:
        try:
            await self._shut_down()
        finally:
            if self._watchdog:
                self._watchdog.stop()
            if self._probes:
                self._probes.close()

    async def _shut_down(self) -> None:
        while self._tasks:
            self._tasks.pop().cancel()
        self._changed = Signal()
        self._accepting.close()
        log.info("%s is draining, with %d calls in flight", self._name, self._host.unanswered)
        timeout = self._shutdown_timeout
        ends_at = monotonic() + timeout
        closer = asyncio.current_task()
        await asyncio.gather(*(director.reconnector.finish(timeout, closer) for director in self._directors))
        if self._host.tasks:
            await asyncio.wait(self._host.tasks, timeout=ends_at - monotonic())

    def _spawn(self, work: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(work, context=contextvars.Context())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    async def ready(self) -> None:
        """Waits until a director has accepted the worker."""
        await self._changed.until(self._is_registered)

    def channel(self, *, interceptors: Iterable[Interceptor] = ()) -> Channel:
        """Returns a channel for generated clients, to the directors that have accepted the worker.

        It uses the worker's connections. The `interceptors` are like those of a `Client`.

        - Each call goes to a random director that has accepted the worker and is neither silent nor draining. While
          there is no such director, also before the worker starts, the call waits until its deadline.
        - Retries follow the rules of a `Client`, and can use any director. After `OVERLOADED` or `NO_WORKER`, a call
          tries another director. After a lost connection, a call that may have run is repeated only if it is
          idempotent. A resumable stream moves if its director is lost, silent or draining.
        - A call keeps the user of the first connection on which it is sent. The worker's `metadata` is only for
          registrations, so pass a token for calls to `with_options`.
        - A director refuses a worker's calls to the services that it forwards, unless their `allow` names the worker.
        - Once the worker shuts down, only its handlers can make calls, and nothing is repeated or resumed. Other new
          calls, and calls that wait for a director, fail as `CANCELLED`.
        - The channel works only on the worker's event loop, and not with blocking clients. From a thread, use
          `asyncio.run_coroutine_threadsafe`.
        """
        return DirectorsChannel(lambda: self._accepting, self._config, interceptors)

    def _is_registered(self) -> bool:
        return any(it.lease and it.lease.is_valid() for it in self._directors)

    def add_readiness_check(self, name: str, check: Callable[[], bool]) -> None:
        """Adds a check that fails by returning false or raising. It must not block, and does not stop calls."""
        if not callable(check) or inspect.iscoroutinefunction(check):
            raise TypeError("invalid `check`: use a plain function that returns whether the component is ready")
        self._checks[name] = check

    def readiness(self) -> dict[str, str]:
        """Returns the components that are not ready, with the reasons. The result is empty if the worker is ready."""
        return self._reasons(lambda error: type(error).__name__)

    def _probe(self) -> str | None:
        """Returns the body of a failed probe, and logs its reasons if they have changed."""
        reasons = self._reasons(lambda error: f"{type(error).__name__}: {text_without_values(error)}")
        if reasons and reasons != self._logged_reasons:
            log.warning("%s is not ready: %s", self._name, "; ".join(map(": ".join, reasons.items())))
        self._logged_reasons = reasons
        return readiness_for_caller(reasons, self._config) if reasons else None

    def _reasons(self, describe: Callable[[Exception], str]) -> dict[str, str]:
        reasons = {}
        if not self._tasks:
            reasons["worker"] = "not running, or shutting down"
        elif self._watchdog and self._watchdog.is_loop_blocked():
            reasons["worker"] = "the event loop is stuck"
        elif not self._is_registered():
            reasons["directors"] = "not registered with any director"
        if self._host.has_stuck_pool():
            reasons["slots"] = "all slots of a pool are stuck"
        for name, check in list(self._checks.items()):
            try:
                if not check():
                    reasons[name] = "the check has failed"
            except Exception as error:  # noqa: BLE001 - a check can raise anything.
                reasons[name] = f"its check has raised {describe(error)}"
        return reasons

    async def run(self, *, exit_when_stuck_for: float | None = None) -> None:
        """Serves until Ctrl-C, SIGTERM or, on Windows, Ctrl-Break, and then shuts down. Needs the main thread.

        If a whole pool of slots or the event loop stays stuck for `exit_when_stuck_for` seconds, the worker shuts down
        and raises `SystemExit`. If a handler holds the process beyond `shutdown_timeout`, it ends with the status 1.

        That forced exit comes 1 s after `shutdown_timeout`. Native code that hangs while it holds the GIL prevents both
        the log and the exit, so such a worker needs a liveness probe.
        """
        limit = inf if exit_when_stuck_for is None else exit_when_stuck_for
        if isinstance(limit, bool) or not limit >= 0:
            raise ValueError("invalid `exit_when_stuck_for`: use a number of seconds")
        loop = asyncio.get_running_loop()
        stop = asyncio.Event()
        forced_exit = ForcedExit(self._name, self._shutdown_timeout, self._host.abandoned)
        has_given_up = False

        def on_stuck(duration: float) -> None:
            nonlocal has_given_up
            if duration >= limit and not has_given_up:
                has_given_up = True
                log.error("%s shuts down: it has been stuck for %g s", self._name, limit)
                forced_exit.arm()
                call_soon(loop, stop.set)

        try:
            async with self:
                assert self._watchdog
                self._watchdog.on_stuck = on_stuck
                with on_stop_signal(stop.set), forced_exit.armed_by_signals():
                    await stop.wait()
                forced_exit.arm()
        finally:
            forced_exit.has_shut_down = True
        if has_given_up:
            raise SystemExit(1)

    async def _follow(self, name: _Name) -> None:
        """Serves the directors at all addresses of a name. Keeps them while lookups fail."""
        reported = ""
        while True:
            try:
                found = await on_thread(each_address, name.target, self._config)
            except (OSError, ValueError) as error:
                if str(error) != reported:
                    reported = str(error)
                    log.warning("%s cannot resolve the director %s: %s", self._name, name.target.name, error)
            else:
                reported = ""
                self._set_addresses(name, found)
            await name.wait_for_refresh()

    def _set_addresses(self, name: _Name, found: list[Target]) -> None:
        wanted = {target.address: target for target in found}
        known = {director.reconnector.target.address: director for director in name.directors}
        for address, target in wanted.items():
            if address not in known:
                self._join(name, target)
        for address, director in known.items():
            if address not in wanted:
                name.directors.pop(director).cancel()
                self._spawn(self._leave(director))

    def _join(self, name: _Name, target: Target) -> None:
        director = _Director(name, Reconnector(target, self._config, self._host), DirectorLog(self._name, target.name))
        director.reconnector.on_connection_change = self._accepting.on_change
        self._directors.append(director)
        name.directors[director] = self._spawn(self._serve(director))

    async def _leave(self, director: _Director) -> None:
        """Lets the calls in flight complete. The director stays listed until then, so that a shutdown includes it."""
        director.log.left()
        director.reconnector.release()
        await director.reconnector.sockets_closed()
        self._directors.remove(director)

    async def _serve(self, director: _Director) -> None:
        while True:
            try:
                connection = await director.reconnector.ready()
            except RpcError as error:
                await director.reconnector.wait_until_usable(self._on_failure(director, error))
            else:
                await self._stay_registered(director, connection)
                director.name.lost_director.set()

    async def _stay_registered(self, director: _Director, connection: Connection) -> None:
        """Returns when the connection takes no more calls. A registration belongs to its connection."""
        number = next(self._connection_numbers)
        while not connection.refusal:
            try:
                await self._register(connection, number)
            except Exception as error:  # noqa: BLE001 - the function for the metadata can raise anything.
                pause = self._on_failure(director, error)
                if isinstance(error, RpcError) and error.kind in _REFUSED_LOGINS and connection.login.is_required:
                    # The director decides once on the login of a connection.
                    await wait(connection.retired.wait(), pause)
                    connection.renew()
                    return
            else:
                director.lease = _Lease(connection)
                self._accepting.on_accepted(connection)
                director.backoff.reset()
                director.reported = ""
                self._changed.set()
                director.log.registered()
                await connection.retired.wait()
                return
            await wait(connection.retired.wait(), pause)

    async def _register(self, connection: Connection, number: int) -> None:
        arguments = (self._name, self._run, number, self._tags)
        await call_once(connection, _REGISTER, arguments, self._options)

    def _on_failure(self, director: _Director, error: Exception) -> float:
        """Reports a failure. Returns the pause before the next attempt."""
        if isinstance(error, RpcError):
            self._accepting.failure = error
            if error.kind in _REFUSALS:
                director.lease = None
        reason = error.message if isinstance(error, RpcError) else f"its metadata failed: {error!r}"
        if reason != director.reported and not director.is_unused_address():
            director.reported = reason
            director.log.failed(reason)
        return max(director.backoff.next_pause(), REPEAT_MIN) * jitter()


def _is_duration(value: object) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool) and value > 0
