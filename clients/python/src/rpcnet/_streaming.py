"""Reads the responses of a call, and resumes them."""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import Self, TypeVar

from . import _frames as wire
from ._attempts import Consumer, Requests, StreamAttempt, ignore_error
from ._call import Call
from ._calling import perform
from ._errors import ErrorKind, Executed, RpcError, closed, expired
from ._interceptors import Chain, Interceptor, OutgoingCall
from ._lifecycle import REPEAT_MAX, REPEAT_MIN, Backoff
from ._messages import packed_entries, unpack
from ._owner import Owner
from ._reconnect import Reconnector
from ._retry import resumes_after
from ._signal import jitter, wait
from ._threads import call_soon
from ._yielding import TimeSlice, yield_if_unsent

T_co = TypeVar("T_co", covariant=True)
# Some event loops round their timers to milliseconds.
_TIMER_PRECISION = 0.01


class ResponseStream(AsyncIterator[T_co]):
    """The responses of a call, which starts at `async with` or at the first item.

    The iteration ends without an error only if the stream is complete. Leaving `async with`, `aclose`, cancelling the
    reading task and dropping the stream all cancel the call. `resumptions` counts the further calls that have started.
    Tasks that read the same stream take turns.
    """

    def __init__(
        self,
        find_reconnector: Callable[[], Reconnector],
        call: Call,
        requests: Requests,
        interceptors: Sequence[Interceptor] = (),
    ) -> None:
        self.resumptions = 0
        self._attempt: StreamAttempt | None = None
        self._find_reconnector = find_reconnector  # It also keeps the client from being dropped.
        self._call = call
        self._interceptors = interceptors
        self._outgoing: OutgoingCall | None = None  # The current call, if there are interceptors.
        self._new_attempt = partial(StreamAttempt, requests=requests)
        self._resuming: asyncio.Task[None] | None = None
        self._turn = asyncio.Lock()
        self._slice = TimeSlice()
        self._has_ended = False
        self._failure: Exception | None = None  # Why the stream is incomplete. Each further read raises it.
        self._backoff = Backoff(REPEAT_MIN, REPEAT_MAX)
        # The current call: when it has started, the number of its items, and the cursor of the last one.
        self._started_at = 0.0
        self._count = 0
        self._cursor: object = None

    async def __aenter__(self) -> Self:
        await self._enter(asyncio.current_task())
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def __anext__(self) -> T_co:
        return await self._next(asyncio.current_task())

    async def aclose(self) -> None:
        """Cancels the call unless it has ended."""
        self._end(asyncio.CancelledError())

    def __del__(self) -> None:
        # The garbage collector can run on any thread, and after the loop was closed.
        with suppress(RuntimeError):
            if self._attempt and not self._has_ended:
                self._attempt.connection.mux.loop.call_soon_threadsafe(self._end, asyncio.CancelledError())

    async def _enter(self, consumer: Consumer) -> None:
        if not self._attempt:
            async with self._turn:
                await self._start()
        if self._attempt:
            self._attempt.consumer = self._attempt.consumer or consumer

    async def _next(self, consumer: Consumer) -> T_co:
        async with self._turn:
            await self._start()
            while (attempt := self._attempt) and not self._has_ended:
                attempt.consumer = consumer
                try:
                    if self._slice.is_over():
                        await self._slice.renew()
                        if self._has_ended:
                            break
                    message = await self._read(attempt)
                    if message is not None:
                        return self._decode(message)
                except BaseException as error:
                    self._end(error)
                    if isinstance(error, RpcError):
                        error.executed = Executed.YES
                    raise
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
            if self._call.method.resume is None or not resumes_after(error):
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
            cause = RpcError(ErrorKind.CANCELLED, Executed.MAYBE, "the stream was cancelled before its end")
        if not self._has_ended:
            self._has_ended = True
            self._failure = cause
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
