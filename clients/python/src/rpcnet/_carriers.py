"""Carries the records of QMux over TCP with TLS, WebSocket and Unix sockets."""

import asyncio
import re
import ssl
from typing import cast
from urllib.parse import urlsplit

from websockets import client, frames, typing, uri  # type: ignore[import-not-found, unused-ignore]

from ._call import Config
from ._errors import ErrorKind, Executed, RpcError, Violation, lost
from ._mux import RECORD_BYTES, Mux, read_varint, varints

_PROTOCOL, _LINGER = "qmux-02.rpcnet-1", 1.0


class Target:
    """The address of a server. Its `name` omits the query, which may contain a token."""

    def __init__(self, text: str) -> None:
        self.url = url = urlsplit(text)
        self.host, self.port = url.hostname or "", url.port or {"ws": 80, "wss": 443}.get(url.scheme, 0)
        self.name = text if url.scheme == "unix" else f"{url.scheme}://{url.netloc}{url.path}"
        is_network = url.scheme in ("tcp", "ws", "wss") and self.host and self.port and "@" not in url.netloc
        if not is_network and not (url.scheme == "unix" and url.path):
            raise ValueError("invalid target: use tcp://HOST:PORT, wss://HOST/PATH, ws://HOST/PATH or unix:PATH")


class Socket(asyncio.Protocol):
    """A byte stream on which each record follows its size."""

    def __init__(self, mux: Mux) -> None:
        self.mux, self.buffer, self.closed = mux, bytearray(), asyncio.Event()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport, self.mux.send = cast(asyncio.Transport, transport), self.send
        # The peer closes first. Closing a socket with unread data would reset it, and could destroy the close frame.
        self.mux.on_close.append(lambda _: self.mux.loop.call_later(_LINGER, self.transport.abort))
        self.start()

    def start(self) -> None:
        self.mux.set_paused(False)

    def data_received(self, data: bytes) -> None:
        try:
            if not self.mux.error:
                self.split(data)
                if self.mux.error:
                    self.transport.close()
        except Violation as violation:
            self.mux.close(violation)

    def split(self, data: bytes) -> None:
        self.buffer += data
        while self.buffer and len(self.buffer) >= 1 << (self.buffer[0] >> 6):
            size, at = read_varint(self.buffer, 0)
            if size > RECORD_BYTES:
                raise Violation("oversized record; check the target and its scheme", 0x07)
            if len(self.buffer) < at + size:
                return
            self.mux.receive(bytes(self.buffer[at : at + size]))
            del self.buffer[: at + size]

    def send(self, records: list[bytes]) -> None:
        if not self.transport.is_closing():
            self.transport.write(self.join(records))

    def join(self, records: list[bytes]) -> bytes:
        return b"".join([varints(len(record)) + record for record in records])

    def pause_writing(self) -> None:
        self.mux.set_paused(True)

    def resume_writing(self) -> None:
        self.mux.set_paused(False)

    def connection_lost(self, exc: Exception | None) -> None:
        self.mux.close(_explain(exc) if exc else lost("the peer closed the socket"), tells_peer=False)
        self.closed.set()


class WebSocket(Socket):
    """A WebSocket on which each record is a binary message."""

    def __init__(self, mux: Mux, target: Target) -> None:
        super().__init__(mux)
        url = uri.WebSocketURI(target.url.scheme == "wss", target.host, target.port, target.url.path, target.url.query)
        self.protocol = client.ClientProtocol(url, subprotocols=[typing.Subprotocol(_PROTOCOL)], max_size=RECORD_BYTES)

    def start(self) -> None:
        self.protocol.send_request(self.protocol.connect())
        self.send([])

    def split(self, data: bytes) -> None:
        self.protocol.receive_data(data)
        for event in self.protocol.events_received():
            if not isinstance(event, frames.Frame):
                self.mux.set_paused(False)
            elif event.opcode is frames.Opcode.TEXT or self.protocol.subprotocol != _PROTOCOL:
                raise Violation("the WebSocket server does not speak rpcnet; check the target")
            elif event.opcode in (frames.Opcode.BINARY, frames.Opcode.CONT):
                self.buffer += event.data
                if event.fin:
                    self.mux.receive(bytes(self.buffer))
                    self.buffer.clear()
        self.send([])
        if self.transport.get_write_buffer_size() > 4 << 20:
            raise Violation("WebSocket pings from a peer that does not read")
        if (failure := self.protocol.handshake_exc or self.protocol.parser_exc) or self.protocol.close_expected():
            self.mux.close(lost(f"the WebSocket was closed: {failure or 'by the peer'}"), tells_peer=False)

    def join(self, records: list[bytes]) -> bytes:
        if self.protocol.state.name == "OPEN":
            for record in records:
                self.protocol.send_binary(record)
            if self.mux.error:
                self.protocol.send_close(frames.CloseCode.NORMAL_CLOSURE)
        return b"".join(self.protocol.data_to_send())


async def dial(target: Target, config: Config, mux: Mux) -> Socket:
    """Connects `mux` to a server."""
    scheme = target.url.scheme
    socket = WebSocket(mux, target) if scheme in ("ws", "wss") else Socket(mux)
    tls = await asyncio.to_thread(_tls, target, config) if scheme in ("tcp", "wss") else None
    try:
        if scheme == "unix":
            await mux.loop.create_unix_connection(lambda: socket, target.name[len("unix:") :])
        else:
            name = (config.server_name or target.host) if tls else None
            await mux.loop.create_connection(lambda: socket, target.host, target.port, ssl=tls, server_hostname=name)
    except (OSError, ValueError) as error:
        raise _explain(error) from error
    return socket


def _tls(target: Target, config: Config) -> ssl.SSLContext:
    try:
        context = ssl.create_default_context(cafile=config.ca_file)
        if config.cert_file is not None:
            # Without a password, OpenSSL would ask for one on the terminal.
            context.load_cert_chain(config.cert_file, config.key_file, password="")
    except (OSError, TypeError, ValueError) as error:
        message = f"cannot read the certificates: {error}; check `ca_file`, `cert_file` and `key_file`"
        raise RpcError(ErrorKind.CONFIGURATION, Executed.NO, message) from error
    context.minimum_version, context.verify_flags = ssl.TLSVersion.TLSv1_3, ssl.VERIFY_X509_PARTIAL_CHAIN
    context.hostname_checks_common_name = False
    context.set_alpn_protocols([_PROTOCOL if target.url.scheme == "tcp" else "http/1.1"])
    if config.development and re.fullmatch(r"localhost|::1|127(\.[0-9]+){3}", target.host):
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def _explain(error: Exception) -> RpcError:
    if isinstance(error, ssl.SSLError) and re.search("CERTIFICATE|UNKNOWN_CA", str(error)):
        return RpcError(ErrorKind.TLS, Executed.MAYBE, f"{error}; check `ca_file`, `server_name` and `cert_file`")
    return lost(f"the socket failed: {str(error) or type(error).__name__}")
