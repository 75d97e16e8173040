"""QMux: QUIC's streams and flow control on a byte stream.

Due frames are derived from the state instead of queued, so a peer that does not read cannot make them accumulate.
"""

import asyncio
from collections.abc import Callable

from ._errors import Executed, RpcError, Status, Violation, from_status, lost
from ._signal import Signal

RECORD_BYTES, _WINDOW, _QUEUED_BYTES, _BATCH_BYTES = 16_382, 1 << 20, 256 << 10, 64 << 10
_RESET, _STOP, _STREAM, _MAX_DATA, _MAX_STREAM_DATA, _MAX_STREAMS = 0x04, 0x05, 0x08, 0x10, 0x11, 0x12
_ERROR, _CLOSE, _PARAMETERS, _PING, _PONG = 0x1C, 0x1D, 0x3F5153300D0A0D0A, 0x348C67529EF8C7BD, 0x348C67529EF8C7BE
# The number of integers in the frames of each type, except for stream data. The others are padding, and "blocked".
_INTEGERS = {_RESET: 3, _STOP: 2, _MAX_DATA: 1, _MAX_STREAM_DATA: 2, _MAX_STREAMS: 1, _MAX_STREAMS + 1: 1, _ERROR: 3}
_INTEGERS |= {_CLOSE: 2, _PARAMETERS: 1, _PING: 1, _PONG: 1, 0x00: 0, 0x14: 1, 0x15: 2, 0x16: 1, 0x17: 1}
_REASONS = {0: "no longer needed", 1: "protocol violation", 4: "stall or memory limit", 6: "untrusted certificate"}


def varints(*numbers: int) -> bytes:
    out = b""
    for number in numbers:
        bits = 0 if number < 1 << 6 else 1 if number < 1 << 14 else 2 if number < 1 << 30 else 3
        out += (number | bits << (8 << bits) - 2).to_bytes(1 << bits)
    return out


def read_varint(data: bytes | bytearray, at: int) -> tuple[int, int]:
    """Returns the integer at a position, and the position after it."""
    if at >= len(data) or (end := at + (1 << (data[at] >> 6))) > len(data):
        raise Violation("truncated frame", 0x07)
    return int.from_bytes(data[at:end]) & (1 << 8 * (end - at) - 2) - 1, end


class Stream:
    """Both directions of a stream. `on_end` runs when the peer ends its direction, or stops this end's."""

    def __init__(self, mux: "Mux", id: int, credit: int) -> None:
        self.mux, self.id, self.credit, self.received, self.limit, self.sent = mux, id, credit, 0, _WINDOW, 0
        self.inbox, self.outbox, self.readable, self.writable = bytearray(), bytearray(), Signal(), Signal()
        self.on_end: Callable[[], None] = lambda: None
        # The peer's direction: it has ended, nobody reads it, it has ended with a reset, the peer must be told to stop.
        self.has_ended = self.is_dropped = id & 3 == 2
        self.was_reset = self.is_stop_due = False
        # This end's direction: nothing more is written, the peer knows its end, it ends with a reset.
        self.is_ending, self.is_end_sent, self.is_reset = id & 3 == 3, id & 3 == 3, False

    def write(self, data: bytes, is_last: bool = False) -> None:
        if not self.is_ending:
            self.outbox += data
            self.is_ending = is_last
            self.mux.schedule(self)

    async def drain(self, bytes_max: int = _QUEUED_BYTES) -> bool:
        """Waits until at most `bytes_max` bytes are unsent. Returns whether the stream can still deliver data."""
        await self.writable.until(lambda: len(self.outbox) <= bytes_max)
        return not self.is_reset

    def reset(self) -> None:
        if not self.is_end_sent:
            self.is_reset, self.is_ending, self.outbox = True, True, bytearray()
            self.writable.set()
            self.mux.schedule(self)

    def consume(self, size: int) -> None:
        """Removes bytes from the start of `inbox`, so that the peer can send more."""
        del self.inbox[:size]
        if self.is_window_due():
            self.mux.schedule(self)

    def is_window_due(self) -> bool:
        return self.limit - self.received + len(self.inbox) <= _WINDOW * 3 // 4

    def drop(self) -> None:
        """Discards the data that has arrived, and asks the peer to send no more."""
        self.is_stop_due, self.is_dropped = self.is_stop_due or not self.is_dropped, True
        self.inbox.clear()
        self.readable.set()
        self.mux.schedule(self)


