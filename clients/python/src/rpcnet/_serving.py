"""The serving half of a connection, on which the server calls this client's services."""

import asyncio
import logging
from collections.abc import Callable, Coroutine
from functools import partial
from math import inf
from time import monotonic

from . import _frames as wire
from ._call import Origin
from ._config import DEFAULT_MAX_CALLS, Config
from ._credit import Credits
from ._errors import Status, Violation
from ._executor import watch_default_executor
from ._frames import Reader, frame
from ._host import Host
from ._identity import first_match
from ._incoming import Incoming
from ._lending import Lending
from ._mux import Mux, Stream
from ._qmux import UNIDIRECTIONAL
from ._signal import Alarm, Signal

log = logging.getLogger("rpcnet")
# How long requests are accepted after a go-away, because they may have been on their way.
_GRACE = 2.0
_LANES_MAX = 16
_LANE_FRAMES = (wire.REQUEST, wire.CANCEL, wire.FINISHED)
# A director uses only a quarter of the announced calls, and keeps the others for callbacks.
_CALLS_PER_SLOT = 4


class Session:
    """Serves the server's streams. Calls `on_change` when the last call ends, and when the server makes no more."""

    def __init__(self, host: Host, mux: Mux, config: Config, on_change: Callable[[], None]) -> None:
        self.host = host
        self.mux = mux
        self.config = config
        self.calls: set[Incoming] = set()
        self.calls_max = config.max_calls
        self.unanswered = 0
        self.identity = Origin()
        self.credits: Credits  # Set with the hello.
        self.response_bytes_max = 0
        # The user of a trusted director's own calls, if the director tells them from those that it forwards.
        self.director_user: str | None = None
        self.is_refusing = False
        self.is_peer_done = False
        self._on_change = on_change
        self._changed = Signal()
        # All calls share one timer.
        self._alarm = Alarm(self._expire)
        self._unanswered_streaming = 0
        self._lanes = 0
        self._sending_lanes: set[Stream] = set()
        self._wants_load = False
        self._control: Stream | None = None
        mux.on_close.append(lambda _: self.stop())
        mux.on_close.append(lambda _: self._alarm.cancel())

    def go_away(self, timeout: float | None) -> None:
        """Tells the server once to make no more calls. Its calls in flight have `timeout` to finish."""
        if self.identity.is_draining:
            return
        self.identity.is_draining = True
        if not self._control:
            self.stop(cancels_calls=False)
            return
        time_left_ms = 0 if timeout is None else int(min(timeout * 1000 + 1, wire.U32_MAX))
        self._control.write(frame(wire.GO_AWAY, wire.U32.pack(time_left_ms)))
        self.mux.loop.call_later(_GRACE + 2 * self.mux.liveness.round_trip, self.stop, False)

    def stop(self, cancels_calls: bool = True) -> None:
        """Refuses further calls."""
        self.is_refusing = True
        self._changed.set()
        for call in self.calls if cancels_calls else ():
            call.cancel(Status.STOPPED)

    async def idle(self) -> None:
        """Waits until the last call has ended."""
        await self._changed.until(lambda: not self.calls and (self.is_refusing or self.is_peer_done))

    def count_unanswered(self, change: int, is_streaming: bool) -> None:
        """Records that a call has arrived, or that its handler has ended."""
        self.unanswered += change
        self.host.unanswered += change
        if is_streaming:
            self._unanswered_streaming += change

    def exceeds_calls_max(self, is_streaming: bool) -> bool:
        """Returns whether the call that has just arrived must be refused."""
        if self.config.max_calls != DEFAULT_MAX_CALLS:
            return self.unanswered > self.calls_max
        # A caller applies the announced limit only to its unary calls. The limit of streams bounds the others.
        return not is_streaming and self.unanswered - self._unanswered_streaming > self.calls_max

    def report_load(self, lane: Stream) -> None:
        """Lets the load follow the responses of this iteration of the loop. Must precede each response."""
        if self._wants_load and not lane.outbox:
            self.mux.loop.call_soon(self._write_load, lane)

    def _write_load(self, lane: Stream) -> None:
        lane.write(frame(wire.LOAD, wire.U32.pack(self.host.unanswered - self.unanswered)))

    async def serve(self, kind: bytes, reader: Reader) -> None:
        """Serves a stream that the server has opened."""
        is_permitted = self._control and not reader.stream.id & UNIDIRECTIONAL
        if kind in (wire.CONTROL, wire.LANE):
            # Small calls and credit never wait for the memory budget.
            reader.stream.permitted = None
            reader.stream.update_window()
        if kind == wire.CONTROL and reader.stream.id == 1:
            await self._serve_control(reader)
        elif kind == wire.LANE and is_permitted and self._lanes < _LANES_MAX:
            await self._serve_lane(reader)
        elif kind in (wire.CALL, wire.STREAMING) and is_permitted:
            await self._serve_call(reader, is_streaming=kind == wire.STREAMING)
        else:
            raise Violation("unexpected stream")

    async def _serve_call(self, reader: Reader, is_streaming: bool) -> None:
        _, request = await reader.read(wire.REQUEST)
        call = Incoming(self, request, reader, is_streaming)
        self._add(call)
        with self.credits.obeyed_by(reader.stream, call.first_limit):
            await self._spawn(call, call.serve_stream(reader.stream))

    async def _serve_control(self, reader: Reader) -> None:
        _, hello = await reader.read(wire.HELLO)
        lending = self._greet(reader.stream, hello)
        try:
            while True:
                kind, payload = await reader.read(wire.PING, wire.DEMAND, wire.LOOKUP, wire.CREDIT, wire.FINISHED)
                if kind == wire.FINISHED:
                    break
                if kind == wire.PING:
                    reader.stream.write(frame(wire.PONG, payload))
                elif kind == wire.CREDIT:
                    self.credits.on_grant(payload)
                elif lending and kind == wire.LOOKUP:
                    lending.on_lookup(payload)
                elif lending:
                    lending.on_demand(payload)
                await reader.stream.drain()
        finally:
            if lending:
                lending.end()
        self.is_peer_done = True
        self._changed.set()
        self._on_change()

    def _greet(self, control: Stream, hello: bytes) -> Lending | None:
        """Answers the server's hello, and lends slots to the server if it borrows them."""
        _, bytes_max, features = wire.read_hello(hello)
        self._control = control
        self._wants_load = bool(features & wire.WANTS_LOAD)
        if features & wire.MARKS_FORWARDED:
            self.director_user = first_match(self.mux.peer_names, self.config.trusted_directors)
        self.response_bytes_max = min(bytes_max, self.config.max_message_size)
        slots = sum(pool.size for pool in self.host.pools)
        if slots:
            watch_default_executor(slots)
        accepted = wire.SLOTS | wire.LOOKUPS if slots and features & wire.SLOTS else 0
        if accepted:
            self.calls_max = max(self.calls_max, DEFAULT_MAX_CALLS, _CALLS_PER_SLOT * slots)
        self.credits = Credits(control)
        control.write(wire.hello(self.calls_max, self.config.max_message_size, is_duplex=True, features=accepted))
        return Lending(self.host.pools, self, control) if accepted else None

    async def _serve_lane(self, reader: Reader) -> None:
        calls: dict[int, Incoming] = {}
        reader.is_lane = True
        self._lanes += 1
        try:
            while (result := await reader.read(*_LANE_FRAMES))[0] != wire.FINISHED:
                id = wire.unpack(wire.U32, result[1])[0]
                if result[0] == wire.REQUEST:
                    if id in calls or id >= self.calls_max:
                        raise Violation("invalid call id")
                    call = Incoming(self, result[1])
                    calls[id] = call
                    self._start_on_lane(call, reader.stream, partial(calls.pop, id))
                elif id in calls:
                    calls[id].cancel(Status.CANCELLED)
            await self._changed.until(lambda: not calls or self.mux.error)
        finally:
            self._lanes -= 1
            for call in calls.values():
                call.cancel(Status.CANCELLED)

    def _start_on_lane(self, call: Incoming, lane: Stream, free_id: Callable[[], object]) -> None:
        def complete(outcome: asyncio.Future[object]) -> None:
            if call.try_respond(lane, outcome):
                free_id()
                self._forget_when_sent(call, lane)
            else:
                self._spawn(call, call.serve_lane(lane, free_id))

        self._add(call)
        if outcome := call.try_join_batch():
            outcome.add_done_callback(complete)
        else:
            self._spawn(call, call.serve_lane(lane, free_id))

    def _forget_when_sent(self, call: Incoming, lane: Stream) -> None:
        """The connection may close after its last call, so one call stays until the lane's responses have left."""

        async def drain() -> None:
            await lane.drain(0)
            self._sending_lanes.remove(lane)

        if lane in self._sending_lanes:
            self._forget(call)
        else:
            self._sending_lanes.add(lane)
            self._spawn(call, drain())

    def _add(self, call: Incoming) -> None:
        self.calls.add(call)
        self._alarm.ring_by(call.expires_at)

    def _expire(self) -> None:
        now = monotonic()
        for call in self.calls:
            if call.expires_at <= now:
                call.cancel(Status.DEADLINE_EXCEEDED)
        self._alarm.ring_by(min((call.expires_at for call in self.calls if call.expires_at > now), default=inf))

    def _spawn(self, call: Incoming, serving: Coroutine[None, None, None]) -> asyncio.Task[None]:
        def on_done(task: asyncio.Task[None]) -> None:
            self.host.tasks.discard(task)
            self._forget(call)

        task = self.mux.loop.create_task(serving)
        self.host.tasks.add(task)
        task.add_done_callback(on_done)
        return task

    def _forget(self, call: Incoming) -> None:
        self.calls.remove(call)
        self._changed.set()
        if not self.calls:
            self._on_change()
