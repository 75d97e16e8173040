"""Carries the records of QMux over TCP with TLS, WebSocket and Unix sockets."""

import asyncio
import socket
import ssl
from contextlib import suppress
from typing import cast

from websockets import client, frames, http11, typing, uri  # type: ignore[import-not-found, unused-ignore]

from ._config import Config, current_headers
from ._errors import Rejection, RpcError, TransportCode, Violation, lost
from ._mux import Mux
from ._proxy import USER_AGENT, http_failure
from ._qmux import RECORD_BYTES, read_varint, varint_size, varints
from ._target import Target
from ._tls import PROTOCOL, Tls, explain

_LINGER = 1.0
_READ_BYTES = 256 << 10
_UNSENT_BYTES_MAX = 4 << 20
_NOT_RPCNET = "the WebSocket server does not speak rpcnet; check the target"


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
        while not self.mux.error and (content := tls.read()):
            self._split(content)
        self._write(b"")
        if self.transport.get_write_buffer_size() > _UNSENT_BYTES_MAX:
            raise Violation("TLS messages from a peer that does not read")
        if tls.is_closed_by_peer:
            self.eof_received()

    def _start(self) -> None:
        """Begins the protocol above TLS."""
        self.mux.send = self._send
        self.mux.set_paused(False)

    def _split(self, data: bytes | memoryview) -> None:
        buffer = self._buffer
        buffer += data
        while buffer and len(buffer) >= varint_size(buffer[0]):
            size, at = read_varint(buffer, 0)
            if size > RECORD_BYTES:
                raise Violation("oversized record; check the target and its scheme", TransportCode.ENCODING)
            if len(buffer) < at + size:
                return
            self.mux.receive(bytes(buffer[at : at + size]))
            del buffer[: at + size]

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


class WebSocket(Socket):
    """A WebSocket on which each record is a binary message."""

    def __init__(self, mux: Mux, tls: Tls | None, target: Target, config: Config) -> None:
        super().__init__(mux, tls)
        url = uri.WebSocketURI(target.has_tls, target.host, target.port, target.url.path, target.url.query)
        self.protocol = client.ClientProtocol(url, subprotocols=[typing.Subprotocol(PROTOCOL)], max_size=RECORD_BYTES)
        self._request = self.protocol.connect()
        self._request.headers.update(current_headers(config))
        self._request.headers.setdefault("User-Agent", USER_AGENT)

    def _start(self) -> None:
        self.mux.send = self._send
        self.protocol.send_request(self._request)
        self._send([])

    def _split(self, data: bytes | memoryview) -> None:
        self.protocol.receive_data(bytes(data))
        for event in self.protocol.events_received():
            if isinstance(event, frames.Frame):
                self._on_frame(event)
            elif isinstance(event, http11.Response):
                self._on_response(event)
        self._send([])
        if self.transport.get_write_buffer_size() > _UNSENT_BYTES_MAX:
            raise Violation("WebSocket pings from a peer that does not read")
        if self.protocol.handshake_exc:
            self._fail(Rejection(_NOT_RPCNET))
        elif self.protocol.parser_exc or self.protocol.close_expected():
            self._fail(lost(f"the WebSocket was closed: {self.protocol.parser_exc or self._close_reason()}"))

    def _close_reason(self) -> str:
        return f"the peer sent the code {self.protocol.close_rcvd.code}" if self.protocol.close_rcvd else "by the peer"

    def _on_response(self, response: http11.Response) -> None:
        status = response.status_code
        if status != 101:
            advice = "check the path and `websocket_headers`"
            self._fail(http_failure(status, f"the WebSocket upgrade was answered with HTTP {status}: {advice}"))
        elif self.protocol.handshake_exc or self.protocol.subprotocol != PROTOCOL:
            self._fail(Rejection(_NOT_RPCNET))
        else:
            self.mux.set_paused(False)

    def _on_frame(self, frame: frames.Frame) -> None:
        if frame.opcode is frames.Opcode.TEXT:
            self._close(frames.CloseCode.UNSUPPORTED_DATA)
            raise Violation("text message on the WebSocket; check the target")
        if frame.opcode in (frames.Opcode.BINARY, frames.Opcode.CONT):
            self._buffer += frame.data
            if frame.fin:
                self.mux.receive(bytes(self._buffer))
                self._buffer.clear()

    def _send(self, records: list[bytes]) -> None:
        if self.protocol.state.name == "OPEN":
            for record in records:
                self.protocol.send_binary(record)
        self._write(b"".join(self.protocol.data_to_send()))

    def _close(self, code: int) -> None:
        if self.protocol.state.name == "OPEN":
            self.protocol.send_close(code)
            self._send([])

    def _end_output(self) -> None:
        self._close(frames.CloseCode.NORMAL_CLOSURE)
