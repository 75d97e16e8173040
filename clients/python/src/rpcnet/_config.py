"""The settings of a client or worker."""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from os import PathLike

from ._errors import ErrorKind, Executed, RpcError
from ._identity import is_pattern
from ._liveness import DEFAULT_SILENCE_TIMEOUT
from ._proxy import Proxy

DEFAULT_MAX_CALLS = 4096
_LIMITS = ("timeout", "connect_timeout", "silence_timeout", "idle_timeout", "max_message_size", "max_calls")
_HEADER_NAME = re.compile(r"[0-9A-Za-z!#$%&'*+.^_`|~-]+")
_HEADER_VALUE = re.compile(r"[\t -~]*")
_HANDSHAKE_HEADER = re.compile(r"host|connection|upgrade|content-length|transfer-encoding|sec-websocket-.*")


@dataclass(frozen=True, kw_only=True)
class Config:
    """The settings of a client or worker. Times are in seconds. Files are PEM, and are read for each connection."""

    ca_file: str | PathLike[str] | None = None  # The trusted authorities. By default, those of the system.
    server_name: str | None = None  # The name in the server's certificate. By default, the host of the target.
    cert_file: str | PathLike[str] | None = None  # The client's certificate, with its key unless `key_file` is set.
    key_file: str | PathLike[str] | None = None
    development: bool = False  # Accepts any certificate from a loopback address.
    timeout: float = 30.0  # The timeout of calls, if neither the stub nor the method sets one.
    connect_timeout: float = 10.0
    wait_for_ready: bool = False  # Whether calls wait until their deadline while the server is unreachable.
    # How long the server may be silent before a running idempotent call also starts on a new connection. The silent
    # connection ends after this time too, but not before 30 s. By default, it ends after the server's timeout.
    silence_timeout: float | None = None
    idle_timeout: float | None = None  # Ends a silent connection after this time instead, or the server's if shorter.
    max_message_size: int = 4 << 20
    # The concurrent calls that the services accept on a connection. A lower value is also a pool of that many slots.
    max_calls: int = DEFAULT_MAX_CALLS
    # The headers of the request that opens a WebSocket, for a proxy or a gateway. Handlers do not see them.
    websocket_headers: Mapping[str, str] = field(default_factory=dict, repr=False, hash=False)
    # `http://[USER:PASSWORD@]HOST:PORT`, or "" for none. By default, `HTTPS_PROXY` and its relatives apply.
    websocket_proxy: str | None = field(default=None, repr=False)
    websocket_tls12: bool = False  # Whether `wss://` also accepts TLS 1.2, for a proxy that lacks TLS 1.3.
    # Patterns, as in `allow`, for the peers that may name the user of a call. With any, the services require a user.
    trusted_directors: Sequence[str] = ()
    public: Sequence[str] = ()  # The services and methods that need no user, as "Service" or "Service.method".
    # The bytes of requests that the services hold, on all connections together, before senders wait. By default, an
    # eighth of the memory of the control group or the machine, between 128 MiB and 2 GiB.
    memory_budget: int | None = None
    # Sends the texts of exceptions, and the reasons for waiting or for being unready. Only for trusted callers.
    send_error_texts: bool = False

    def __post_init__(self) -> None:
        for name in _LIMITS:
            value = getattr(self, name)
            if value is None and name in ("silence_timeout", "idle_timeout"):
                continue
            if not 0 < value < 1 << 32:
                raise ValueError(f"invalid `{name}`: it must be above 0 and below 2**32")
        if self.memory_budget is not None and not self.memory_budget > 0:
            raise ValueError("invalid `memory_budget`: use a number of bytes above 0")
        if self.ca_file == "" or (self.key_file is not None and self.cert_file is None):
            raise ValueError("invalid certificates: `ca_file` is empty, or `key_file` is set without `cert_file`")
        check_headers(self.websocket_headers)
        if self.websocket_proxy:
            Proxy.parse(self.websocket_proxy)
        for name in ("trusted_directors", "public"):
            object.__setattr__(self, name, _frozen_strings(name, getattr(self, name)))
        for pattern in self.trusted_directors:
            if not is_pattern(pattern):
                remedy = "use a DNS name, a URI or `uid:NUMBER`, with `*` only in a final `/*`"
                raise ValueError(f"invalid `trusted_directors`: {pattern!r} is not a pattern; {remedy}")


def _frozen_strings(setting: str, values: object) -> tuple[str, ...]:
    if isinstance(values, str) or not isinstance(values, Collection) or not all(isinstance(it, str) for it in values):
        raise TypeError(f"invalid `{setting}`: use a list of strings, also for a single name")
    return tuple(values)


def check_headers(headers: Mapping[str, str]) -> None:
    for name, value in headers.items():
        if not _HEADER_NAME.fullmatch(name) or not _HEADER_VALUE.fullmatch(value):
            raise ValueError("invalid `websocket_headers`: names must be HTTP tokens, and values printable ASCII")
        if _HANDSHAKE_HEADER.fullmatch(name.lower()):
            raise ValueError(f"invalid `websocket_headers`: `{name}` belongs to the handshake")


def current_headers(config: Config) -> dict[str, str]:
    """Returns the headers for a new WebSocket. Checks them again, because the program can change them."""
    headers = dict(config.websocket_headers)
    try:
        check_headers(headers)
    except (ValueError, TypeError) as error:
        raise RpcError(ErrorKind.CONFIGURATION, Executed.NO, str(error)) from None
    return headers


def announced_idle_timeout(config: Config) -> float:
    """Returns the idle timeout for the transport parameters. Zero leaves it to the server."""
    if config.idle_timeout is not None:
        return config.idle_timeout
    if config.silence_timeout is not None:
        # Programs set a short value to move idempotent calls early. That must not end their other calls.
        return max(config.silence_timeout, DEFAULT_SILENCE_TIMEOUT)
    return 0
