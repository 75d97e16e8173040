"""Carries the records of QMux over TCP with TLS, and over Unix sockets."""

import asyncio
import socket
import ssl
from contextlib import suppress
from typing import cast

from ._errors import RpcError, TransportCode, Violation, lost
from ._mux import Mux
from ._qmux import RECORD_BYTES, Bytes, read_varint, varint_size, varints
from ._tls import Tls, explain

_LINGER = 1.0
_READ_BYTES = 256 << 10
UNSENT_BYTES_MAX = 4 << 20


class Socket(asyncio.BufferedProtocol):
    """A byte stream on which each record follows its size."""

    plain: socket.socket  # The socket of `transport`.

    def __init__(self, mux: Mux, tls: Tls | None) -> None:
        self.mux = mux
        self.closed = asyncio.Event()
        self._tls = tls
        self._received = memoryview(bytearray(_READ_BYTES))
        self._buffer = bytearray()  # An incomplete record.
        self._has_ended_output = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        if self.mux.error:
            transport.close()
            return
        self.mux.on_close.append(self._shut_down)
        if self._tls:
            self._decrypt(self._tls, b"")
        else:
            self._start()

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._received

    def buffer_updated(self, nbytes: int) -> None:
        if self.mux.error:
            return
        self.mux.hear(nbytes)
        data = self._received[:nbytes]
        try:
            if self._tls:
                self._decrypt(self._tls, data)
            else:
                self._split(data)
        except Violation as violation:
            self.mux.close(violation)
        except ssl.SSLError as error:
            # This sends the alert.
            self._write(b"")
            self._fail(explain(error))
        else:
            if self.mux.error:
                self.transport.close()

    def read_now(self) -> None:
        """Reads the data that has arrived. The event loop finds the end of the socket by itself."""
        try:
            size = self.plain.recv_into(self._received)
        except BlockingIOError:
            return
        except OSError as error:
            self._fail(explain(error))
            return
        if size:
            self.buffer_updated(size)

    def eof_received(self) -> None:
        self._fail(lost("the peer closed the socket"))

    def connection_lost(self, exc: Exception | None) -> None:
        self._fail(explain(exc) if exc else lost("the peer closed the socket"))
        self.closed.set()

    def pause_writing(self) -> None:
        self.mux.set_paused(True)

    def resume_writing(self) -> None:
        self.mux.set_paused(False)

    def _decrypt(self, tls: Tls, data: bytes | memoryview) -> None:
        was_established = tls.is_established
        tls.receive(data)
        if tls.is_established and not was_established:
            self.mux.peer_names = tls.peer_names()
            self._start()
        # TLS has copied the data, so its buffer is free for the content.
        while not self.mux.error and (size := tls.read_into(self._received)):
            self._split(self._received[:size])
        self._write(b"")
        if self.transport.get_write_buffer_size() > UNSENT_BYTES_MAX:
            raise Violation("TLS messages from a peer that does not read")
        if tls.is_closed_by_peer:
            self.eof_received()

    def _start(self) -> None:
        """Begins the protocol above TLS."""
        self.mux.send = self._send
        self.mux.set_paused(False)

    def _split(self, data: memoryview) -> None:
        """Passes on the complete records. Only a record that spans two reads is copied."""
        records: list[Bytes] = []
        try:
            while self._buffer and data:
                missing = _bounds(self._buffer, 0)[1] - len(self._buffer)
                self._buffer += data[:missing]
                data = data[missing:]
                start, end = _bounds(self._buffer, 0)
                if len(self._buffer) == end:
                    records.append(self._buffer[start:])
                    self._buffer.clear()
            at = 0
            while at < len(data):
                start, end = _bounds(data, at)
                if end > len(data):
                    self._buffer += data[at:]
                    break
                records.append(data[start:end])
                at = end
        finally:
            self.mux.receive(*records)

    def _send(self, records: list[bytes]) -> None:
        parts = []
        for record in records:
            parts.append(varints(len(record)))
            parts.append(record)
        self._write(b"".join(parts))

    def _write(self, data: bytes) -> None:
        if self._has_ended_output or self.transport.is_closing():
            return
        if self._tls:
            if data:
                self._tls.write(data)
            data = self._tls.take_output()
        if data:
            self.transport.write(data)

    def _fail(self, error: RpcError) -> None:
        self._has_ended_output = True
        self.mux.close(error, tells_peer=False)
        self.transport.close()

    def _shut_down(self, _: RpcError) -> None:
        # The peer closes first. Closing a socket with unread data would reset it, and could destroy the close frame.
        self.mux.loop.call_later(_LINGER, self._abort)
        self._end_output()

    def _abort(self) -> None:
        if not self.closed.is_set():
            self.transport.abort()

    def _end_output(self) -> None:
        if self._has_ended_output:
            return
        if self._tls and self._tls.is_established:
            self._tls.close()
        self._write(b"")
        self._has_ended_output = True
        with suppress(OSError):
            self.transport.write_eof()


def _bounds(data: Bytes, at: int) -> tuple[int, int]:
    """Returns the start and the end of the record whose size is at a position. It is empty until its size is whole."""
    start = at + varint_size(data[at])
    if start > len(data):
        return start, start
    size, _ = read_varint(data, at)
    if size > RECORD_BYTES:
        raise Violation("oversized record; check the target and its scheme", TransportCode.ENCODING)
    return start, start + size
