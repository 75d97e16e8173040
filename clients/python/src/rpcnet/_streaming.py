"""Calls with a stream of their own: sends their requests, reads their responses, and resumes them."""

import asyncio
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterable
from contextlib import ExitStack, suppress
from math import inf
from time import monotonic
from typing import Any, Self, TypeVar

from . import _frames as wire
from ._call import Call
from ._connection import Connection, before_deadline, request_head
from ._errors import ErrorKind, Executed, RpcError, Status, Violation, expired, from_status, lost

T_co = TypeVar("T_co", covariant=True)
Requests = AsyncIterable[Any] | Iterable[Any]
Connect = Callable[[Call], Awaitable[Connection]]


async def start(connect: Connect, call: Call, requests: Requests) -> tuple["Attempt", bytes | None]:
    """Makes attempts until a stream of responses starts, or the call ends. Returns its last message in that case."""
    while True:
        attempt = Attempt(await connect(call), call)
        try:
            return attempt, await attempt.start(requests)
        except BaseException as error:
            attempt.close()
            if not isinstance(error, RpcError):
                raise
            # Requests that were taken from their source cannot be sent again.
            call.retry_or_raise(error, can_repeat=not attempt.takes_requests)
            attempt.connection.retire(error)


class Attempt:
    """One attempt of a streaming call, or of a unary call with a large request."""

    def __init__(self, connection: Connection, call: Call) -> None:
        self.connection, self._call, self._cleanup = connection, call, ExitStack()
        self.takes_requests = self._has_started = False
        self._failure: Exception | None = None
        self._timer = connection.mux.loop.call_later(0, lambda: None)

    async def start(self, requests: Requests) -> bytes | None:
        connection, call, method = self.connection, self._call, self._call.method
        is_unary = not (method.requests or method.streams_responses)
        for permits in (connection.stream_permits, connection.unary_permits)[: 1 + is_unary]:
            await connection.acquire(permits, call)
            self._cleanup.callback(permits.release)
        stream = await before_deadline(call, connection.mux.open(), "the server permits no more streams")
        self._reader, connection.streams[stream] = wire.Reader(stream, connection.config.max_message_size), self._move
        self._cleanup.callback(connection.forget, stream)
        self._cleanup.callback(stream.drop)
        self._cleanup.callback(lambda: None if stream.is_ending else stream.reset())
        head = wire.frame(wire.REQUEST, request_head(call, 0, call.start_deadline if is_unary else call.deadline))
        stream.write((wire.CALL if is_unary else wire.STREAMING) + head + wire.message_frames(call.message))
        if method.requests:
            self.takes_requests = True
            self._cleanup.callback(asyncio.create_task(self._send(requests, method.requests)).cancel)
        elif not is_unary:
            stream.write(wire.frame(wire.END))
        self._expire_at(call.start_deadline if is_unary or method.streams_responses else call.deadline)
        kind, message = await self.read(wire.STARTED if method.streams_responses else wire.RESPONSE)
        if kind == wire.RESPONSE:
            return message
        self._has_started = True
        self._expire_at(call.deadline)
        return None

    async def read(self, expected: int) -> tuple[int, bytes]:
        """Returns the expected frame, or the message of a successful response."""
        reader, status = self._reader, 0
        try:
            kind, payload = await reader.read(expected, wire.RESPONSE)
            if kind == wire.STARTED:
                self._call.check(Status.OK, *wire.read_fields(payload, 0))
            elif kind == wire.RESPONSE:
                status, fields = wire.unpack(wire.RESPONSE_HEAD, payload)[1], wire.read_fields(payload, 5)[0]
                last, payload = await reader.read(wire.MESSAGE)
                # A reset would count as a cancellation in the server's limits.
                reader.stream.write(b"", is_last=not reader.stream.outbox)
                self.close()
                self._call.check(Status.RESPONSE_TOO_LARGE if last == wire.TOO_LARGE else status, fields, payload)
            elif kind == wire.TOO_LARGE:
                raise from_status(Status.RESPONSE_TOO_LARGE)
            return kind, payload
        except RpcError as error:
            if isinstance(error, Violation):
                reader.stream.mux.close(error)
            if not self._failure:
                raise
        raise self._failure

    async def _send(self, requests: Requests, codec: Callable[[Any, bool], Any]) -> None:
        """Sends the requests. An exception of their source cancels the call, and reaches the caller."""
        call, stream = self._call, self._reader.stream
        try:
            async for request in requests if isinstance(requests, AsyncIterable) else _asynchronous(requests):
                self.connection.check_size(message := call.method.encode(codec, request))
                stream.write(wire.message_frames(message))
                if not await stream.drain():
                    return
            stream.write(wire.frame(wire.END))
            if not call.method.streams_responses and call.deadline == inf and await stream.drain(0):
                self._expire_at(monotonic() + self.connection.config.timeout)
        except Exception as error:  # noqa: BLE001
            is_unsent = isinstance(error, RpcError) and error.executed is Executed.NO
            self.close(error.with_executed(Executed.MAYBE) if isinstance(error, RpcError) and is_unsent else error)
        except asyncio.CancelledError:
            self.close(RpcError(ErrorKind.CANCELLED, Executed.MAYBE, "the source of the requests was cancelled"))

    def _expire_at(self, deadline: float) -> None:
        self._timer.cancel()
        if deadline < inf:
            self._timer = self.connection.mux.loop.call_later(
                deadline - monotonic(), self.close, expired(Executed.MAYBE)
            )

    def close(self, failure: Exception | None = None) -> None:
        """Cancels the call unless it has ended. Makes `read` raise the first `failure`."""
        self._failure = self._failure or failure
        self._timer.cancel()
        self._cleanup.close()

    def _move(self, reason: RpcError) -> None:
        method = self._call.method
        can_retry = self.connection.is_silent and method.idempotent and not self.takes_requests
        if method.resume is not None if self._has_started else can_retry:
            self.close(reason)


