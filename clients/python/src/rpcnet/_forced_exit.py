"""Ends a worker's process when a stuck handler prevents its shutdown."""

import asyncio
import logging
import os
import signal
import socket
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from ._forks import STOP_SIGNALS
from ._stuck import AbandonedWork
from ._threads import call_soon

log = logging.getLogger("rpcnet")
# The time that the event loop gets to answer after the timeout.
_GRACE = 1.0
_SIGNALS_PER_READ = 64


class ForcedExit:
    """Belongs to the task of `Worker.run`. Never cuts off the code with which the program continues."""

    def __init__(self, name: str, timeout: float, work: AbandonedWork) -> None:
        self.has_shut_down = False
        self._name = name
        self._timeout = timeout
        self._work = work
        self._loop = asyncio.get_running_loop()
        self._task = asyncio.current_task()
        self._program_tasks = asyncio.all_tasks()
        self._armed = threading.Lock()

    def arm(self) -> None:
        """Starts the timeout once. Can be called on any thread."""
        if self._armed.acquire(blocking=False) and self._timeout < threading.TIMEOUT_MAX:
            threading.Thread(target=self._enforce, name="rpcnet-exit", daemon=True).start()

    @contextmanager
    def armed_by_signals(self) -> Iterator[None]:
        """Reads signals on their way to the loop. A handler would not run while native code blocks the main thread."""
        reader, writer = socket.socketpair()
        with reader, writer:
            writer.setblocking(False)
            loop_fd = signal.set_wakeup_fd(writer.fileno())
            relay = threading.Thread(target=self._relay, args=(reader, loop_fd), name="rpcnet-signals", daemon=True)
            relay.start()
            try:
                yield
            finally:
                # The program, or another worker, may have replaced the descriptor.
                if (latest := signal.set_wakeup_fd(loop_fd)) != writer.fileno():
                    signal.set_wakeup_fd(latest)
                writer.shutdown(socket.SHUT_WR)
                relay.join()

    def _relay(self, reader: socket.socket, loop_fd: int) -> None:
        reader.setblocking(True)
        while numbers := reader.recv(_SIGNALS_PER_READ):
            if any(number in numbers for number in STOP_SIGNALS):
                self.arm()
            if sys.platform == "win32":
                # A socket is no file there. Python runs the handler as soon as the loop wakes up.
                call_soon(self._loop, lambda: None)
            else:
                with suppress(OSError):
                    os.write(loop_fd, numbers)

    def _enforce(self) -> None:
        time.sleep(max(self._timeout, 0))
        while not self._loop.is_closed():
            if self._is_held_up():
                log.error("%s exits by force: work still runs after its `shutdown_timeout`", self._name)
                os._exit(1)
            time.sleep(_GRACE)

    def _is_held_up(self) -> bool:
        if not self.has_shut_down:
            answered = threading.Event()
            return call_soon(self._loop, answered.set) and not answered.wait(_GRACE) and not self.has_shut_down
        if not self._waits_for_work():
            return False
        # `asyncio.run` may be about to return, since it does not wait for the threads of plain handlers.
        time.sleep(_GRACE)
        return self._waits_for_work()

    def _waits_for_work(self) -> bool:
        if not self._task or not self._task.done() or not self._loop.is_running():
            return False
        # `asyncio.run` cancels all tasks when its main one has returned. Until then, the program may be cleaning up.
        if not all(task.cancelling() for task in self._program_tasks if not task.done()):
            return False
        # Without slots, the threads of `asyncio.to_thread` are unknown. asyncio has no public way to read this.
        joins_threads = getattr(self._loop, "_executor_shutdown_called", False)
        return self._work.is_running() or (self._work.had_work_without_slot and joins_threads)
