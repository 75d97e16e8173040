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
    """The settings of a client or worker. Times are in seconds. Files are PEM, and are read for each connection.

    Certificates:

    - `ca_file`: the trusted CAs. The default is the system's CAs.
    - `server_name`: the name in the server's certificate. The default is the target's host.
    - `cert_file`, `key_file`: the client's certificate and key. Without `key_file`, `cert_file` must contain both.
    - `development`: accepts any certificate from a loopback address.

    Timeouts and limits:

    - `timeout` (30 s): the timeout of a call, unless `with_options` or the method sets a timeout.
    - `connect_timeout` (10 s): the timeout for opening a connection.
    - `wait_for_ready`: makes calls wait until their deadline while the server is unreachable.
    - `silence_timeout`: how long the server may be silent before a running idempotent call is also sent on a new
      connection. The silent connection ends after this time too, but not before 30 s. By default, the connection ends
      after the server's timeout.
    - `idle_timeout`: ends a silent connection after this time instead, or after the server's timeout if that is
      shorter.
    - `max_message_size` (4 MiB): the size limit of a message, in bytes.
    - `max_calls` (4,096): the number of calls that the services accept at once on a connection. The default counts only
      unary calls. A lower value is also a pool of that many slots, for all methods that a worker's `slots` does not
      name.

    WebSockets:

    - `websocket_headers`: headers of the upgrade request, for a proxy or for authentication. Each new connection reads
      the mapping again. The headers can replace `User-Agent`. Handlers do not see them.
    - `websocket_proxy`: `http://[USER:PASSWORD@]HOST:PORT`, or `""` for a direct connection. By default, `HTTPS_PROXY`
      and the related environment variables apply.
    - `websocket_tls12`: lets `wss://` also accept TLS 1.2, for a proxy that terminates TLS and lacks TLS 1.3.

    Users, for a worker or a client with services:

    - `trusted_directors`: the peers that may name the user of a call, as patterns like those of `allow`. If this is
      set, a call without a user fails as `UNAUTHENTICATED`. A call for which an unlisted peer names a user fails as
      `PERMISSION_DENIED`. Metadata cannot name a user. If this is not set, no method requires a user, and
      `Context.user_id` is `None`.
    - `public`: the services and methods that need no user, as `"Service"` or `"Service.method"`. Setting it without
      `trusted_directors` is an error.

    `send_error_texts` sends internal texts to callers and probes, like Rust's `SendErrorTexts`. Set it only if you
    trust all callers. A director logs a worker's texts, and passes them on only if it has `SendErrorTexts` too. Without
    `send_error_texts`, these texts go only to the log:

    - a handler's exception, at the level `ERROR`
    - the reasons for a failed `/readyz`, at `WARNING`, whenever they change
    - the methods that hold the slots for which an expired call has waited, at `INFO`
    - the error of an interceptor's own call, if that error refuses the incoming call, at `INFO`
    - a `TypeError` in `__post_init__`, at `INFO`

    `memory_budget` limits the bytes of requests that the services hold, on all connections together. The default is an
    eighth of the memory of the control group or the machine, between 128 MiB and 2 GiB. A full budget refuses no call.
    Senders wait until their deadline instead, and the worker logs this once.

    - A request counts with its encoded size until the handler has ended. An item of a stream counts until the handler
      takes it, and the arguments of a stream count until the handler starts.
    - A unary request of up to 64 KiB always arrives, and so do the next 32 KiB of a call with its own stream. Each
      small call can therefore exceed the budget by its request, and each stream by 64 KiB.
    - Larger arguments, and a large item that a handler awaits, arrive while the budget has room. Otherwise, they arrive
      one at a time on each connection.
    - Items that a handler has not asked for yet arrive only while less than half of the budget is in use. Streams get
      1 MiB at a time while the other half has room for that, and otherwise an amount that fits their recent rate. A
      stream that was busy keeps its window of 1 to 4 MiB while it is idle.
    - A handler's call that leads back to the same worker does not wait for the memory of its callers. Calls that wait
      for each other in any other way, for example to fill a batch, must fit into the budget together.
    - Decoded values, responses, and items that a handler keeps do not count.
    """

    ca_file: str | PathLike[str] | None = None
    server_name: str | None = None
    cert_file: str | PathLike[str] | None = None
    key_file: str | PathLike[str] | None = None
    development: bool = False
    timeout: float = 30.0
    connect_timeout: float = 10.0
    wait_for_ready: bool = False
    silence_timeout: float | None = None
    idle_timeout: float | None = None
    max_message_size: int = 4 << 20
    max_calls: int = DEFAULT_MAX_CALLS
    websocket_headers: Mapping[str, str] = field(default_factory=dict, repr=False, hash=False)
    websocket_proxy: str | None = field(default=None, repr=False)
    websocket_tls12: bool = False
    trusted_directors: Sequence[str] = ()
    public: Sequence[str] = ()
    memory_budget: int | None = None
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
