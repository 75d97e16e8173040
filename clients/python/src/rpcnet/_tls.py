"""TLS without IO. Unlike asyncio's, it lets the socket see the bytes of an incomplete record, which prove life."""

import os
import re
import ssl
from contextlib import suppress

from ._config import Config
from ._errors import ErrorKind, Executed, RpcError, lost
from ._identity import certificate_names
from ._target import Target

PROTOCOL = "qmux-02.rpcnet-1"
_URL = re.compile(r"[A-Za-z][A-Za-z0-9+-]+:/")  # A single letter is a drive on Windows.
# The start of PKCS #12: a SEQUENCE, whose length has up to 5 bytes, with the version 3 and another SEQUENCE.
_PKCS12 = re.compile(rb"\x30.{1,5}\x02\x01\x03\x30", re.DOTALL)
_PKCS12_START_BYTES = 10


class Tls:
    """The client's end of a TLS connection. Creating it reads files, and its methods raise `ssl.SSLError`."""

    def __init__(self, target: Target, config: Config) -> None:
        self.is_established = False
        self.is_closed_by_peer = False
        self._failure: ssl.SSLError | None = None
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        # Certificates and SNI have names without the final dot.
        name = (config.server_name or target.host).removesuffix(".")
        self._session = _context(target, config).wrap_bio(self._incoming, self._outgoing, server_hostname=name)

    def receive(self, data: bytes | memoryview) -> None:
        self._incoming.write(data)
        if not self.is_established:
            with suppress(ssl.SSLWantReadError):
                self._session.do_handshake()
                self.is_established = True

    def read_into(self, buffer: memoryview) -> int:
        """Decrypts the next records, as far as they fit. Returns the size of their content."""
        if self._failure:
            raise self._failure
        size = 0
        while self.is_established and size < len(buffer) and (self._incoming.pending or self._session.pending()):
            try:
                count: int = self._session.read(len(buffer) - size, buffer[size:])  # type: ignore[assignment]
            except ssl.SSLWantReadError:
                break
            except ssl.SSLZeroReturnError:
                count = 0
            except ssl.SSLError as error:
                if not size:
                    raise
                # The content before an alert comes first. The next call raises the error.
                self._failure = error
                break
            if not count:
                self.is_closed_by_peer = True
                break
            size += count
        return size

    def peer_names(self) -> list[str]:
        """Returns the names in the server's certificate, or none if it was not verified."""
        return certificate_names(self._session.getpeercert() or {})

    def write(self, data: bytes) -> None:
        self._session.write(data)

    def close(self) -> None:
        with suppress(ssl.SSLError):
            self._session.unwrap()

    def take_output(self) -> bytes:
        return self._outgoing.read()


def _context(target: Target, config: Config) -> ssl.SSLContext:
    accepts_any = config.development and target.is_loopback()
    try:
        if accepts_any and config.ca_file is None:
            # Reading the system's authorities takes longer than a handshake.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        else:
            context = ssl.create_default_context(cafile=config.ca_file)
        if config.cert_file is not None:
            # Without a password, OpenSSL would ask for one on the terminal.
            context.load_cert_chain(config.cert_file, config.key_file, password="")
    except (OSError, TypeError, ValueError) as error:
        if mistake := _mistake_in_paths(config):
            # The cause may repeat a URL with its password.
            raise RpcError(ErrorKind.CONFIGURATION, Executed.NO, f"cannot read the certificates: {mistake}") from None
        message = f"cannot read the certificates: {error}; check `ca_file`, `cert_file` and `key_file`"
        raise RpcError(ErrorKind.CONFIGURATION, Executed.NO, message) from error
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    if target.is_websocket and config.websocket_tls12:
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        context.set_ciphers("ECDHE+AESGCM:ECDHE+CHACHA20")
        context.options |= ssl.OP_NO_RENEGOTIATION
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.hostname_checks_common_name = False
    context.set_alpn_protocols(["http/1.1" if target.is_websocket else PROTOCOL])
    if accepts_any:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif config.server_name:
        _check_server_name(config.server_name)
    return context


def _mistake_in_paths(config: Config) -> str | None:
    for name in ("ca_file", "cert_file", "key_file"):
        path = str(getattr(config, name))
        if _URL.match(path):
            return f"`{name}` is a URL: write the path of a file on this machine, without a scheme"
        if path.startswith("~/"):
            return f"only a shell expands the `~` in `{name}`: write the full path"
        if getattr(config, name) is not None and _is_pkcs12(path):
            command = f"openssl pkcs12 -in FILE {'-nokeys' if name == 'ca_file' else '-nodes'} -out FILE.pem"
            return f"`{name}` is PKCS #12 (.p12 or .pfx), not PEM: convert it with `{command}`"
    return None


def _is_pkcs12(path: str) -> bool:
    # Opening a pipe again would wait for another writer.
    if not os.path.isfile(path):
        return False
    try:
        with open(path, "rb") as file:
            return bool(_PKCS12.match(file.read(_PKCS12_START_BYTES)))
    except OSError:
        return False


def _check_server_name(name: str) -> None:
    has_port = name.count(":") == 1
    if has_port or "/" in name or name.startswith("["):
        message = "invalid `server_name`: write a DNS name or an IP address, without a scheme, brackets, port or path"
        raise RpcError(ErrorKind.CONFIGURATION, Executed.NO, message)


def explain(error: Exception) -> RpcError:
    """Returns the error for a failure of a socket or of TLS."""
    if isinstance(error, ssl.SSLError) and re.search("CERTIFICATE|UNKNOWN_CA", str(error)):
        return RpcError(ErrorKind.TLS, Executed.MAYBE, f"{error}; check `ca_file`, `server_name` and `cert_file`")
    if isinstance(error, ssl.SSLError) and re.search("PROTOCOL_VERSION|UNSUPPORTED_PROTOCOL", str(error)):
        advice = "the peer lacks TLS 1.3; for wss://, `websocket_tls12` also accepts TLS 1.2"
        return RpcError(ErrorKind.TLS, Executed.MAYBE, f"{error}; {advice}")
    return lost(f"the socket failed: {str(error) or type(error).__name__}")
