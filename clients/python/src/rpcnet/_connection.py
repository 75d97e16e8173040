"""The calling half of a connection: hellos, calls on the lane, go-away and liveness."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from math import inf
from time import monotonic
from typing import TypeVar

from . import _frames as wire
from ._call import Call, Config
from ._carriers import Socket, Target, dial
from ._errors import ErrorKind, Executed, RpcError, Status, Violation, expired, from_status, lost
from ._frames import Reader, frame
from ._mux import Mux, Stream
from ._serving import Handlers, Session
from ._signal import wait

T = TypeVar("T")
Response = tuple[int, dict[int, bytes], bytes]


async def before_deadline(call: Call, step: Awaitable[T], reason: str) -> T:
    """Limits a wait that precedes the sending of a request."""
    try:
        async with asyncio.timeout(call.start_deadline - monotonic()):
            return await step
    except TimeoutError:
        raise expired(Executed.NO, reason) from None


def request_head(call: Call, id: int, deadline: float) -> bytes:
    time_left_ms = 0 if deadline == inf else min(max(int((deadline - monotonic()) * 1000), 0) + 1, 0xFFFF_FFFF)
    return wire.REQUEST_HEAD.pack(id, time_left_ms, call.method.id) + call.fields


class Connection:
    """One connection. It is `retired` once it takes no more calls, and closes itself after the last one."""

    def __init__(self, config: Config, handlers: Handlers) -> None:
        self.config, self.mux = config, Mux((1156 if handlers else 0, 1024), config.idle_timeout, self._accept)
        self.session = Session(handlers, self.mux, config, self._close_if_done)
        self.socket: Socket | None = None
        self.refusal: RpcError | None = None
        # For each call with a stream of its own, a function that moves it to a newer connection if it can.
        self.streams: dict[Stream, Callable[[RpcError], None]] = {}
        # For each call id in use: the response, the call, and the end of the request on the lane.
        self._pending: dict[int, tuple[asyncio.Future[Response], Call, int]] = {}
        self._free_ids: list[int] = []
        self._tasks: set[asyncio.Task[None]] = set()
        self.retired, self.is_silent, self._is_duplex, self._has_go_away = asyncio.Event(), False, False, False
        self.unary_permits = self.stream_permits = asyncio.Semaphore()
        self._expiry, self._expiry_at = self.mux.loop.call_later(0, self._expire), inf
        self.mux.on_close.append(self.retire)

    async def open(self, target: Target) -> None:
        mux, bytes_max, serves = self.mux, self.config.max_message_size, bool(self.session.handlers)
        self.socket = await dial(target, self.config, mux)
        self._control = await mux.open()
        self._control.write(wire.CONTROL + wire.hello(0, bytes_max, serves))
        calls_max, peer_bytes_max, is_duplex = wire.read_hello((await Reader(self._control).read(wire.HELLO))[1])
        self._is_duplex, self._request_bytes_max = serves and is_duplex, min(peer_bytes_max, bytes_max)
        self._control.write(b"", is_last=not self._is_duplex)
        self._lane, streams = await mux.open(), mux.peer[8]
        self._lane.write(wire.LANE)
        self._lane.on_end = lambda: self.retire(lost("the server has ended the lane"))
        self.unary_permits = asyncio.Semaphore(max(1, calls_max))
        self.stream_permits = asyncio.Semaphore(max(1, min(streams - 17 - streams // 10, streams - 49)))
        for work in (self._read_control(), self._read_lane(), self._watch()):
            self._spawn(work)

    def check_size(self, message: bytes) -> None:
        if len(message) > self._request_bytes_max:
            text = f"the request has {len(message)} bytes, but the limit is {self._request_bytes_max}"
            raise RpcError(ErrorKind.MESSAGE_TOO_LARGE, Executed.NO, f"{text}: raise it on both sides, or use a stream")

    async def acquire(self, permits: asyncio.Semaphore, call: Call) -> None:
        self.check_size(call.message)
        step = permits.acquire()
        await (before_deadline(call, step, "the connection is at its limit of calls") if permits.locked() else step)
        if self.refusal or monotonic() >= call.start_deadline:
            # The permit passes from each waiting call to the next, so that all of them move.
            permits.release()
            raise (self.refusal or expired(Executed.NO, "the request was not sent")).with_executed(Executed.NO)

    async def unary(self, call: Call) -> Response:
        await self.acquire(self.unary_permits, call)
        id, lane = self._free_ids.pop() if self._free_ids else len(self._pending), self._lane
        lane.write(frame(wire.REQUEST, request_head(call, id, call.start_deadline) + call.message))
        self._pending[id] = entry = self.mux.loop.create_future(), call, lane.sent + len(lane.outbox)
        if call.start_deadline < self._expiry_at:
            self._expire_at(call.start_deadline)
        try:
            response: Response = await entry[0]
            return response
        finally:
            # The id of an abandoned call stays in use until its response arrives.
            if self._pending.get(id) is entry:
                lane.write(frame(wire.CANCEL, wire.U32.pack(id)))
            self._close_if_done()

    def _expire_at(self, deadline: float) -> None:
        """Moves the timer that all calls on the lane share."""
        self._expiry.cancel()
        self._expiry_at = deadline
        if deadline < inf:
            self._expiry = self.mux.loop.call_later(max(deadline - monotonic(), 0.002), self._expire)

    def _expire(self) -> None:
        now = monotonic()
        self._fail_calls(lambda call, _: expired(Executed.MAYBE) if call.start_deadline <= now else None)
        waiting = (call.start_deadline for response, call, _ in self._pending.values() if not response.done())
        self._expire_at(min(waiting, default=inf))

    def _fail_calls(self, error_of: Callable[[Call, bool], RpcError | None]) -> None:
        """Fails the calls on the lane for which there is an error, given whether their request was sent."""
        for response, call, end in self._pending.values():
            if not response.done() and (error := error_of(call, end <= self._lane.sent)):
                response.set_exception(error)

    def _resolve(self, head: bytes, message: bytes | None = None, is_too_large: bool = False) -> None:
        (id, status), (fields, rest) = wire.unpack(wire.RESPONSE_HEAD, head), wire.read_fields(head, 5)
        if entry := self._pending.pop(id, None):
            self._free_ids.append(id)
            self.unary_permits.release()
            if is_too_large or len(rest) > self.config.max_message_size:
                status, message = Status.RESPONSE_TOO_LARGE, b""
            if not entry[0].done():
                entry[0].set_result((status, fields, rest if message is None else message))
        elif message is None:
            raise Violation("response to an unknown call")

    def _spawn(self, work: Coroutine[None, None, None]) -> None:
        async def run() -> None:
            try:
                await work
            except RpcError as error:
                self.mux.close(error if isinstance(error, Violation) else lost(f"connection lost: {error}"))

        self._tasks.add(task := self.mux.loop.create_task(run()))
        task.add_done_callback(self._tasks.discard)

    async def _read_lane(self) -> None:
        reader, failure = Reader(self._lane), from_status(Status.DRAINING)
        try:
            while (result := await reader.read(wire.RESPONSE, wire.FINISHED))[0] == wire.RESPONSE:
                self._resolve(result[1])
            if not self._has_go_away:
                raise lost("the server has ended the lane")
        except RpcError as error:
            self.mux.close(error if isinstance(error, Violation) else lost(f"connection lost: {error}"))
            failure = self.mux.error or error
        # Response streams that have arrived are read first.
        await asyncio.sleep(0)
        self._fail_calls(lambda _, was_sent: failure.with_executed(failure.executed if was_sent else Executed.NO))
        self._expire_at(inf)

    async def _read_control(self) -> None:
        while await Reader(self._control).read(wire.GO_AWAY):
            self._has_go_away = True
            self.retire(from_status(Status.DRAINING))

    def _accept(self, stream: Stream) -> None:
        self._spawn(self._read_stream(Reader(stream, self.config.max_message_size)))

    async def _read_stream(self, reader: Reader) -> None:
        stream = reader.stream
        await stream.readable.until(lambda: stream.inbox or stream.has_ended or self.mux.error)
        kind = bytes(stream.inbox[:1])
        stream.consume(1)
        try:
            if stream.id & 2 and kind == wire.RESPONSE_STREAM:
                await reader.read(wire.LANE_ID)
                (_, head), (last, message) = await reader.read(wire.RESPONSE), await reader.read(wire.MESSAGE)
                self._resolve(head, message, is_too_large=last == wire.TOO_LARGE)
            elif kind:
                await self.session.serve(kind, reader)
        except RpcError as error:
            # The peer may reset a stream at any time. The response to a call on the lane then arrives there.
            if isinstance(error, Violation):
                raise
        stream.drop()
        stream.write(b"", is_last=kind != wire.CONTROL)

    async def _watch(self) -> None:
        """Pings the server. Counts ticks instead of time, which also passes while this process is paused."""
        mux, idle_timeout = self.mux, min(self.config.idle_timeout, self.mux.peer[1] / 1000 or inf)
        tick, silence, unpinged = max(min(0.5, self.config.silence_timeout / 4, idle_timeout / 8), 0.01), 0.0, 0.0
        heard = mux.records_heard
        while not mux.error:
            is_busy = heard == mux.records_heard and (self._pending or self.streams)
            pings, heard = silence or is_busy or unpinged >= min(10, idle_timeout / 3), mux.records_heard
            if pings:
                mux.ping()
            await wait(mux.closed.wait(), tick)
            unpinged, silence = (
                0 if pings else unpinged + tick,
                silence + tick if pings and heard == mux.records_heard else 0,
            )
            self.is_silent = silence >= self.config.silence_timeout
            if silence >= idle_timeout:
                raise lost("pings unanswered")
            if self.is_silent:
                self.retire(lost("connection lost: pings unanswered"))

    def retire(self, reason: RpcError) -> None:
        """Refuses further calls."""
        if not self.refusal:
            self.refusal = reason
            self.retired.set()
            self.unary_permits.release()
            self.stream_permits.release()
        self._close_if_done()

    def hand_over(self) -> None:
        """Ends the attempts that are better off on a newer connection, which is open."""
        reason = lost("connection lost: pings unanswered") if self.is_silent else from_status(Status.DRAINING)
        self._fail_calls(lambda call, _: lost(reason.message) if self.is_silent and call.method.idempotent else None)
        for move in list(self.streams.values()):
            move(reason)

    def forget(self, stream: Stream) -> None:
        del self.streams[stream]
        self._close_if_done()

    def _close_if_done(self) -> None:
        if self.session.is_peer_done and not self.refusal:
            self.retire(from_status(Status.DRAINING))
        elif self.refusal and not self.streams and all(entry[0].done() for entry in self._pending.values()):
            if self._is_duplex and (self.session.calls or not self.session.is_peer_done):
                self._control.write(b"", is_last=True)
            else:
                self.mux.close(self.refusal)
