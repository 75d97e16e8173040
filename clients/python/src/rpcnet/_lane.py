"""The lane of a connection, which carries its small unary calls."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from math import inf

from . import _frames as wire
from ._call import Call
from ._errors import Executed, RpcError, Status, Violation, expired
from ._mux import Stream
from ._permits import Permits
from ._signal import Alarm


@dataclass(slots=True)
class Request:
    """A request whose response has not arrived. Its id stays in use even if the call was abandoned."""

    id: int
    call: Call
    outcome: asyncio.Future[bytes]
    end: int  # The position after the request on the lane.


class Lane:
    """Sends requests, and matches responses to them. Each request holds one of the `permits` until its response."""

    def __init__(self, stream: Stream, permits: Permits, message_bytes_max: int) -> None:
        self.stream = stream
        self._permits = permits
        self._message_bytes_max = message_bytes_max
        self._requests: dict[int, Request] = {}
        self._free_ids: list[int] = []
        # All calls share one timer.
        self._alarm = Alarm(lambda: stream.mux.after_reading(self._expire))
        stream.write(wire.LANE)

    def send(self, call: Call) -> Request:
        stream = self.stream
        id = self._free_ids.pop() if self._free_ids else len(self._requests)
        stream.write(wire.frame(wire.REQUEST, call.head(id, call.start_deadline) + bytes(call.message)))
        request = Request(id, call, stream.mux.loop.create_future(), stream.sent + len(stream.outbox))
        self._requests[id] = request
        self._alarm.ring_by(call.start_deadline)
        return request

    def cancel(self, request: Request) -> None:
        """Cancels a call, unless its response has arrived."""
        if self._requests.get(request.id) is request:
            self.stream.write(wire.frame(wire.CANCEL, wire.U32.pack(request.id)))

    def resolve(self, head: bytes, message: bytes | None = None, is_too_large: bool = False) -> None:
        """Completes a call. `message` is that of a response stream; on the lane, it follows the head."""
        id, status = wire.unpack(wire.RESPONSE_HEAD, head)
        fields, rest = wire.read_fields(head, wire.RESPONSE_HEAD.size)
        request = self._requests.pop(id, None)
        if not request:
            if message is None:
                raise Violation("response to an unknown call")
            return
        self._free_ids.append(id)
        self._permits.release()
        if is_too_large or len(rest) > self._message_bytes_max:
            status = Status.RESPONSE_TOO_LARGE
            message = b""
        if not request.outcome.done():
            try:
                request.outcome.set_result(request.call.check(status, fields, rest if message is None else message))
            except Exception as error:  # noqa: BLE001
                request.outcome.set_exception(error)

    def fail_all(self, error: RpcError) -> None:
        def error_of(request: Request) -> RpcError:
            was_sent = request.end <= self.stream.sent
            return error.with_executed(error.executed if was_sent else Executed.NO)

        self._fail(error_of)
        self._alarm.cancel()

    def _expire(self, now: float) -> None:
        self._fail(lambda request: expired(Executed.MAYBE) if request.call.start_deadline <= now else None)
        waiting = (request for request in self._requests.values() if not request.outcome.done())
        self._alarm.ring_by(min((request.call.start_deadline for request in waiting), default=inf))

    def _fail(self, error_of: Callable[[Request], RpcError | None]) -> None:
        for request in self._requests.values():
            if not request.outcome.done() and (error := error_of(request)):
                request.outcome.set_exception(error)
                # Otherwise asyncio logs the error if a signal has interrupted `send`, whose caller has no future.
                request.outcome.exception()
