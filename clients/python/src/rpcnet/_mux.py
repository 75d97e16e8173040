"""QMux: QUIC's streams and flow control on a byte stream.

Due frames are derived from the state instead of queued, so a peer that does not read cannot make them accumulate.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from math import ceil
from time import monotonic

from . import _qmux as qmux
from ._errors import CloseCode, Executed, RpcError, Status, TransportCode, Violation, from_status, lost
from ._liveness import Liveness
from ._pacing import SMALL_BYTES, Pacing
from ._qmux import OF_SERVER, RECORD_BYTES, UNIDIRECTIONAL, Parameters, read_varint, varints
from ._signal import Signal

# A stream's window grows from this size to the data that its rate puts into one round trip.
WINDOW = 1 << 20
_WINDOW_MAX = 4 << 20
_STREAM_BYTES_PER_SECOND = 125_000_000
# The window with which the server's bidirectional streams start, so that the memory budget decides about the rest.
FIRST_WINDOW = 32 << 10
# A window moves when the peer has used this part of it, or of `WINDOW` if that is smaller.
_WINDOW_STEPS = 4
# The data that the first stream may send before the server's windows are known. The hello fits.
_EARLY_BYTES = 1024
QUEUED_BYTES = 256 << 10
# A write to the socket has the data between two pings of `Pacing`, within these limits.
_BATCH_BYTES_MIN = 64 << 10
_BATCH_BYTES_MAX = 256 << 10
_FRAME_DATA_BYTES = RECORD_BYTES - 32
UNLIMITED = (1 << 62) - 1
_INCOMING_CALL_STREAMS = 1156
_INCOMING_RESPONSE_STREAMS = 1024
# After this time without a reception, the event loop may have been blocked, and the peer's close may be unread.
_STALE_AFTER = 0.1
_POLLS_MAX = 32
_REASONS: dict[int, str] = {
    CloseCode.UNNEEDED: "no longer needed",
    CloseCode.VIOLATION: "protocol violation",
    CloseCode.NO_COMMON_VERSION: "no common protocol version",
    CloseCode.HELLO_TIMEOUT: "the hello did not arrive in time",
    CloseCode.LIMIT: "stall or memory limit",
    CloseCode.UNTRUSTED: "untrusted certificate",
}


class Stream:
    """Both directions of a stream. `on_end` runs when the peer ends its direction, or stops this end's."""

    def __init__(self, mux: "Mux", id: int, credit: int) -> None:
        self.mux = mux
        self.id = id
        self.on_end: Callable[[], None] = lambda: None
        only_sends = id & (UNIDIRECTIONAL | OF_SERVER) == UNIDIRECTIONAL
        only_receives = id & (UNIDIRECTIONAL | OF_SERVER) == UNIDIRECTIONAL | OF_SERVER
        is_served = id & (UNIDIRECTIONAL | OF_SERVER) == OF_SERVER

        # The peer's direction.
        self.inbox = bytearray()
        self.readable = Signal()
        self.on_input: Callable[[], None] = self.readable.set
        self.on_starved: Callable[[int], None] = lambda _: None  # Gets the size of the frame that a reader waits for.
        self.received = 0
        self.limit = FIRST_WINDOW if is_served else WINDOW
        # Returns an offset that `limit` is not raised beyond.
        self.permitted: Callable[[], int] | None = (lambda: 0) if is_served else None
        self.window = WINDOW
        self.has_ended = only_sends
        self.was_reset = False
        self.is_dropped = only_sends  # Nobody reads it.
        self.is_stop_due = False

        # This end's direction.
        self.outbox = bytearray()
        # The data after `outbox`, which is not copied yet. While there is any, `outbox` fills a frame.
        self._backlog: deque[memoryview] | None = None
        self._backlog_bytes = 0
        self.writable = Signal()
        self.sent = 0
        self.credit = credit
        self.granted = UNLIMITED  # The limit from rpcnet's credit frames, which applies as well.
        self.is_ending = only_receives  # Nothing more is written.
        self.is_end_sent = only_receives
        self.is_reset = False

    def write(self, data: bytes, is_last: bool = False) -> None:
        if not self.is_ending:
            if self._backlog_bytes:
                self.write_shared(memoryview(data))
            else:
                self.outbox += data
            self.is_ending = is_last
            self.mux.schedule(self)

    def write_shared(self, data: memoryview) -> None:
        """Writes bytes that never change, and copies them only shortly before they are sent."""
        if not self.is_ending:
            self._backlog = self._backlog or deque()
            self._backlog.append(data)
            self._backlog_bytes += len(data)
            self.refill()
            self.mux.schedule(self)

    def refill(self) -> None:
        """Moves data from the backlog until `outbox` fills a frame."""
        while self._backlog and (room := _FRAME_DATA_BYTES - len(self.outbox)) > 0:
            data = self._backlog.popleft()
            if len(data) > room:
                self._backlog.appendleft(data[room:])
            self.outbox += data[:room]
            self._backlog_bytes -= min(len(data), room)

    def move_to_frames(self, size: int, is_last: bool, frames: list[bytes]) -> None:
        """Appends the frames for the next bytes, which then count as sent."""
        while True:
            part = min(size, _FRAME_DATA_BYTES)
            size -= part
            kind = qmux.STREAM | qmux.HAS_OFFSET | qmux.HAS_LENGTH | (qmux.IS_LAST if is_last and not size else 0)
            frames.append(varints(kind, self.id, self.sent, part) + self._take(part))
            self.sent += part
            if not size:
                break
        if self._backlog:
            self.refill()

    def _take(self, size: int) -> qmux.Bytes:
        """Removes the next bytes. Those from the backlog skip `outbox` if they can."""
        if len(self.outbox) < size:
            if not self.outbox and self._backlog and len(data := self._backlog[0]) > size:
                self._backlog[0] = data[size:]
                self._backlog_bytes -= size
                return data[:size]
            self.refill()
        if len(self.outbox) == size:
            taken, self.outbox = self.outbox, bytearray()
        else:
            taken = self.outbox[:size]
            del self.outbox[:size]
        return taken

    def unsent(self) -> int:
        return len(self.outbox) + self._backlog_bytes

    def grant(self, limit: int) -> None:
        """Raises `granted`."""
        if limit > self.granted:
            self.granted = limit
            if self.outbox:
                self.mux.schedule(self)

    async def drain(self, bytes_max: int = QUEUED_BYTES) -> bool:
        """Waits until at most `bytes_max` bytes are unsent. Returns whether the stream can still deliver data."""
        while self.unsent() > bytes_max:
            self.writable.clear()
            await self.writable.wait()
        return not self.is_reset

    async def flush(self, item_bytes: int) -> None:
        """Lets the event loop run, and send the latest item, because the source of the next one may block the loop."""
        await asyncio.sleep(0)
        # Small items queue on a full link. One at a time, they would use up the reserve that `Pacing` has for calls.
        if item_bytes > SMALL_BYTES:
            await self.drain(0)
        while self.outbox and self.mux.will_flush(self):
            await asyncio.sleep(0)

    def reset(self) -> None:
        if not self.is_end_sent:
            self.is_reset = True
            self.is_ending = True
            self.outbox = bytearray()
            self._backlog = None
            self._backlog_bytes = 0
            self.writable.set()
            self.mux.schedule(self)

    def consume(self, size: int) -> None:
        """Removes bytes from the start of `inbox`, so that the peer can send more."""
        del self.inbox[:size]
        if self.is_window_due():
            self.mux.schedule(self)

    def consumed(self) -> int:
        """Returns the offset of the start of `inbox`."""
        return self.received - len(self.inbox)

    def update_window(self) -> None:
        """Tells the peer if it may send more."""
        if self.is_window_due():
            self.mux.schedule(self)

    def is_window_due(self) -> bool:
        consumed = self.received - len(self.inbox)
        is_due = self.limit - consumed <= self.window - WINDOW // _WINDOW_STEPS
        if not is_due or not self.permitted:
            return is_due
        limit = self.next_limit()
        step = min(limit - consumed, WINDOW) // _WINDOW_STEPS
        if self.received >= self.limit:
            # A slow sender is offered no more than this at a time.
            step = min(step, FIRST_WINDOW)
        return limit > self.limit and limit - self.limit >= step

    def next_limit(self) -> int:
        return min(self.consumed() + self.window, self.permitted() if self.permitted else UNLIMITED)

    def drop(self) -> None:
        """Discards the data that has arrived, and asks the peer to send no more."""
        if not self.is_dropped:
            self.is_dropped = True
            self.is_stop_due = True
        self.inbox.clear()
        self.readable.set()
        self.mux.schedule(self)


