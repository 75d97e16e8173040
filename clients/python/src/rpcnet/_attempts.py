"""One attempt of a call on one connection: on the lane, or on a stream of its own."""

import asyncio
import threading
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from functools import partial
from math import inf
from time import monotonic
from typing import Any

from . import _frames as wire
from ._call import Call, Method, Options
from ._connection import Connection, before_deadline
from ._credit import FIRST_LIMIT, UNANNOUNCED_BYTES_MAX
from ._errors import ErrorKind, Executed, RpcError, Status, Violation, expired, from_status
from ._lane import Request
from ._permits import Permits
from ._sharing import Message
from ._source import Requests, Source
from ._watch import Health
from .codec import Codec

Consumer = asyncio.Task[Any] | threading.Thread | None
# Requests that are ready within this time share a write.
_COALESCING_TIME = 0.001
_WAITED_FOR_MEMORY = "the call was waiting for memory at the server: see `with_memory_budget`"


class Attempt(ABC):
    """Keeps its connection open until `close`."""

    def __init__(self, connection: Connection, call: Call) -> None:
        self.connection = connection
        self.call = call
        self.can_repeat = True
        self.message = b""  # The result of `response`, once the call has succeeded.
        connection.attempts.add(self)

    @abstractmethod
    async def send(self) -> None:
        """Waits for the connection's limits, and sends the request."""

    @abstractmethod
    def response(self) -> Awaitable[bytes]:
        """Waits for the message of the response, or for the start of a stream of responses. Is awaited once."""

    @abstractmethod
    def close(self) -> None:
        """Cancels the call unless it has ended."""

    @abstractmethod
    async def is_overtaken(self) -> bool:
        """Waits for the response. Returns true before it if the call should also start on a newer connection.

        May run between `send` and `response`, and may raise the error of the latter.
        """

    @abstractmethod
    def _wake(self) -> None:
        """Ends the wait of `is_overtaken`, if there is one."""

    def hand_over(self) -> None:
        if self.connection.watch.health is Health.OVERDUE:
            self._wake()

    def leave(self) -> None:
        return

    def has_deadline(self) -> bool:
        return True

    def can_complete(self, closer: object) -> bool:
        return True


def unary_attempt(connection: Connection, call: Call, requests: Requests = ()) -> Attempt:
    """Creates an attempt of a call that returns a single value."""
    if call.method.requests or len(call.message) > wire.PART_BYTES or _waits_for_memory(connection, call):
        return StreamAttempt(connection, call, requests)
    return LaneAttempt(connection, call)


def _waits_for_memory(connection: Connection, call: Call) -> bool:
    return call.waits_for_memory and connection.lets_wait_for_memory(call)


async def call_once(connection: Connection, method: Method[Any], arguments: object, options: Options) -> Any:
    """Makes a unary call that belongs to one connection, and returns its value."""
    attempt = unary_attempt(connection, Call(method, arguments, options, connection.config))
    try:
        await attempt.send()
        return method.decode(method.response, await attempt.response())
    finally:
        attempt.close()


class LaneAttempt(Attempt):
    """An attempt of a unary call with a small request."""

    _request: Request | None = None
    _wakeup: asyncio.Future[bytes] | None = None

    async def send(self) -> None:
        await self.connection.acquire(self.connection.unary_permits, self.call)
        self.send_acquired()

    def send_acquired(self) -> None:
        """Sends the request, for which a permit was acquired."""
        assert self.connection.lane
        self._request = self.connection.lane.send(self.call)

    def response(self) -> asyncio.Future[bytes]:
        assert self._request
        return self._request.outcome

    async def is_overtaken(self) -> bool:
        assert self._request
        # A separate future would cost every idempotent call an iteration of the event loop.
        self._wakeup = self._request.outcome
        await self._wakeup
        return not self._request.outcome.done()

    def _wake(self) -> None:
        if self._request and self._wakeup and not self._wakeup.done():
            # The response gets a new future, because this one ends without it.
            self._request.outcome = self.connection.mux.loop.create_future()
            self._wakeup.set_result(b"")

    def close(self) -> None:
        # A call that has its message needs no cancellation.
        if not self.message and self._request and self.connection.lane:
            self.connection.lane.cancel(self._request)
            if not self._request.outcome.cancel():
                ignore_error(self._request.outcome)
            self._request = None
        self.connection.forget(self)


