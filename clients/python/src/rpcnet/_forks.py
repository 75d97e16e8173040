"""Keeps a forked child away from the sockets and the signal handlers of its parent."""

import asyncio
import os
import signal
import socket
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import Any
from weakref import WeakSet

STOP_SIGNALS = [signal.SIGINT, signal.SIGTERM]
if sys.platform == "win32":
    STOP_SIGNALS.append(signal.SIGBREAK)

# The sockets of connections. A child that kept one open would hide the death of its parent from the server.
sockets: WeakSet[socket.socket] = WeakSet()
# The parent's objects, which a child never frees: their finalizers would use the parent's event loop.
inherited: list[object] = []
_replaced_handlers: dict[signal.Signals, Any] = {}
_forking = threading.local()


def on_stop_signal(callback: Callable[[], None]) -> AbstractContextManager[None]:
    """Handles the `STOP_SIGNALS` in this process only."""
    return _with_plain_handlers(callback) if sys.platform == "win32" else _with_loop_handlers(callback)


@contextmanager
def _with_plain_handlers(callback: Callable[[], None]) -> Iterator[None]:
    """On Windows, asyncio has no handlers, and there are no forks."""
    loop = asyncio.get_running_loop()
    with ExitStack() as restore:
        for number in STOP_SIGNALS:
            previous = signal.signal(number, lambda *_: loop.call_soon_threadsafe(callback))
            restore.callback(signal.signal, number, previous)
        yield


@contextmanager
def _with_loop_handlers(callback: Callable[[], None]) -> Iterator[None]:
    """With asyncio's handlers alone, a forked child ignores these signals, and passes them on to its parent."""
    loop = asyncio.get_running_loop()
    try:
        for number in STOP_SIGNALS:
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
