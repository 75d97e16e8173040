"""Keeps a forked child away from the sockets and the signal handlers of its parent."""

import asyncio
import os
import signal
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any
from weakref import WeakSet

# The sockets of connections. A child that kept one open would hide the death of its parent from the server.
sockets: WeakSet[socket.socket] = WeakSet()
# The parent's objects, which a child never frees: their finalizers would use the parent's event loop.
inherited: list[object] = []
_replaced_handlers: dict[signal.Signals, Any] = {}
_forking = threading.local()


@contextmanager
def on_stop_signal(callback: Callable[[], None]) -> Iterator[None]:
    """Handles SIGINT and SIGTERM in this process only.

    With asyncio's handlers alone, a forked child ignores these signals, and passes them on to its parent.
    """
    loop = asyncio.get_running_loop()
    try:
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, callback)
            _replaced_handlers[number] = signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL
        yield
    finally:
        while _replaced_handlers:
            loop.remove_signal_handler(_replaced_handlers.popitem()[0])


def _block_signals() -> None:
    """Makes a signal for the child wait until the child has its own handlers."""
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, list(_replaced_handlers))


def _unblock_signals() -> None:
    # Servers that fork in C may run only the hook of the child.
    mask = vars(_forking).pop("mask", None)
    if mask is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _reset_signals() -> None:
    if _replaced_handlers:
        signal.set_wakeup_fd(-1)
    while _replaced_handlers:
        signal.signal(*_replaced_handlers.popitem())
    _unblock_signals()


def _disconnect_sockets() -> None:
    """Replaces the sockets. If they were closed, the parent's objects could write to a new file with their number."""
    for connected in sockets:
        if connected.fileno() >= 0:
            with socket.socket(socket.AF_UNIX) as unconnected:
                os.dup2(unconnected.fileno(), connected.fileno(), inheritable=False)
    sockets.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_block_signals, after_in_parent=_unblock_signals, after_in_child=_reset_signals)
    os.register_at_fork(after_in_child=_disconnect_sockets)