async def _asynchronous(requests: Iterable[Any]) -> AsyncIterator[Any]:
    for request in requests:
        yield request


class ResponseStream(AsyncIterator[T_co]):
    """The responses of a call, which starts at `async with` or at the first item.

    The iteration ends without an error only if the stream is complete. Leaving `async with`, `aclose`, cancelling the
    reading task and dropping the stream all cancel the call. `resumptions` counts the moves to other connections.
    Tasks that read the same stream take turns.
    """

    def __init__(self, connect: Connect, call: Call, requests: Requests) -> None:
        self._attempt: Attempt | None = None
        self._connect, self._call, self._requests, self.resumptions = connect, call, requests, 0
        # The number of items of the current attempt, and the cursor of the last one.
        self._count, self._cursor = 0, object()
        self._turn, self._has_ended = asyncio.Lock(), False
        self._failure: Exception | None = None  # Why the stream is incomplete. Each further read raises it.

    async def __aenter__(self) -> Self:
        if not self._attempt:
            async with self._turn:
                await self._open()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        self._end(asyncio.CancelledError())

    def __del__(self) -> None:
        # The garbage collector can run on any thread, and after the loop was closed.
        with suppress(RuntimeError):
            if self._attempt and not self._has_ended:
                self._attempt.connection.mux.loop.call_soon_threadsafe(self._attempt.close)

    async def __anext__(self) -> T_co:
        method = self._call.method
        async with self._turn:
            await self._open()
            while (attempt := self._attempt) and not self._has_ended:
                try:
                    try:
                        kind, message = await attempt.read(wire.MESSAGE)
                    except RpcError as error:
                        await self._resume(attempt, error)
                        continue
                    if kind == wire.MESSAGE:
                        item: T_co = method.decode(method.response, message)
                        self._count, self._call.unanswered = self._count + 1, 0
                        self._cursor = method.cursor and getattr(item, method.cursor)
                        return item
                    self._end(None)
                except BaseException as error:
                    self._end(error)
                    if isinstance(error, RpcError):
                        error.executed = Executed.YES
                    raise
        raise self._failure.with_traceback(None) if self._failure else StopAsyncIteration

    async def _open(self) -> None:
        if not self._attempt and not self._has_ended:
            try:
                self._attempt, last = await start(self._connect, self._call, self._requests)
            except BaseException as error:
                self._end(error)
                raise
            if last is not None or self._has_ended:
                self._end(None)

    async def _resume(self, attempt: Attempt, error: RpcError) -> None:
        """Continues the stream after `error`, or raises."""
        call, method = self._call, self._call.method
        if self._has_ended:
            return
        if method.resume is None or error.kind not in (ErrorKind.CONNECTION, ErrorKind.TRUNCATED, ErrorKind.DRAINING):
            raise error
        attempt.close()
        # Leaving a draining server is no failed attempt.
        call.retry_or_raise(error if error.kind is ErrorKind.DRAINING else lost(error.message))
        if self._count:
            values = method.decode(lambda data, _: data, call.message)
            position = self._cursor if method.cursor else values[method.resume] + self._count
            encode = method.fields.names[method.resume].codec
            call.message = method.encode(lambda value, _: values | {method.resume: encode(value, True)}, position)
        call.start_deadline = min(monotonic() + attempt.connection.config.timeout, call.deadline)
        self._attempt, self._count = None, 0
        await self._open()
        self.resumptions += 1

    def _end(self, cause: BaseException | None) -> None:
        """Keeps the first cause. One that is no `Exception` is a cancellation."""
        if not (cause is None or isinstance(cause, Exception)):
            cause = RpcError(ErrorKind.CANCELLED, Executed.MAYBE, "the stream was cancelled before its end")
        if not self._has_ended:
            self._has_ended, self._failure = True, cause
        if self._attempt:
            self._attempt.close()
