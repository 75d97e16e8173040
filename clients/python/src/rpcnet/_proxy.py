"""Tunnels a WebSocket through an HTTP proxy."""

import asyncio
import base64
import logging
import os
import re
import socket
from dataclasses import dataclass, field
from functools import cache
from urllib.parse import unquote, urlsplit

from ._errors import ErrorKind, Executed, Rejection, RpcError, lost
from ._no_proxy import is_listed
from ._target import Target

# It has the version of pyproject.toml.
USER_AGENT = "rpcnet-python/0.3.0"
_RESPONSE_BYTES_MAX = 16 << 10
# With these statuses and those from 500 on, a proxy answers for a server that restarts.
_TEMPORARY_STATUSES = (404, 408, 421, 425, 429)
# Machines that have a proxy often lack `NO_PROXY`.
_THIS_MACHINE = "localhost,127.0.0.0/8,0.0.0.0,::1,::"
_HOST = re.compile(r"[\w.:%-]+")


def http_failure(status: int, message: str) -> RpcError:
    if status in _TEMPORARY_STATUSES or status >= 500:
        return lost(message)
    return RpcError(ErrorKind.PROTOCOL, Executed.NO, message)


@dataclass(frozen=True)
class Proxy:
    host: str
    port: int
    credentials: str | None = field(repr=False)

    @staticmethod
    def parse(text: str) -> "Proxy":
        invalid = ValueError("invalid `websocket_proxy`: use http://HOST:PORT or http://USER:PASSWORD@HOST:PORT")
        try:
            url = urlsplit(text.strip() if "://" in text else f"http://{text.strip()}")
            port = url.port or 80
        except ValueError:
            # The cause may quote the password.
            raise invalid from None
        if url.scheme != "http" or not url.hostname or not _HOST.fullmatch(url.hostname):
            raise invalid
        # With a slash in the password, a part of the credentials would be taken for the host.
        if "@" in url.path + url.query + url.fragment:
            raise invalid
        credentials = None if url.username is None else f"{unquote(url.username)}:{unquote(url.password or '')}"
        return Proxy(url.hostname, port, credentials)

    async def tunnel(self, connected: socket.socket, target: Target) -> None:
        """Asks the proxy at the other end of a socket to forward it to `target`."""
        loop = asyncio.get_running_loop()
        await loop.sock_sendall(connected, self._request(target))
        response = b""
        # The client speaks first in TLS and in HTTP, so no data of the server follows the response.
        while b"\r\n\r\n" not in response:
            if len(response) > _RESPONSE_BYTES_MAX:
                raise Rejection("the response of the proxy is too long: check its address")
            part = await loop.sock_recv(connected, _RESPONSE_BYTES_MAX)
            if not part:
                raise lost("the proxy closed the socket")
            response += part
        status_line = re.match(rb"HTTP/1\.[01] ([0-9]{3})", response)
        if not status_line:
            raise Rejection("the proxy does not speak HTTP: check its address")
        status = int(status_line[1])
        if not 200 <= status < 300:
            advice = "check its credentials, or avoid it with `NO_PROXY` or `websocket_proxy`"
            raise http_failure(status, f"the proxy {self.host}:{self.port} answered with HTTP {status}: {advice}")

    def _request(self, target: Target) -> bytes:
        host = f"[{target.host}]" if ":" in target.host else target.host.encode("idna").decode()
        lines = [f"CONNECT {host}:{target.port} HTTP/1.1", f"Host: {host}:{target.port}", f"User-Agent: {USER_AGENT}"]
        if self.credentials is not None:
            lines.append(f"Proxy-Authorization: Basic {base64.b64encode(self.credentials.encode()).decode()}")
        return "\r\n".join([*lines, "", ""]).encode()


def proxy_for(target: Target, setting: str | None) -> Proxy | None:
    """Returns the proxy of `Config.websocket_proxy`, or else that of the environment."""
    if not target.is_websocket:
        return None
    if setting is not None:
        return Proxy.parse(setting) if setting else None
    if is_listed(",".join([_THIS_MACHINE, *_variables("no_proxy")]), target.host, target.port):
        return None
    scheme = "https" if target.has_tls else "http"
    urls = _variables(f"{scheme}_proxy") + _variables("all_proxy")
    url = urls[0] if urls else _proxy_of_system(scheme, target)
    return _parse_or_warn_once(url) if url else None


def _variables(name: str) -> list[str]:
    """Returns the values that are not empty for all spellings of a variable, with that in lower case first."""
    variables = dict(os.environ)
    if "REQUEST_METHOD" in variables:
        # In a CGI program, the header `Proxy` of a request sets it.
        variables.pop("HTTP_PROXY", None)
    return [value for key, value in sorted(variables.items(), reverse=True) if key.lower() == name and value.strip()]


def _proxy_of_system(scheme: str, target: Target) -> str | None:
    """Returns the proxy in the settings of macOS or Windows."""
    import urllib.request  # It is slow to load, and only a WebSocket needs it.

    url = urllib.request.getproxies().get(scheme, "").strip()
    return url if url and not urllib.request.proxy_bypass(f"{target.host}:{target.port}") else None


@cache
def _parse_or_warn_once(url: str) -> Proxy | None:
    try:
        return Proxy.parse(url)
    except ValueError:
        logging.getLogger("rpcnet").warning("the environment's proxy is ignored: only http://HOST:PORT is supported")
        return None