@dataclass
class _Counts:
    """The numbers of bidirectional or of unidirectional streams."""

    accept_limit: int
    accepted: int = 0
    retired: int = 0  # The peer's streams that have ended since `accept_limit` was raised.
    open_limit: int = 0
    opened: int = 0

    def raise_accept_limit(self) -> int:
        """Lets the peer replace its streams that have ended. Returns the new limit."""
        self.accept_limit += self.retired
        self.retired = 0
        return self.accept_limit


class Mux:
    """The client's end of a connection. It announces `idle_timeout` unless that is zero."""

    def __init__(self, serves: bool, idle_timeout: float, on_stream: Callable[[Stream], None]) -> None:
        self.loop = asyncio.get_running_loop()
        self.send: Callable[[list[bytes]], None] = lambda _: None
        self.on_close: list[Callable[[RpcError], object]] = []
        self.on_heard: Callable[[], None] = lambda: None
        self.on_data: Callable[[], None] = lambda: None  # Runs when stream data is sent or received.
        self.error: RpcError | None = None
        self.liveness = Liveness(monotonic())
        self.peer = Parameters(peer_stream_window=_EARLY_BYTES)
        self.peer_names: list[str] = []  # The names that the carrier has verified.
        self._has_peer_parameters = False
        self._idle_timeout = idle_timeout
        self._on_stream = on_stream
        self._changed = Signal()
        self._reads = 0

        self._streams: dict[int, Stream] = {}
        self._scheduled: dict[Stream, None] = {}
        self._bidirectional = _Counts(accept_limit=_INCOMING_CALL_STREAMS if serves else 0, open_limit=1)
        self._unidirectional = _Counts(accept_limit=_INCOMING_RESPONSE_STREAMS)
        self._pacing = Pacing(monotonic())
        self._held_back: dict[Stream, None] = {}  # The streams that wait for `_pacing`.
        self._credit = _EARLY_BYTES
        self._is_flush_due = False
        self._is_paused = True
        self._unreported: Stream | None = None  # Has received data of which its reader does not know yet.

        self._pings_sent = 0
        self._pings_answered = 0
        self._pinged_at = 0.0
        self._peer_ping = -1
        self._is_ping_due = False
        self._is_pong_due = False
        self._unsent_parameters = Parameters(
            idle_timeout_ms=ceil(idle_timeout * 1000),
            # The connection has no window of its own, so that unread streams cannot block the others.
            connection_window=UNLIMITED,
            own_stream_window=WINDOW,
            peer_stream_window=FIRST_WINDOW,
            unidirectional_window=WINDOW,
            bidirectional_streams=self._bidirectional.accept_limit,
            unidirectional_streams=self._unidirectional.accept_limit,
        ).frame()

    async def open(self, is_unidirectional: bool = False) -> Stream:
        """Opens a stream as soon as the peer permits it."""
        counts = self._unidirectional if is_unidirectional else self._bidirectional
        await self._changed.until(lambda: self.error or counts.opened < counts.open_limit)
        if self.error:
            raise self.error.with_executed(Executed.NO)
        if is_unidirectional:
            stream = Stream(self, counts.opened << 2 | UNIDIRECTIONAL, self.peer.unidirectional_window)
        else:
            stream = Stream(self, counts.opened << 2, self.peer.peer_stream_window)
        counts.opened += 1
        self._streams[stream.id] = stream
        return stream

    async def answered(self) -> None:
        """Waits for the peer's parameters."""
        await self._changed.until(lambda: self.error or self._has_peer_parameters)
        if self.error:
            raise self.error.with_executed(Executed.NO)

    def probe(self) -> None:
        """Sends a ping at once, so that a later pause of this process does not count as the peer's silence."""
        self._is_ping_due = True
        self._write_batch()
        self.liveness.on_probe(monotonic())

    async def delivered(self) -> None:
        """Waits until the peer has received the data that was sent so far, or the connection has ended."""
        number = self._pings_sent
        self._is_ping_due = True
        self.schedule(None)
        await self._changed.until(lambda: self.error or self._pings_answered > number)

    def after_reading(self, callback: Callable[[float], None]) -> None:
        """Reads the data that has arrived until now, and then calls `callback` with this time.

        A process that was paused must not blame its peer for data that waits in the socket.
        """
        now = monotonic()

        def poll(polls_left: int, reads_before: int) -> None:
            if self._reads != reads_before and polls_left:
                # The loop runs timers after the callbacks of sockets.
                self.loop.call_later(0, poll, polls_left - 1, self._reads)
            else:
                # The error of a socket, and the tasks that its data has woken, need one more iteration.
                self.loop.call_soon(callback, now)

        self.loop.call_later(0, poll, _POLLS_MAX, self._reads)

    def close_if_expired(self, now: float) -> None:
        if now >= self.liveness.expires_at():
            self.close(lost(f"connection lost: pings unanswered, and no data for {self.liveness.timeout:g} s"))

    def close(self, error: RpcError, tells_peer: bool = True) -> None:
        """Ends the connection. Unsent data is discarded, and data that has arrived can still be read."""
        if self.error:
            return
        self.error = error
        if tells_peer:
            self.send([self._unsent_parameters + _close_frame(error)])
        self._changed.set()
        for stream in self._streams.values():
            stream.reset()
            stream.readable.set()
        for callback in self.on_close:
            callback(error)

    def hear(self, size: int) -> None:
        """Records bytes from the socket, even if they complete no record."""
        now = monotonic()
        self._reads += 1
        self.liveness.on_heard(now, size)
        if self._has_peer_parameters and self.liveness.owes_sign_of_life(now):
            self._is_ping_due = True
            self.schedule(None)
        self.on_heard()

    def receive(self, *records: qmux.Bytes) -> None:
        """Applies records, and keeps no view of them. Reports consecutive large frames of a stream together."""
        try:
            for record in records:
                self._receive_record(record)
        finally:
            if self._unreported:
                self._report_input(self._unreported)

    def _receive_record(self, record: qmux.Bytes) -> None:
        at = 0
        while at < len(record) and not self.error:
            kind, at = read_varint(record, at)
            if (kind == qmux.PARAMETERS) == self._has_peer_parameters:
                what = "transport parameters missing or repeated; check the target and its scheme"
                raise Violation(what, TransportCode.VIOLATION)
            if kind & ~qmux.STREAM_FLAGS == qmux.STREAM:
                id, offset, data, at = qmux.read_stream_frame(kind, record, at)
                if self._unreported and self._unreported.id != id:
                    self._report_input(self._unreported)
                self._extend(id, offset, data, has_ended=kind & qmux.IS_LAST != 0)
            else:
                numbers, data, at = qmux.read_other_frame(kind, record, at)
                if self._unreported:
                    self._report_input(self._unreported)
                self._apply(kind, numbers, bytes(data))

    def _apply(self, kind: int, numbers: list[int], data: bytes) -> None:
        if kind == qmux.RESET:
            id, _, final_size = numbers
            self._extend(id, final_size, b"", has_ended=True, was_reset=True)
        elif kind == qmux.STOP and (stream := self._find(numbers[0], sends=True)):
            stream.reset()
            stream.on_end()
        elif kind == qmux.MAX_DATA:
            self._credit = max(self._credit, numbers[0])
            for stream in self._streams.values():
                if stream.outbox:
                    self.schedule(stream)
        elif kind == qmux.MAX_STREAM_DATA and (stream := self._find(numbers[0], sends=True)):
            stream.credit = max(stream.credit, numbers[1])
            self.schedule(stream)
        elif kind in (qmux.MAX_STREAMS, qmux.MAX_STREAMS + 1):
            counts = self._bidirectional if kind == qmux.MAX_STREAMS else self._unidirectional
            counts.open_limit = max(counts.open_limit, numbers[0])
            self._changed.set()
        elif kind == qmux.PING:
            self._on_ping(numbers[0])
        elif kind == qmux.PONG:
            self._on_pong(numbers[0])
        elif kind == qmux.PARAMETERS:
            self._on_parameters(Parameters.read(data))
        elif kind in (qmux.TRANSPORT_CLOSE, qmux.APPLICATION_CLOSE):
            self.close(_closed_by_peer(kind, numbers[0]), tells_peer=False)

    def _on_parameters(self, peer: Parameters) -> None:
        self.peer = peer
        self._has_peer_parameters = True
        self._credit = max(self._credit, peer.connection_window)
        for stream in self._streams.values():
            stream.credit = max(stream.credit, peer.peer_stream_window)
        self._bidirectional.open_limit = peer.bidirectional_streams
        self._unidirectional.open_limit = peer.unidirectional_streams
        self.liveness.negotiate(self._idle_timeout, peer.idle_timeout_ms / 1000)
        self._changed.set()

    def _on_ping(self, number: int) -> None:
        if number <= self._peer_ping:
            raise Violation("ping whose number does not increase", TransportCode.VIOLATION)
        self._peer_ping = number
        self._is_pong_due = True
        self.schedule(None)

    def _on_pong(self, number: int) -> None:
        if number >= self._pings_sent:
            raise Violation("answer to a ping that was not sent", TransportCode.VIOLATION)
        if number < self._pings_answered:
            return
        self._pings_answered = number + 1
        now = monotonic()
        if self._pings_answered == self._pings_sent:
            self.liveness.on_round_trip(now - self._pinged_at)
        self._pacing.on_answer(number, now, self.liveness.shortest_round_trip)
        for stream in self._held_back:
            self.schedule(stream)
        self._held_back.clear()
        self._changed.set()

    def _counts_of(self, id: int) -> _Counts:
        return self._unidirectional if id & UNIDIRECTIONAL else self._bidirectional

    def _find(self, id: int, sends: bool) -> Stream | None:
        """Returns a stream unless it is over. A new stream of the peer also opens those before it."""
        if id in self._streams and not id & UNIDIRECTIONAL:
            return self._streams[id]
        counts = self._counts_of(id)
        number = id >> 2
        is_own = not id & OF_SERVER
        if (id & UNIDIRECTIONAL and sends != is_own) or (is_own and number >= counts.opened):
            raise Violation("frame for a stream that is not permitted", TransportCode.STREAM_STATE)
        if not is_own and number >= counts.accept_limit:
            raise Violation("too many streams", TransportCode.STREAM_LIMIT)
        while not is_own and counts.accepted <= number:
            new_id = counts.accepted << 2 | id & (UNIDIRECTIONAL | OF_SERVER)
            counts.accepted += 1
            self._streams[new_id] = Stream(self, new_id, self.peer.own_stream_window)
            self._on_stream(self._streams[new_id])
        return self._streams.get(id)

    def _extend(self, id: int, offset: int, data: qmux.Bytes, has_ended: bool, was_reset: bool = False) -> None:
        stream = self._find(id, sends=False)
        if (stream is None or stream.has_ended) and not data:
            return
        if stream is None or stream.has_ended or (offset != stream.received and not was_reset):
            raise Violation("stream data out of order", TransportCode.VIOLATION)
        stream.received = offset + len(data)
        if stream.received > stream.limit:
            raise Violation("data beyond the flow-control window", TransportCode.FLOW_CONTROL)
        stream.has_ended = has_ended
        stream.was_reset = was_reset
        if not stream.is_dropped:
            stream.inbox += data
        if len(data) > SMALL_BYTES and not has_ended:
            self._unreported = stream
            return
        self._report_input(stream)
        if has_ended:
            self.schedule(stream)
            stream.on_end()

    def _report_input(self, stream: Stream) -> None:
        self._unreported = None
        stream.on_input()
        self.liveness.on_data(self.liveness.heard_at)
        self.on_data()

    def set_paused(self, is_paused: bool) -> None:
        self._is_paused = is_paused
        self.schedule(None)

    def is_on_own_loop(self) -> bool:
        """Returns whether the caller runs on the event loop of this connection."""
        try:
            return asyncio.get_running_loop() is self.loop
        except RuntimeError:
            return False

    def schedule(self, stream: Stream | None) -> None:
        """Requests a flush, which coalesces the writes of one iteration of the event loop."""
        if stream:
            self._scheduled[stream] = None
        if not self._is_flush_due and not self.error:
            self._is_flush_due = True
            self.loop.call_soon(self._flush)

    def will_flush(self, stream: Stream) -> bool:
        """Returns whether a flush is due in which the stream has a turn."""
        return self._is_flush_due and stream in self._scheduled

    def can_flush_now(self) -> bool:
        """Returns whether `flush_after` may be used."""
        return not self._is_flush_due and monotonic() <= self.liveness.heard_at + _STALE_AFTER

    def flush_after(self, write: Callable[[], None]) -> None:
        """Sends the data of a function without waiting for the event loop."""
        self._is_flush_due = True
        write()
        self._is_flush_due = False
        self._write_batch()

    def _flush(self) -> None:
        if self._has_peer_parameters and monotonic() > self.liveness.heard_at + _STALE_AFTER:
            # A request that is not sent on a closed connection can use the next one.
            self.after_reading(self._flush_unless_expired)
        else:
            self._is_flush_due = False
            self._write_batch()

    def _flush_unless_expired(self, now: float) -> None:
        self._is_flush_due = False
        self.close_if_expired(now)
        self._write_batch()

    def _write_batch(self) -> None:
        """Writes one batch of the due frames. The streams take turns, with up to one record each unless alone."""
        if self.error or self._is_paused:
            return
        now = monotonic()
        frames = self._connection_frames()
        size = 0
        room = min(max(self._pacing.bytes_per_ping, _BATCH_BYTES_MIN), _BATCH_BYTES_MAX)
        while self._scheduled and size < room:
            stream = next(iter(self._scheduled))
            del self._scheduled[stream]
            size += self._take_turn(stream, frames, 1 if self._scheduled else ceil((room - size) / _FRAME_DATA_BYTES))
        if self._bidirectional.retired:
            frames.append(varints(qmux.MAX_STREAMS, self._bidirectional.raise_accept_limit()))
        if self._unidirectional.retired:
            frames.append(varints(qmux.MAX_STREAMS + 1, self._unidirectional.raise_accept_limit()))
        if self._is_ping_due or self._pacing.needs_ping():
            frames.append(self._ping_frame(now))
        if frames:
            self.send(_records(frames))
            self.liveness.on_sent(now)
        if size:
            self.liveness.on_data(now)
            self.on_data()
        if self._scheduled:
            self.schedule(None)

    def _connection_frames(self) -> list[bytes]:
        frames = []
        if self._unsent_parameters:
            frames.append(self._unsent_parameters)
            self._unsent_parameters = b""
        if self._is_pong_due:
            frames.append(varints(qmux.PONG, self._peer_ping))
            self._is_pong_due = False
        return frames

    def _ping_frame(self, now: float) -> bytes:
        number = self._pings_sent
        self._is_ping_due = False
        self._pings_sent += 1
        self._pinged_at = now
        self._pacing.on_ping(number, now)
        return varints(qmux.PING, number)

    def _take_turn(self, stream: Stream, frames: list[bytes], records: int) -> int:
        """Appends the due frames of a stream, with data for at most `records`. Returns the size of their data."""
        if stream.is_stop_due and not stream.has_ended:
            stream.is_stop_due = False
            frames.append(varints(qmux.STOP, stream.id, 0))
        elif stream.is_window_due() and not stream.has_ended and not stream.is_dropped:
            in_flight = self.liveness.shortest_round_trip * _STREAM_BYTES_PER_SECOND
            stream.window = max(stream.window, int(min(in_flight, _WINDOW_MAX)))
            stream.limit = stream.next_limit()
            frames.append(varints(qmux.MAX_STREAM_DATA, stream.id, stream.limit))

        stream_credit = min(stream.credit, stream.granted) - stream.sent
        connection_credit = self._credit - self._pacing.sent
        unsent = stream.unsent()
        allowance = self._pacing.allowance(unsent)
        if stream.outbox and not allowance:
            self._held_back[stream] = None
        size = min(unsent, records * _FRAME_DATA_BYTES, stream_credit, connection_credit, allowance)
        is_last = stream.is_ending and not stream.is_end_sent and size == unsent
        if is_last and stream.is_reset:
            frames.append(varints(qmux.RESET, stream.id, 0, stream.sent))
        elif size or is_last:
            stream.move_to_frames(size, is_last, frames)
            self._pacing.sent += size
            stream.writable.set()
            if stream.outbox:
                self._scheduled[stream] = None
        stream.is_end_sent |= is_last

        if stream.is_end_sent and stream.has_ended and stream.is_dropped and stream.id in self._streams:
            del self._streams[stream.id]
            if stream.id & OF_SERVER:
                self._counts_of(stream.id).retired += 1
        return size


def _records(frames: list[bytes]) -> list[bytes]:
    """Packs frames into as few records as their order permits."""
    if len(frames) == 1:
        return frames
    records: list[bytes] = []
    for frame in frames:
        if records and len(records[-1]) + len(frame) <= RECORD_BYTES:
            records[-1] += frame
        else:
            records.append(frame)
    return records


def _close_frame(error: RpcError) -> bytes:
    code = error.code if isinstance(error, Violation) else CloseCode.UNNEEDED
    if isinstance(code, TransportCode):
        return varints(qmux.TRANSPORT_CLOSE, code, 0, 0)
    return varints(qmux.APPLICATION_CLOSE, code, 0)


def _closed_by_peer(kind: int, code: int) -> RpcError:
    if kind == qmux.TRANSPORT_CLOSE:
        return lost(f"the peer closed the connection: QMux error {code:#x}")
    if code == CloseCode.DRAINED:
        return from_status(Status.DRAINING)
    return lost(f"the peer closed the connection: {_REASONS.get(code, f'code {code:#x}')}")