class StreamAttempt(Attempt):
    """An attempt of a streaming call, or of a unary call that has a large request or waits for memory."""

    def __init__(self, connection: Connection, call: Call, requests: Requests) -> None:
        super().__init__(connection, call)
        self.has_started = False
        self.consumer: Consumer = None  # The latest reader of the responses.
        self._requests = requests
        self._failure: BaseException | None = None
        self._withholds_message = _waits_for_memory(connection, call)  # Until the server's continue frame.
        self._has_response_timeout = False  # Whether `_deadline` moves while the handler of an upload reads.
        self._deadline = call.start_deadline
        self._timer: asyncio.TimerHandle | None = None
        self._cleanup = ExitStack()
        self._response: asyncio.Task[bytes] | None = None  # Only `is_overtaken` needs a task.
        self._wakeup = asyncio.Event()

    async def send(self) -> None:
        connection = self.connection
        call = self.call
        is_unary = call.is_unary()
        if not is_unary:
            await self._acquire(connection.streaming_permits)
        await self._acquire(connection.stream_permits)
        if is_unary:
            await self._acquire(connection.unary_permits)
        stream = await before_deadline(call, connection.mux.open(), "the server permits no more streams")
        self._reader = wire.Reader(stream, connection.config.max_message_size)
        self._cleanup.callback(stream.drop)
        self._cleanup.callback(lambda: None if stream.is_ending else stream.reset())

        if is_unary:
            self._start_unary()
        else:
            self._start_streaming()
        if call.method.requests:
            # Requests that were taken from their source cannot be sent again.
            self.can_repeat = False
            sending = asyncio.create_task(self._send_requests(call.method.requests))
            sending.add_done_callback(ignore_error)
            self._cleanup.callback(sending.cancel)
        elif not is_unary:
            stream.write(wire.frame(wire.END))
        self._expire_at(call.start_deadline if is_unary or call.method.streams_responses else call.deadline)

    def _start_unary(self) -> None:
        call = self.call
        stream = self._reader.stream
        size_field = None
        if self.connection.limits_requests:
            size_field = wire.WAITING_FIELD if self._withholds_message else wire.SIZE_FIELD
        stream.write(wire.CALL + wire.frame(wire.REQUEST, call.head(0, call.start_deadline, size_field)))
        if not self._withholds_message:
            wire.write_message(stream, call.message)

    def _start_streaming(self) -> None:
        call = self.call
        stream = self._reader.stream
        first_limit = FIRST_LIMIT if self.connection.limits_requests else None
        self._cleanup.enter_context(self.connection.credits.obeyed_by(stream, first_limit, self._on_grant))
        stream.write(wire.STREAMING + wire.frame(wire.REQUEST, call.head(0, call.deadline)))
        self._write_message(call.message)

    def _write_message(self, message: Message) -> None:
        """Writes the arguments or a request of a streaming call."""
        connection = self.connection
        stream = self._reader.stream
        if len(message) > UNANNOUNCED_BYTES_MAX and connection.limits_requests:
            stream.write(wire.frame(wire.SIZE, wire.U32.pack(len(message))))
        wire.write_message(stream, message)
        if stream.sent + stream.unsent() > stream.granted:
            connection.credits.borrow_allowance(stream)

    def _on_grant(self) -> None:
        if self._has_response_timeout:
            self._start_response_timeout()

    def _start_response_timeout(self) -> None:
        self._has_response_timeout = True
        self._expire_at(monotonic() + self.connection.config.timeout)

    async def _acquire(self, permits: Permits) -> None:
        await self.connection.acquire(permits, self.call)
        self._cleanup.callback(permits.release)

    def response(self) -> Awaitable[bytes]:
        return self._response or self._read_start()

    async def is_overtaken(self) -> bool:
        self._wakeup.clear()
        self._response = asyncio.create_task(self._read_start())
        self._response.add_done_callback(ignore_error)
        self._response.add_done_callback(lambda _: self._wake())
        await self._wakeup.wait()
        return not self._response.done()

    def _wake(self) -> None:
        self._wakeup.set()

    async def _read_start(self) -> bytes:
        if self._withholds_message:
            kind, message = await self._read_permission()
            if kind == wire.RESPONSE:
                return message
            self._withholds_message = False
            wire.write_message(self._reader.stream, self.call.message)
        kind, message = await self.read(wire.STARTED if self.call.method.streams_responses else wire.RESPONSE)
        if kind == wire.RESPONSE:
            return message
        self.has_started = True
        if not self._failure:
            self._expire_at(self.call.deadline)
        return b""

    async def _read_permission(self) -> tuple[int, bytes]:
        """Waits until the server has memory for the message. Without it, the handler cannot have run."""
        try:
            return await self.read(wire.CONTINUE)
        except RpcError as error:
            if error.executed is Executed.MAYBE:
                raise error.with_executed(Executed.NO) from None
            raise

    async def read(self, expected: int) -> tuple[int, bytes]:
        """Returns the expected frame, or the message of a successful response."""
        reader = self._reader
        kinds = (expected, wire.RESPONSE, wire.PROBE)
        try:
            kind, payload = await reader.read(*kinds)
            # Only the application makes this read, so it has taken all items before a probe.
            while kind == wire.PROBE:
                self.connection.credits.answer_probe(reader.stream)
                kind, payload = await reader.read(*kinds)
            if kind == wire.STARTED:
                fields, rest = wire.read_fields(payload, 0)
                self.call.check(Status.OK, fields, rest)
                self.call.on_started(fields)
            elif kind == wire.RESPONSE:
                payload = await self._read_response(payload)
            elif kind == wire.TOO_LARGE:
                raise from_status(Status.RESPONSE_TOO_LARGE)
            return kind, payload
        except RpcError as error:
            if isinstance(error, Violation):
                self.connection.mux.close(error)
            if not self._failure:
                raise
        raise self._failure

    @property
    def failure(self) -> BaseException | None:
        """The reason why this end has cancelled the call."""
        return self._failure

    def take_arrived(self, count_max: int, take: Callable[[bytes], None]) -> None:
        """See `Reader.take_arrived`. The stream of responses must have started."""
        self._reader.take_arrived(count_max, take)

    async def _read_response(self, head: bytes) -> bytes:
        _, status = wire.unpack(wire.RESPONSE_HEAD, head)
        fields, _ = wire.read_fields(head, wire.RESPONSE_HEAD.size)
        last, message = await self._reader.read(wire.MESSAGE)
        stream = self._reader.stream
        # A reset would count as a cancellation in the server's limits.
        stream.write(b"", is_last=not stream.outbox)
        self.close()
        return self.call.check(Status.RESPONSE_TOO_LARGE if last == wire.TOO_LARGE else status, fields, message)

    async def _send_requests(self, codec: Codec) -> None:
        """An exception of their source cancels the call, and reaches the caller."""
        call = self.call
        stream = self._reader.stream
        source = Source(partial(self._encode_request, codec), self._write_message)
        try:
            async for size in source.write_all(self._requests):
                if monotonic() >= source.flush_at:
                    await stream.flush(size)
                    source.flush_at = monotonic() + _COALESCING_TIME
                    # The timer needs several iterations of the loop, and a further request could block each of them.
                    if monotonic() >= call.deadline:
                        return
                if not await stream.drain():
                    return
            stream.write(wire.frame(wire.END))
            if not call.method.streams_responses and call.deadline == inf and await stream.drain(0):
                # On a slow link, the last request arrives long after the socket has taken it.
                await self.connection.mux.delivered()
                self._start_response_timeout()
        except RpcError as error:
            self._fail(error.with_executed(Executed.MAYBE) if error.executed is Executed.NO else error)
        except asyncio.CancelledError:
            self._fail(RpcError(ErrorKind.CANCELLED, Executed.MAYBE, "the source of the requests was cancelled"))
        except (KeyboardInterrupt, SystemExit) as error:
            # The loop of the blocking clients continues after these.
            self._fail(error)
            raise
        except GeneratorExit:
            raise
        except BaseException as error:  # noqa: BLE001 - the caller raises it.
            self._fail(error)

    def _encode_request(self, codec: Codec, request: object) -> Message:
        message = self.call.method.encode_within(codec, request, self.connection.request_bytes_max)
        self.connection.check_size(message)
        return message

    def _expire_at(self, deadline: float) -> None:
        self._deadline = deadline
        if self._timer:
            self._timer.cancel()
        if deadline < inf:
            mux = self.connection.mux
            self._timer = mux.loop.call_later(deadline - monotonic(), mux.after_reading, self._expire)

    def _expire(self, now: float) -> None:
        if now >= self._deadline:
            self._fail(expired(Executed.NO, _WAITED_FOR_MEMORY) if self._withholds_message else expired(Executed.MAYBE))
        else:
            self._expire_at(self._deadline)

    def _fail(self, failure: BaseException) -> None:
        """Cancels the call. Makes `read` raise the first `failure`."""
        self._failure = self._failure or failure
        self.close()

    def close(self) -> None:
        self._expire_at(inf)
        self._cleanup.close()
        self.connection.forget(self)

    def hand_over(self) -> None:
        if not self.has_started:
            super().hand_over()
        self._move()

    def leave(self) -> None:
        # A handler that waited for the successor would hold up the drain of its own connection.
        if not (self.call.origin and self.call.origin.is_draining):
            self._move()

    def _move(self) -> None:
        if self.has_started and self.call.method.resume is not None and not self._reader.stream.has_ended:
            self._fail(from_status(Status.DRAINING))

    def has_deadline(self) -> bool:
        return self._deadline < inf

    def can_complete(self, closer: object) -> bool:
        if not self.call.method.streams_responses:
            return True
        if self.call.method.resume is not None:
            return False
        if isinstance(self.consumer, threading.Thread):
            return self.consumer is not closer and self.consumer.is_alive()
        return self.consumer is None or (self.consumer is not closer and not self.consumer.done())


def ignore_error(future: asyncio.Future[Any]) -> None:
    """Keeps asyncio from logging the error of a completed future that nobody awaits."""
    if not future.cancelled():
        future.exception()
