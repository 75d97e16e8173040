"""One connection: its hellos, its limits of calls, and how it drains and closes."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from time import monotonic
from typing import Protocol, TypeVar

from . import _frames as wire
from ._call import Call, Schema
from ._carriers import Socket
from ._config import Config, announced_idle_timeout
from ._credit import Credits
from ._errors import ErrorKind, Executed, RpcError, Status, Violation, closed, expired, from_status, lost
from ._frames import Reader
from ._host import Host
from ._lane import Lane
from ._mux import Mux, Stream
from ._permits import Permits
from ._qmux import UNIDIRECTIONAL
from ._serving import Session
from ._sharing import Message, describe_size
from ._signal import Signal, wait
from ._watch import Watch

T = TypeVar("T")
# The time for cancelled handlers to end, and for their responses to leave.
_STOP_GRACE = 0.25
# The streams that streaming calls leave free, as in docs/WIRE.md.
_CONTROL_AND_LANES = 17
_CALL_STREAMS = 32


async def before_deadline(call: Call, step: Awaitable[T], reason: str) -> T:
    """Limits a wait that precedes the sending of a request."""
    try:
        async with asyncio.timeout(call.start_deadline - monotonic()):
            return await step
    except TimeoutError:
        raise expired(Executed.NO, reason) from None


class InFlight(Protocol):
    """An attempt of a call, as its connection sees it."""

    def hand_over(self) -> None:
        """Uses the connection that has replaced this one, if the call can."""

    def leave(self) -> None:
        """Ends the attempt, if the call can continue on a later connection."""

    def has_deadline(self) -> bool: ...

    def can_complete(self, closer: object) -> bool:
        """Returns whether the call can end while the task or thread `closer` waits for it."""


@dataclass
class Comparison:
    """The comparison of one of the client's schemas with the server's version."""

    refused: dict[str, str] | None = None  # The reason for each method that must not be called, once it is known.
    task: asyncio.Task[None] | None = None
    has_failed: bool = False
    calls: int = 0  # The calls before the result was known.


class Connection:
    """Has a `refusal` once it takes no more calls, and closes itself after the last one.

    Calls `on_change` when it gets the refusal, and when its health changes.
    """

    def __init__(self, config: Config, host: Host, on_change: Callable[["Connection"], None]) -> None:
        self.config = config
        self.mux = Mux(bool(host.handlers), announced_idle_timeout(config), self._accept)
        self.session = Session(host, self.mux, config, self._close_if_done)
        self.watch = Watch(self.mux, config.silence_timeout, self._is_in_use, lambda: on_change(self))
        self.attempted_at = monotonic()
        self.login = wire.Login()
        self.socket: Socket | None = None
        self.lane: Lane | None = None
        self.attempts: set[InFlight] = set()
        self.unary_permits = Permits(1)
        self.stream_permits = Permits(1)  # For all calls with a stream of their own.
        self.streaming_permits = Permits(1)  # Fewer, so that streaming calls leave streams for unary ones.
        self.credits: Credits  # Set with the hello.
        self.limits_requests = False  # Whether the server grants credit, and lets calls wait for memory.
        self.refusal: RpcError | None = None
        self.retired = asyncio.Event()
        self.is_replaced = False
        self.fingerprints: dict[int, int] = {}
        self.comparisons: dict[int, Comparison] = {}
        self._on_change = on_change
        self._changed = Signal()
        self._tasks: set[asyncio.Task[None]] = set()
        self.request_bytes_max = 0
        self._is_duplex = False
        self._has_go_away = False
        self.mux.on_close.append(self.retire)

    async def greet(self, on_answer: Callable[[], None]) -> None:
        """Exchanges the hellos, reads the login, and opens the lane.

        Calls `on_answer` once the server has answered, which it does before it authenticates the connection.
        """
        bytes_max = self.config.max_message_size
        serves = bool(self.session.host.handlers)
        self._control = await self.mux.open()
        self._control.write(wire.CONTROL + wire.hello(0, bytes_max, serves, wire.WANTS_SCHEMAS | wire.MARKS_FORWARDED))
        await self._control.drain(0)  # TLS may not be ready yet.
        sent_at = monotonic()
        await self.mux.answered()
        on_answer()
        _, hello = await Reader(self._control).read(wire.HELLO)
        self.mux.liveness.on_round_trip(monotonic() - sent_at)
        calls_max, peer_bytes_max, features = wire.read_hello(hello)
        if features & wire.HAS_LOGIN:
            _, login = await Reader(self._control).read(wire.LOGIN)
            self.login = wire.read_login(login)
        is_duplex = bool(features & wire.DUPLEX)
        self.fingerprints = wire.read_fingerprints(hello)
        self.request_bytes_max = min(peer_bytes_max, bytes_max)
        self.credits = Credits(self._control)
        self.limits_requests = bool(features & wire.LIMITS_REQUESTS)

        stream = await self.mux.open()
        stream.on_end = lambda: self.retire(lost("the server has ended the lane"))
        streams = self.mux.peer.bidirectional_streams
        reserve = _CONTROL_AND_LANES + max(streams // 10, _CALL_STREAMS)
        self.stream_permits = Permits(max(1, streams - reserve + _CALL_STREAMS))
        self.streaming_permits = Permits(max(1, streams - reserve))
        self.unary_permits = Permits(max(1, calls_max))
        self.lane = Lane(stream, self.unary_permits, bytes_max)
        self._is_duplex = serves and is_duplex
        self._spawn(self._read_control())
        self._spawn(self._read_lane(self.lane))
        self.watch.start()

    def check_size(self, message: Message) -> None:
        if len(message) > self.request_bytes_max:
            text = f"the request has {describe_size(message)}, but the limit is {self.request_bytes_max}"
            raise RpcError(ErrorKind.MESSAGE_TOO_LARGE, Executed.NO, f"{text}: raise it on both sides, or use a stream")

    async def acquire(self, permits: Permits, call: Call) -> None:
        self.check_size(call.message)
        if not permits.try_acquire():
            await before_deadline(call, permits.acquire(), "the connection is at its limit of calls")
        if self.refusal or monotonic() >= call.start_deadline:
            # The permit passes from each waiting call to the next, so that all of them move.
            permits.release()
            raise (self.refusal or expired(Executed.NO, "the request was not sent")).with_executed(Executed.NO)

    def try_acquire_idle(self, call: Call) -> bool:
        """Acquires the permit for a unary call, if it is the only call and nothing delays or refuses it."""
        if self.attempts or self.refusal or self.differing_schema(call) or not self.mux.can_flush_now():
            return False
        is_valid = len(call.message) <= self.request_bytes_max and monotonic() < call.start_deadline
        return is_valid and call.owner.admit(self.login) and self.unary_permits.try_acquire()

    def lets_wait_for_memory(self, call: Call) -> bool:
        """Returns whether a call can wait here. A callback cannot: the calls that wait for it may hold the memory."""
        return self.limits_requests and call.is_unary() and call.origin is not self.session.identity

    def differing_schema(self, call: Call) -> Schema | None:
        """Returns the schema of a call if the server has another version of it, unless that is known to fit."""
        schema = call.method.schema
        if not schema or self.fingerprints.get(schema.service_id, schema.fingerprint) == schema.fingerprint:
            return None
        comparison = self.comparisons.get(schema.fingerprint)
        fits = comparison and comparison.refused is not None and call.method.name not in comparison.refused
        return None if fits else schema

    def forget(self, attempt: InFlight) -> None:
        self.attempts.discard(attempt)
        if not self.attempts:
            self._close_if_done()

    def retire(self, reason: RpcError) -> None:
        """Refuses further calls."""
        if not self.refusal:
            self.refusal = reason
            self.retired.set()
            self.unary_permits.release()
            self.stream_permits.release()
            self.streaming_permits.release()
            self._on_change(self)
        self._close_if_done()

    def drain(self, reason: RpcError) -> None:
        """Refuses further calls in both directions."""
        self.session.go_away(None)
        self.retire(reason)

    def lacks_login(self, error: RpcError) -> bool:
        """Returns whether the refusal of this connection's login explains the error of a call."""
        return self.login.is_refused and error.kind is ErrorKind.UNAUTHENTICATED and error.executed is Executed.NO

    def renew(self) -> None:
        """Drains the connection, so that the next one presents the current credentials."""
        if not self.refusal:
            self.drain(RpcError(ErrorKind.DRAINING, Executed.NO, "the client is renewing its connection"))

    def hand_over(self) -> None:
        """Tells the calls in flight that a newer connection is ready."""
        self.is_replaced = True
        for attempt in list(self.attempts):
            attempt.hand_over()

    async def finish(self, timeout: float | None, closer: object) -> None:
        """Waits for the calls in both directions, as `Client.close` describes."""
        limit = self.config.timeout if timeout is None else timeout
        self.attempts = {attempt for attempt in self.attempts if attempt.can_complete(closer)}
        self.session.go_away(limit)
        await wait(self._idle(), limit)
        self.session.stop()
        if timeout is None:
            self.attempts = {attempt for attempt in self.attempts if attempt.has_deadline()}
            await self._changed.until(lambda: not self.attempts)
        await wait(self.session.idle(), _STOP_GRACE)

    async def _idle(self) -> None:
        await self.session.idle()
        await self._changed.until(lambda: not self.attempts)

    def abandon(self, executed: Executed = Executed.NO) -> None:
        """Closes the connection without waiting for the peer. Its calls fail with `executed`."""
        self.mux.close(closed(executed))
        if self.socket:
            self.socket.transport.close()

    def _is_in_use(self) -> bool:
        return bool(self.attempts or self.session.calls)

    def _close_if_done(self) -> None:
        if self.session.is_peer_done and not self.refusal:
            self.retire(from_status(Status.DRAINING))
        if self.attempts:
            return
        self._changed.set()
        if not self.refusal:
            return
        if self._is_duplex and (self.session.calls or not self.session.is_peer_done):
            self._control.write(b"", is_last=True)
        else:
            self.mux.close(self.refusal)

    def _spawn(self, work: Coroutine[None, None, None]) -> None:
        async def run() -> None:
            try:
                await work
            except RpcError as error:
                self._fail(error)

        task = self.mux.loop.create_task(run())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        # A task that is cancelled before its first step leaves `work` unawaited.
        task.add_done_callback(lambda _: work.close())

    def _fail(self, error: RpcError) -> None:
        self.mux.close(error if isinstance(error, Violation) else lost(f"connection lost: {error}"))

    async def _read_lane(self, lane: Lane) -> None:
        reader = Reader(lane.stream, is_lane=True)

        def resolve_at_once() -> None:
            """Spares each response an iteration of the loop. This task reads everything else."""
            while (response := reader.take(wire.RESPONSE)) is not None:
                lane.resolve(response)
            if lane.stream.inbox or lane.stream.has_ended:
                lane.stream.readable.set()

        lane.stream.on_input = resolve_at_once
        try:
            while True:
                kind, response = await reader.read(wire.RESPONSE, wire.FINISHED)
                if kind == wire.FINISHED:
                    break
                lane.resolve(response)
            if not self._has_go_away:
                raise lost("the server has ended the lane")
            failure = from_status(Status.DRAINING)
        except RpcError as error:
            self._fail(error)
            failure = self.mux.error or error
        # Response streams that have arrived are read first.
        await asyncio.sleep(0)
        lane.fail_all(failure)

    async def _read_control(self) -> None:
        reader = Reader(self._control)
        while True:
            kind, payload = await reader.read(wire.GO_AWAY, wire.LEAVE, wire.CREDIT, wire.ALLOWANCE)
            if kind == wire.GO_AWAY:
                self._has_go_away = True
                self.retire(from_status(Status.DRAINING))
            elif kind == wire.LEAVE:
                for attempt in list(self.attempts):
                    attempt.leave()
            elif kind == wire.CREDIT:
                self.credits.on_grant(payload)
            else:
                self.credits.on_allowance(payload)

    def _accept(self, stream: Stream) -> None:
        self._spawn(self._read_stream(Reader(stream, self.config.max_message_size)))

    async def _read_stream(self, reader: Reader) -> None:
        stream = reader.stream
        await stream.readable.until(lambda: stream.inbox or stream.has_ended or self.mux.error)
        kind = bytes(stream.inbox[:1])
        stream.consume(1)
        try:
            if stream.id & UNIDIRECTIONAL and kind == wire.RESPONSE_STREAM and self.lane:
                await reader.read(wire.LANE_ID)
                _, head = await reader.read(wire.RESPONSE)
                last, message = await reader.read(wire.MESSAGE)
                self.lane.resolve(head, message, is_too_large=last == wire.TOO_LARGE)
            elif kind:
                await self.session.serve(kind, reader)
        except RpcError as error:
            # The peer may reset a stream at any time. The response to a call on the lane then arrives there.
            if isinstance(error, Violation):
                raise
        stream.drop()
        stream.write(b"", is_last=kind != wire.CONTROL)
