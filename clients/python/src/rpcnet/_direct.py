"""Lets a blocked caller send its request and read the response itself.

Waking the loop's thread twice costs more CPU time than the rest of a small call.
"""

import select
from collections.abc import Callable

from . import _frames as wire
from ._attempts import LaneAttempt
from ._background import Background
from ._call import Call
from ._carriers import Socket
from ._connection import Connection
from ._errors import lost

# The caller notices neither a deadline nor a close while it waits, so the loop takes a slower call over.
_WAIT_MS = 10


def try_call(background: Background, connection: Connection, call: Call) -> LaneAttempt | None:
    """Sends a small unary call if the connection is idle, and waits briefly.

    Returns the attempt if it was sent. Unless that has its `message`, the loop must complete it.
    """
    if not background.can_run_here or not connection.socket or connection.attempts:
        return None
    if call.method.requests or len(call.message) > wire.PART_BYTES:
        return None
    return _Exchange(connection, connection.socket, call).run(background)


class _Exchange:
    """The caller is the socket's only reader, from its request until any data arrives."""

    def __init__(self, connection: Connection, socket: Socket, call: Call) -> None:
        self._connection = connection
        self._socket = socket
        self._call = call
        self._attempt: LaneAttempt | None = None
        self._readiness = select.poll()

    def run(self, background: Background) -> LaneAttempt | None:
        try:
            background.run_here(self._guard, self._send)
            if self._attempt:
                self._readiness.poll(_WAIT_MS)
                background.run_here(self._guard, self._receive)
        except BaseException:
            background.loop.call_soon_threadsafe(self._cancel)
            raise
        return self._attempt

    def _guard(self, step: Callable[[], None]) -> None:
        """Closes the connection if a signal's exception interrupts a step, because its state is then unknown."""
        try:
            step()
        except BaseException:
            self._connection.mux.close(lost("connection lost: a call was interrupted while it used the socket"))
            self._socket.transport.close()
            raise

    def _send(self) -> None:
        connection = self._connection
        if connection.try_acquire_idle(self._call):
            self._attempt = LaneAttempt(connection, self._call)
            self._readiness.register(self._socket.plain, select.POLLIN)
            self._socket.transport.pause_reading()
            connection.mux.flush_after(self._attempt.send_acquired)

    def _receive(self) -> None:
        assert self._attempt
        self._socket.read_now()
        self._socket.transport.resume_reading()
        outcome = self._attempt.response()
        if outcome.done() and not outcome.exception() and outcome.result():
            self._attempt.message = outcome.result()
            self._attempt.close()

    def _cancel(self) -> None:
        if self._attempt:
            self._socket.transport.resume_reading()
            self._attempt.close()