class Mux:
    """The client's end of a connection. In pairs of values, bidirectional streams precede unidirectional ones."""

    def __init__(self, streams_max: tuple[int, int], idle_timeout: float, on_stream: Callable[[Stream], None]) -> None:
        self.loop, self._on_stream, self._can_open = asyncio.get_running_loop(), on_stream, Signal()
        self.send: Callable[[list[bytes]], None] = lambda _: None
        self.on_close: list[Callable[[RpcError], object]] = []
        self.error: RpcError | None = None
        self.closed = asyncio.Event()
        self.peer: dict[int, int] = {}
        self._streams: dict[int, Stream] = {}
        self._scheduled: dict[Stream, None] = {}
        self._opened, self._open_limit = [0, 0], [0, 0]
        self._accepted, self._accept_limit, self._retired = [0, 0], list(streams_max), [0, 0]
        self.records_heard = self._sent = self._credit = self._pings = 0
        self._is_flush_due, self._is_paused = False, True
        # The connection has no window of its own, so that unread streams cannot block the others.
        own = {1: int(idle_timeout * 1000), 4: (1 << 62) - 1, 5: _WINDOW, 6: _WINDOW, 7: _WINDOW}
        own |= {8: streams_max[0], 9: streams_max[1]}
        parameters = b"".join(varints(id, len(varints(value)), value) for id, value in own.items())
        # The latest unsent frame of each of these types: parameters, ping and pong.
        self._due = {_PARAMETERS: varints(_PARAMETERS, len(parameters)) + parameters}

    async def open(self, is_unidirectional: bool = False) -> Stream:
        """Opens a stream as soon as the peer permits it."""
        kind = int(is_unidirectional)
        await self._can_open.until(lambda: self.error or self._opened[kind] < self._open_limit[kind])
        if self.error:
            raise self.error.with_executed(Executed.NO)
        id = self._opened[kind] << 2 | kind << 1
        self._opened[kind] += 1
        return self._streams.setdefault(id, Stream(self, id, self.peer.get(6 + kind, 0)))

    def ping(self) -> None:
        self._due[_PING], self._pings = varints(_PING, self._pings), self._pings + 1
        self.schedule(None)

    def close(self, error: RpcError, tells_peer: bool = True) -> None:
        """Ends the connection. Unsent data is discarded, and data that has arrived can still be read."""
        if self.error:
            return
        self.error, code = error, error.code if isinstance(error, Violation) else 0
        if tells_peer:
            frame = varints(_ERROR, code, 0, 0) if code else varints(_CLOSE, int(code is None), 0)
            self.send([self._due.get(_PARAMETERS, b"") + frame])
        self.closed.set()
        self._can_open.set()
        for stream in self._streams.values():
            stream.reset()
            stream.readable.set()
        for callback in self.on_close:
            callback(error)

    def receive(self, record: bytes) -> None:
        at, self.records_heard = 0, self.records_heard + 1
        while at < len(record) and not self.error:
            kind, at = read_varint(record, at)
            is_stream, numbers = kind & ~7 == _STREAM, []
            if (kind == _PARAMETERS) == bool(self.peer) or not (is_stream or kind in _INTEGERS):
                raise Violation(f"unexpected QMux frame {kind:#x}; check the target and its scheme", 0x07)
            for _ in range(1 + (kind & 6).bit_count() if is_stream else _INTEGERS[kind]):
                number, at = read_varint(record, at)
                numbers.append(number)
            has_size = kind & 2 if is_stream else kind in (_ERROR, _CLOSE, _PARAMETERS)
            end = at + numbers.pop() if has_size else len(record) if is_stream else at
            if end > len(record):
                raise Violation("truncated frame", 0x07)
            if is_stream:
                self._extend(numbers[0], numbers[1] if kind & 4 else 0, record[at:end], has_ended=bool(kind & 1))
            else:
                self._apply(kind, numbers, record[at:end])
            at = end

    def _apply(self, kind: int, numbers: list[int], data: bytes) -> None:
        if kind == _RESET:
            self._extend(numbers[0], numbers[2], b"", has_ended=True, was_reset=True)
        elif kind == _STOP and (stream := self._find(numbers[0], sends=True)):
            stream.reset()
            stream.on_end()
        elif kind == _MAX_DATA:
            self._credit = max(self._credit, numbers[0])
            for stream in filter(lambda stream: stream.outbox, self._streams.values()):
                self.schedule(stream)
        elif kind == _MAX_STREAM_DATA and (stream := self._find(numbers[0], sends=True)):
            stream.credit = max(stream.credit, numbers[1])
            self.schedule(stream)
        elif kind & ~1 == _MAX_STREAMS:
            self._open_limit[kind & 1] = max(self._open_limit[kind & 1], numbers[0])
            self._can_open.set()
        elif kind == _PING:
            self._due[_PONG] = varints(_PONG, numbers[0])
            self.schedule(None)
        elif kind == _PARAMETERS:
            self.peer, at = dict.fromkeys((1, 4, 5, 6, 7, 8, 9), 0), 0
            while at < len(data):
                id, at = read_varint(data, at)
                size, at = read_varint(data, at)
                if id in self.peer:
                    self.peer[id] = read_varint(data[at : at + size], 0)[0]
                at += size
            self._credit, self._open_limit = self.peer[4], [self.peer[8], self.peer[9]]
            self._can_open.set()
        elif kind in (_ERROR, _CLOSE):
            reason = kind == _CLOSE and _REASONS.get(numbers[0]) or f"code {numbers[0]:#x}"
            error = lost(f"the peer closed the connection: {reason}")
            self.close(from_status(Status.DRAINING) if (kind, numbers[0]) == (_CLOSE, 5) else error, tells_peer=False)

    def _find(self, id: int, sends: bool) -> Stream | None:
        """Returns a stream unless it is over. A new stream of the peer also opens those before it."""
        number, kind, is_own = id >> 2, id >> 1 & 1, not id & 1
        if (kind and sends != is_own) or number >= (self._opened if is_own else self._accept_limit)[kind]:
            raise Violation("frame for a stream that is not permitted", 0x05 if is_own else 0x04)
        while not is_own and self._accepted[kind] <= number:
            stream = Stream(self, self._accepted[kind] << 2 | id & 3, self.peer[5])
            self._accepted[kind] += 1
            self._on_stream(self._streams.setdefault(stream.id, stream))
        return self._streams.get(id)

    def _extend(self, id: int, offset: int, data: bytes, has_ended: bool, was_reset: bool = False) -> None:
        stream = self._find(id, sends=False)
        if (stream is None or stream.has_ended) and not data:
            return
        if stream is None or stream.has_ended or (offset != stream.received and not was_reset):
            raise Violation("stream data out of order", 0x0A)
        stream.received, stream.has_ended, stream.was_reset = offset + len(data), has_ended, was_reset
        if stream.received > stream.limit:
            raise Violation("data beyond the flow-control window", 0x03)
        if not stream.is_dropped:
            stream.inbox += data
        stream.readable.set()
        if has_ended:
            self.schedule(stream)
            stream.on_end()

    def set_paused(self, is_paused: bool) -> None:
        self._is_paused = is_paused
        self.schedule(None)

    def schedule(self, stream: Stream | None) -> None:
        """Requests a flush, which coalesces the writes of one iteration of the event loop."""
        if stream:
            self._scheduled[stream] = None
        if not self._is_flush_due and not self.error:
            self._is_flush_due = True
            self.loop.call_soon(self._flush)

    def _flush(self) -> None:
        """Writes one batch of the due frames. The streams take turns, with up to one record each."""
        self._is_flush_due = False
        if self.error or self._is_paused:
            return
        frames, self._due, size = list(self._due.values()), {}, 0
        while self._scheduled and size < _BATCH_BYTES:
            del self._scheduled[stream := next(iter(self._scheduled))]
            size += self._take_turn(stream, frames)
        for kind in filter(self._retired.__getitem__, (0, 1)):
            self._accept_limit[kind], self._retired[kind] = self._accept_limit[kind] + self._retired[kind], 0
            frames.append(varints(_MAX_STREAMS + kind, self._accept_limit[kind]))
        records: list[bytes] = []
        for frame in frames:
            records.append(records.pop() + frame if records and len(records[-1] + frame) <= RECORD_BYTES else frame)
        self.send(records)
        if self._scheduled:
            self.schedule(None)

    def _take_turn(self, stream: Stream, frames: list[bytes]) -> int:
        """Appends the due frames of a stream. Returns the size of their data."""
        if stream.is_stop_due and not stream.has_ended:
            stream.is_stop_due = False
            frames.append(varints(_STOP, stream.id, 0))
        elif stream.is_window_due() and not stream.has_ended and not stream.is_dropped:
            stream.limit = stream.received - len(stream.inbox) + _WINDOW
            frames.append(varints(_MAX_STREAM_DATA, stream.id, stream.limit))
        size = min(len(stream.outbox), RECORD_BYTES - 32, stream.credit - stream.sent, self._credit - self._sent)
        is_last = stream.is_ending and not stream.is_end_sent and size == len(stream.outbox)
        if is_last and stream.is_reset:
            frames.append(varints(_RESET, stream.id, 0, stream.sent))
        elif size or is_last:
            frames.append(varints(_STREAM | 6 | is_last, stream.id, stream.sent, size) + stream.outbox[:size])
            del stream.outbox[:size]
            stream.sent, self._sent = stream.sent + size, self._sent + size
            stream.writable.set()
            if stream.outbox:
                self._scheduled[stream] = None
        stream.is_end_sent |= is_last
        if stream.is_end_sent and stream.has_ended and stream.is_dropped and stream.id in self._streams:
            del self._streams[stream.id]
            self._retired[stream.id >> 1 & 1] += stream.id & 1
        return size
