"""Reads the responses of a call, and resumes them."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import Generic, NoReturn, Self, TypeVar

from . import _frames as wire
from ._attempts import Consumer, StreamAttempt, ignore_error
from ._call import Call
from ._calling import perform
from ._connection_source import ConnectionSource
from ._errors import ErrorKind, Executed, ReadTimeout, RpcError, closed, expired, other_loop
from ._interceptors import Chain, Interceptor, OutgoingCall
from ._lifecycle import REPEAT_MAX, REPEAT_MIN, Backoff
from ._messages import packed_entries, unpack
from ._owner import Owner
from ._retry import resumes_after
from ._signal import jitter, wait
from ._source import Requests
from ._threads import call_soon
from ._yielding import TimeSlice, yield_if_unsent

T_co = TypeVar("T_co", covariant=True)
# Some event loops round their timers to milliseconds.
_TIMER_PRECISION = 0.01
_NO_ITEM = "no item has arrived within the timeout: read again, or close the stream"
_CANCELLED = "the stream was cancelled before its end (to stop waiting but keep a stream, use its `next(timeout)`)"


class ResponseStream(AsyncIterator[T_co]):
    """The responses of a call, which starts at `async with` or at the first item.

    The iteration ends without an error only if the stream is complete. Leaving `async with`, `aclose`, cancelling the
    reading task and dropping the stream all cancel the call. `resumptions` counts the further calls that have started.
    Tasks that read the same stream take turns.

    A stream stays with the event loop and the process that started it. Another loop can close the stream, but waiting
    for an item there fails as `CONFIGURATION`. A resumable stream resumes only while a task reads it.

    An unread stream buffers 1 to 4 MiB plus one message, and does not block the connection. While you read items that
    have already arrived, the stream lets the event loop run every 10 ms. So you can do short blocking work for each
    item, and timers, pings and other tasks continue.
    """

    def __init__(
        self,
        find_reconnector: Callable[[], ConnectionSource],
        call: Call,
        requests: Requests,
        interceptors: Sequence[Interceptor] = (),
    ) -> None:
        self._responses: _Responses[T_co] = _Responses(find_reconnector, call, requests, interceptors)

    @property
    def resumptions(self) -> int:
        return self._responses.resumptions

    @resumptions.setter
    def resumptions(self, count: int) -> None:
        self._responses.resumptions = count

    async def __aenter__(self) -> Self:
        await self._responses.enter(asyncio.current_task())
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def __anext__(self) -> T_co:
        return await self._responses.next(asyncio.current_task())

    async def next(self, timeout: float | None = None) -> T_co:
        """Returns the next item like `anext`. Raises `ReadTimeout` if there is none within `timeout` seconds.

        The call continues after that, and the next read gets the item. In contrast, `asyncio.wait_for` and
        `asyncio.timeout` cancel the reading task, and with it the call.

        The timeout also applies while the stream starts or resumes. A timeout of 0 polls.
        """
        return await self._responses.next(asyncio.current_task(), timeout)

    async def aclose(self) -> None:
        """Cancels the call unless it has ended."""
        self._responses.cancel()

    def __del__(self) -> None:
        self._responses.cancel_soon()


class _Responses(Generic[T_co]):
    """The state of a `ResponseStream`. Tasks refer only to this, so they do not keep the stream from being dropped."""

    def __init__(
        self,
        find_reconnector: Callable[[], ConnectionSource],
        call: Call,
        requests: Requests,
        interceptors: Sequence[Interceptor],
    ) -> None:
        self.resumptions = 0
        self._attempt: StreamAttempt | None = None
        self._find_reconnector = find_reconnector  # It also keeps the client from being dropped.
        self._call = call
        self._interceptors = interceptors
        self._outgoing: OutgoingCall | None = None  # The current call, if there are interceptors.
        self._new_attempt = partial(StreamAttempt, requests=requests)
        self._resuming: asyncio.Task[None] | None = None
        # A read with a timeout is a task, which outlasts the timeout. The next reader takes its result.
        self._pending: asyncio.Task[T_co] | None = None
        self._turn = asyncio.Lock()
        # The items that were decoded together with an earlier one, and the limit of their number.
        self._ahead: deque[T_co] = deque()
        self.ahead_max = 0
        self._slice = TimeSlice()
        self._has_ended = False
        self._failure: Exception | None = None  # Why the stream is incomplete. Each further read raises it.
        self._backoff = Backoff(REPEAT_MIN, REPEAT_MAX)
        # The current call: when it has started, the number of its items, and the cursor of the last one.
        self._started_at = 0.0
        self._count = 0
        self._cursor: object = None

    def cancel(self) -> None:
        self._end(asyncio.CancelledError())
        if pending := self._pending:
            self._pending = None
            call_soon(pending.get_loop(), pending.cancel)

    def cancel_soon(self) -> None:
        """Cancels the call for the garbage collector, which can run on any thread, and after the loop was closed."""
        if self._has_ended:
            return
        if self._attempt:
            call_soon(self._attempt.connection.mux.loop, self.cancel)
        elif self._pending:
            call_soon(self._pending.get_loop(), self.cancel)

    async def enter(self, consumer: Consumer) -> None:
        if not self._attempt:
            async with self._turn:
                if not self._pending:
                    await self._start()
        if self._attempt:
            self._attempt.consumer = self._attempt.consumer or consumer

    async def next(self, consumer: Consumer, timeout: float | None = None) -> T_co:
        if timeout is not None:
            return await self._next_within(consumer, timeout)
        async with self._turn:
            if self._pending:
                return await self._take_pending(self._pending, consumer, None)
            return await self._read_item(consumer)

    def take_ahead(self, consumer: Consumer) -> T_co:
        """Returns the next item on any thread, or raises `IndexError` if that needs `next`."""
        attempt = self._attempt
        if not attempt or self._has_ended or self._pending or attempt.failure:
            raise IndexError
        attempt.consumer = consumer
        return self._ahead.popleft()

    async def _next_within(self, consumer: Consumer, timeout: float) -> T_co:
        if not timeout >= 0:
            raise ValueError("invalid `timeout`: use a number of seconds, 0 to poll, or `None`")
        ends_at = monotonic() + timeout
        try:
            async with asyncio.timeout(timeout):
                await self._turn.acquire()
        except TimeoutError:
            raise ReadTimeout(_NO_ITEM) from None
        try:
            if not self._pending:
                self._pending = asyncio.create_task(self._read_item(consumer))
                self._pending.add_done_callback(ignore_error)
            return await self._take_pending(self._pending, consumer, ends_at - monotonic())
        finally:
            self._turn.release()

    async def _take_pending(self, pending: asyncio.Task[T_co], consumer: Consumer, timeout: float | None) -> T_co:
        if self._attempt:
            self._attempt.consumer = consumer
        if not pending.done():
            if pending.get_loop() is not asyncio.get_running_loop():
                raise other_loop()
            try:
                await asyncio.wait([pending], timeout=timeout)
            except asyncio.CancelledError:
                self.cancel()
                raise
            if not pending.done():
                raise ReadTimeout(_NO_ITEM)
        self._pending = None
        if pending.cancelled():
            self.cancel()
            await self._raise_end()
        return pending.result()

    async def _read_item(self, consumer: Consumer) -> T_co:
        await self._start()
        while (attempt := self._attempt) and not self._has_ended:
            attempt.consumer = consumer
            try:
                # The reader of a pending item has yielded already, and may only be polling.
                if self._slice.is_over() and not self._pending:
                    await self._slice.renew()
                    if self._has_ended:
                        break
                if self._ahead and (not attempt.failure or self._resumes_after(attempt.failure)):
                    # Another thread may have taken the last one.
                    with suppress(IndexError):
                        return self._ahead.popleft()
                message = await self._read(attempt)
                if message is not None:
                    item = self._decode(message)
                    if self.ahead_max:
                        self._decode_ahead(attempt)
                    return item
            except BaseException as error:
                self._end(error)
                if isinstance(error, RpcError):
                    error.executed = Executed.YES
                raise
        await self._raise_end()

    def _decode_ahead(self, attempt: StreamAttempt) -> None:
        # An invalid item fails when it is its turn.
        with suppress(Exception):
            attempt.take_arrived(self.ahead_max, lambda message: self._ahead.append(self._decode(message)))

    def _resumes_after(self, error: BaseException) -> bool:
        return self._call.method.resume is not None and isinstance(error, RpcError) and resumes_after(error)

    async def _raise_end(self) -> NoReturn:
        if not self._failure:
            raise StopAsyncIteration
        # The reader may try again at once.
        await asyncio.sleep(0)
        raise self._failure.with_traceback(None)

    async def _start(self) -> None:
        if not self._attempt and not self._has_ended:
            try:
                self._reconnector = self._find_reconnector()
                self._call.owner = Owner(self._reconnector.logins)
                await self._open()
            except BaseException as error:
                self._end(error)
                if isinstance(error, Exception):
                    await yield_if_unsent(error)
                raise

    async def _open(self) -> None:
        send = partial(perform, self._reconnector, self._call, self._new_attempt)
        if self._interceptors:
            chain = Chain(self._interceptors, self._call, self._reconnector.target, send)
            attempt = await chain.run()
            self._outgoing = chain.outgoing
        else:
            attempt = await send()
        self._attempt = attempt
        self._started_at = monotonic()
        if self._has_ended or not attempt.has_started:
            self._end(None)
        elif attempt.connection.is_replaced:
            attempt.hand_over()

    async def _read(self, attempt: StreamAttempt) -> bytes | None:
        """Returns the next item, or nothing if the stream has ended or has another attempt."""
        try:
            kind, message = await attempt.read(wire.MESSAGE)
        except RpcError as error:
            if self._has_ended:
                return None
            if not self._resumes_after(error):
                raise
            if self._outgoing:
                self._outgoing._end(error)
        else:
            if kind == wire.MESSAGE:
                return message
            self._end(None)
            return None
        attempt.close()
        self._backoff.on_ended(monotonic() - self._started_at)
        self._advance_position()
        # This is a task, so that `aclose` can end it during an outage.
        self._resuming = asyncio.create_task(self._resume())
        self._resuming.add_done_callback(ignore_error)
        await asyncio.wait([self._resuming])
        if not self._has_ended:
            self._resuming.result()
        return None

    def _decode(self, message: bytes) -> T_co:
        method = self._call.method
        item: T_co = method.decode(method.response, message)
        self._count += 1
        self._cursor = method.cursor and getattr(item, method.cursor)
        self._backoff.reset()
        return item

    def _advance_position(self) -> None:
        """Makes the arguments ask for the items after those that were read."""
        call = self._call
        method = call.method
        if not self._count or method.resume is None:
            return
        values = packed_entries(bytes(call.message))
        position = self._cursor if method.cursor else unpack(values[method.resume].data) + self._count
        encode = method.fields.names[method.resume].codec
        call.message = method.encode(lambda value, _: values | {method.resume: encode(value, True)}, position)
        self._count = 0

    async def _resume(self) -> None:
        """Makes new calls until one starts, the deadline passes, or an error is permanent."""
        call = self._call
        while True:
            pause = self._backoff.next_pause() * jitter()
            await wait(self._reconnector.closed.wait(), min(pause, call.deadline - monotonic()))
            if self._reconnector.closed.is_set():
                raise closed(Executed.YES)
            if monotonic() >= call.deadline:
                raise expired(Executed.YES, "the stream could not be resumed") from self._reconnector.failure
            call.begin(self._reconnector.config.timeout)
            try:
                await self._open()
            except RpcError as error:
                is_late = monotonic() + _TIMER_PRECISION >= call.start_deadline
                if not resumes_after(error) and not (error.kind is ErrorKind.DEADLINE_EXCEEDED and is_late):
                    raise
            else:
                self.resumptions += 1
                return

    def _end(self, cause: BaseException | None) -> None:
        """Keeps the first cause. One that is no `Exception` is a cancellation."""
        if not (cause is None or isinstance(cause, Exception)):
            cause = RpcError(ErrorKind.CANCELLED, Executed.MAYBE, _CANCELLED)
        if not self._has_ended:
            self._has_ended = True
            self._failure = cause
            self._ahead.clear()
        mux = self._attempt.connection.mux if self._attempt else None
        if mux and mux.loop.is_running() and not mux.is_on_own_loop():
            call_soon(mux.loop, self._release)
        else:
            self._release()

    def _release(self) -> None:
        if self._resuming:
            self._resuming.cancel()
        if self._attempt:
            self._attempt.close()
        if self._outgoing:
            self._outgoing._end(self._failure)
