"""The names of a peer, and the patterns of `allow` and `trusted_directors`."""

import socket
import sys
from collections.abc import Iterable, Mapping, Sequence
from struct import Struct
from typing import Any

_CREDENTIALS = Struct("iII")  # The ids of a process, its user and its group.


def certificate_names(certificate: Mapping[str, Any]) -> list[str]:
    """Returns the DNS names and the URIs of a verified certificate. Neither can pose as the other, or as a user."""
    names = []
    for kind, name in certificate.get("subjectAltName", ()):
        if kind == ("URI" if _is_uri(name) else "DNS") and name.isascii() and not name.startswith("uid:"):
            names.append(name)
    return names


def unix_names(connected: socket.socket) -> list[str]:
    """Returns the user at the other end of a Unix socket, which Python can only find on Linux."""
    if sys.platform != "linux":
        return []
    _, user, _ = _CREDENTIALS.unpack(connected.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size))
    return [f"uid:{user}"]


def is_pattern(pattern: str) -> bool:
    """Returns whether a pattern is valid: printable ASCII without spaces, and `*` only in a final `/*`."""
    name = pattern.removesuffix("/*")
    return bool(name) and all("!" <= character <= "~" and character != "*" for character in name)


def is_allowed(names: Iterable[str], patterns: Sequence[str]) -> bool:
    """Returns whether a name matches a pattern. Without patterns, every peer is allowed."""
    return not patterns or first_match(names, patterns) is not None


def first_match(names: Iterable[str], patterns: Sequence[str]) -> str | None:
    """Returns the first name that matches a pattern."""
    return next((name for name in names for pattern in patterns if _matches(name, pattern)), None)


def _matches(name: str, pattern: str) -> bool:
    if pattern.endswith("/*"):
        parent = pattern.removesuffix("*")
        return name != parent and name.startswith(parent)
    return name == pattern if _is_uri(pattern) else name.lower() == pattern.lower()


def _is_uri(name: str) -> bool:
    return ":" in name
