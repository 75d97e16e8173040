"""Carries the records of QMux over a WebSocket. No other module imports `websockets`, which is slow to load."""

from websockets import client, frames, http11, typing, uri  # type: ignore[import-not-found, unused-ignore]

from ._carriers import UNSENT_BYTES_MAX, Socket
from ._config import Config, current_headers
from ._errors import Rejection, Violation, lost
from ._mux import Mux
from ._proxy import USER_AGENT, http_failure
from ._qmux import RECORD_BYTES
from ._target import Target
from ._tls import PROTOCOL, Tls

_NOT_RPCNET = "the WebSocket server does not speak rpcnet; check the target"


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

    def _split(self, data: memoryview) -> None:
        self.protocol.receive_data(bytes(data))
        for event in self.protocol.events_received():
            if isinstance(event, frames.Frame):
                self._on_frame(event)
            elif isinstance(event, http11.Response):
                self._on_response(event)
        self._send([])
        if self.transport.get_write_buffer_size() > UNSENT_BYTES_MAX:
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
