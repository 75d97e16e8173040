"""The serving half of a connection, on which the server calls this client's services."""

import asyncio
import inspect
import logging
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import aclosing, nullcontext, suppress
from functools import partial
from time import monotonic
from typing import Any

from . import _frames as wire
from ._call import CURRENT, Context, Method
from ._config import Config
from ._errors import ApplicationError, ErrorKind, Executed, RpcError, Status, Violation
from ._frames import Reader, frame
from ._mux import Mux, Stream
from ._qmux import UNIDIRECTIONAL
from ._signal import Signal
from .codec import Codec

log = logging.getLogger("rpcnet")
Handlers = dict[int, tuple[Method[Any], Callable[..., Any]]]
# How long requests are accepted after a go-away, because they may have been on their way.
_GRACE = 2.0
_LANES_MAX = 16
_BEFORE_START = {Status.CANCELLED: Status.CANCELLED_BEFORE_START, Status.DEADLINE_EXCEEDED: Status.EXPIRED}
_BEFORE_START |= {Status.STOPPED: Status.DRAINING}


class _Failed(Exception):
    """Ends a call with a status, and optionally a description."""


class Session:
    """Serves the server's streams. Calls `on_change` when a call ends, and when the server makes no more."""

    def __init__(self, handlers: Handlers, mux: Mux, config: Config, on_change: Callable[[], None]) -> None:
        self.handlers = handlers
        self.mux = mux
        self.config = config
        self.calls: dict[_Incoming, asyncio.Task[None]] = {}
        self.unanswered = 0
        self.response_bytes_max = 0
        self.is_refusing = False
        self.is_peer_done = False
        self._on_change = on_change
        self._changed = Signal()
        self._lanes = 0
        self._control: Stream | None = None
        self._has_gone_away = False
        mux.on_close.append(lambda _: self.stop())

    def go_away(self, timeout: float | None) -> None:
        """Tells the server once to make no more calls. Its calls in flight have `timeout` to finish."""
        if self._has_gone_away:
            return
        self._has_gone_away = True
        if not self._control:
            self.stop(cancels_calls=False)
            return
        time_left_ms = 0 if timeout is None else int(min(timeout * 1000 + 1, wire.U32_MAX))
        self._control.write(frame(wire.GO_AWAY, wire.U32.pack(time_left_ms)))
        self.mux.loop.call_later(_GRACE + 2 * self.mux.liveness.round_trip, self.stop, False)

    def stop(self, cancels_calls: bool = True) -> None:
        """Refuses further calls."""
        self.is_refusing = True
        self._changed.set()
        for call in self.calls if cancels_calls else ():
            call.cancel(Status.STOPPED)

    async def idle(self) -> None:
        """Waits until the last call has ended."""
        await self._changed.until(lambda: not self.calls and (self.is_refusing or self.is_peer_done))

    async def serve(self, kind: bytes, reader: Reader) -> None:
        is_permitted = self._control and not reader.stream.id & UNIDIRECTIONAL
        if kind == wire.CONTROL and reader.stream.id == 1:
            await self._serve_control(reader)
        elif kind == wire.LANE and is_permitted and self._lanes < _LANES_MAX:
            await self._serve_lane(reader)
        elif kind in (wire.CALL, wire.STREAMING) and is_permitted:
            call = _Incoming(self, (await reader.read(wire.REQUEST))[1])
            await self._spawn(call, call.serve_stream(reader, kind == wire.STREAMING))
        else:
            raise Violation("unexpected stream")

    async def _serve_control(self, reader: Reader) -> None:
        bytes_max = wire.read_hello((await reader.read(wire.HELLO))[1])[1]
        self._control = reader.stream
        self.response_bytes_max = min(bytes_max, self.config.max_message_size)
        reader.stream.write(wire.hello(self.config.max_calls, self.config.max_message_size, is_duplex=True))
        while (result := await reader.read(wire.PING, wire.FINISHED))[0] == wire.PING:
            reader.stream.write(frame(wire.PONG, result[1]))
            await reader.stream.drain()
        self.is_peer_done = True
        self._notify(None)

    async def _serve_lane(self, reader: Reader) -> None:
        calls: dict[int, _Incoming] = {}
        reader.is_lane = True
        self._lanes += 1
        try:
            while (result := await reader.read(wire.REQUEST, wire.CANCEL, wire.FINISHED))[0] != wire.FINISHED:
                id = wire.unpack(wire.U32, result[1])[0]
                if result[0] == wire.REQUEST:
                    if id in calls or id >= self.config.max_calls:
                        raise Violation("invalid call id")
                    call = calls[id] = _Incoming(self, result[1])
                    self._spawn(call, call.serve_lane(reader.stream, partial(calls.pop, id)))
                elif id in calls:
                    calls[id].cancel(Status.CANCELLED)
            await self._changed.until(lambda: not calls or self.mux.error)
        finally:
            self._lanes -= 1
            for call in calls.values():
                call.cancel(Status.CANCELLED)

    def _spawn(self, call: "_Incoming", serving: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = self.calls[call] = asyncio.create_task(serving)
        task.add_done_callback(lambda _: self._notify(self.calls.pop(call)))
        return task

    def _notify(self, _: object) -> None:
        self._changed.set()
        self._on_change()


class _Incoming:
    """A call from the server, from its request head to its response."""

    def __init__(self, session: Session, request: bytes) -> None:
        self._id, time_left_ms, method_id = wire.unpack(wire.REQUEST_HEAD, request)
        fields, self._message = wire.read_fields(request, wire.REQUEST_HEAD.size)
        # The handler is stopped early, so that the response arrives before the deadline.
        deadline = monotonic() + (time_left_ms - min(time_left_ms / 32, 100)) / 1000 if time_left_ms else None
        self._session = session
        self._context = Context(*wire.read_metadata(fields), deadline)
        self._entry = session.handlers.get(method_id)
        self._has_run = False
        self._is_started_due = False
        self._task: asyncio.Task[Any] | None = None
        self._status: Status | None = None
        session.unanswered += 1
        if session.is_refusing or session.unanswered > session.config.max_calls:
            self._status = Status.DRAINING if session.is_refusing else Status.OVERLOADED
        elif fields and max(fields) >= wire.CRITICAL:
            self._status = Status.UNSUPPORTED

    def cancel(self, status: Status) -> None:
        if not self._status and self._task:
            self._task.cancel()
        self._status = self._status or status

    async def serve_lane(self, lane: Stream, free_id: Callable[[], object]) -> None:
        head, message = await self._respond(None, is_streaming=False)
        stream = lane
        if len(message) <= wire.PART_BYTES:
            last = frame(wire.RESPONSE, head + message)
        else:
            with suppress(RpcError):
                stream = await self._session.mux.open(is_unidirectional=True)
            heads = frame(wire.LANE_ID, lane.id.to_bytes(8, "little")) + frame(wire.RESPONSE, head)
            # The id is freed before the last byte, after which the server may use it again.
            stream.write(wire.RESPONSE_STREAM + heads + wire.message_frames(message)[:-1])
            last = message[-1:]
        if not await stream.drain():
            stream = lane
            last = frame(wire.RESPONSE, wire.RESPONSE_HEAD.pack(self._id, Status.DISCARDED) + b"\x00")
        free_id()
        stream.write(last, is_last=stream is not lane)
        await stream.drain(0)

    async def serve_stream(self, reader: Reader, is_streaming: bool) -> None:
        def watch() -> None:
            if stream.was_reset or stream.is_reset or (stream.has_ended and not is_streaming):
                self.cancel(Status.CANCELLED)

        stream = reader.stream
        stream.on_end = watch
        watch()
        head, message = await self._respond(reader, is_streaming)
        stream.write(frame(wire.RESPONSE, head) + wire.message_frames(message), is_last=True)
        stream.drop()
        await stream.drain(0)

    async def _respond(self, reader: Reader | None, is_streaming: bool) -> tuple[bytes, bytes]:
        """Runs the handler. Returns the head and the message of the response, whatever happens."""
        left = self._context.time_left()
        error_class = None
        fields = b"\x00"
        timer = None if left is None else self._session.mux.loop.call_later(left, self.cancel, Status.DEADLINE_EXCEEDED)
        self._task = asyncio.current_task()
        CURRENT.set(self._context)
        try:
            if self._status or left == 0 or not self._entry:
                raise _Failed(self._status or (Status.EXPIRED if self._entry else Status.UNKNOWN_METHOD))
            try:
                message = await self._run(*self._entry, reader, is_streaming)
                status = Status.OK
            except ApplicationError as error:
                if error._received_from not in (None, self._entry[0].name):
                    raise
                status = Status.APPLICATION
                error_class = error.error_class
                message = self._encode(self._entry[0], self._entry[0].error, error.error)
            fields = wire.write_fields(self._context.response_metadata, error_class=error_class)
        except _Failed as failure:
            status = failure.args[0]
            message = "".join(failure.args[1:]).encode(errors="replace")[:1024]
        except (Exception, asyncio.CancelledError):
            status = self._status or Status.INTERNAL
            message = b""
            if not self._status:
                log.exception("the handler of %s failed", self._entry and self._entry[0].name)
        self._task = None
        self._context.has_ended = True
        self._is_started_due = False
        self._session.unanswered -= 1
        if timer:
            timer.cancel()
        status = status if self._has_run else _BEFORE_START.get(status, status)
        return wire.RESPONSE_HEAD.pack(self._id, status) + fields, message

    async def _run(self, method: Method[Any], handler: Any, reader: Reader | None, is_streaming: bool) -> bytes:
        if is_streaming != (method.streams_responses or method.requests is not None):
            raise _Failed(Status.MALFORMED, f"{method.name} is {'no' if is_streaming else 'a'} streaming method")
        try:
            kind, message = await reader.read(wire.MESSAGE) if reader else (wire.MESSAGE, self._message)
            if kind == wire.TOO_LARGE or len(message) > self._session.config.max_message_size:
                raise _Failed(Status.REQUEST_TOO_LARGE)
            arguments = method.decode(method.arguments, message)
        except RpcError as error:
            raise _Failed(Status.MALFORMED, error.message) from None
        self._has_run = True
        result = handler(
            *arguments, *[_Requests(method, method.requests, reader)] if reader and method.requests else ()
        )
        result = await result if inspect.isawaitable(result) else result
        if not (reader and method.streams_responses):
            return self._encode(method, method.response, result)
        # The stream starts when the generator first yields or waits. Before, it can still fail or set metadata.
        self._is_started_due = True
        stream = reader.stream
        self._session.mux.loop.call_soon(self._start, stream)
        async with aclosing(result) if hasattr(result, "aclose") else nullcontext():
            async for item in result:
                self._start(stream)
                stream.write(wire.message_frames(self._encode(method, method.response, item)))
                # The item leaves even if the generator never waits.
                await asyncio.sleep(0)
                if not await stream.drain() or self._status:
                    raise _Failed(self._status or Status.CANCELLED)
        self._start(stream)
        return b""

    def _start(self, stream: Stream) -> None:
        if self._is_started_due:
            self._is_started_due = False
            fields = b"\x00"
            # Invalid metadata fails the call when its response is written.
            with suppress(ValueError, TypeError):
                fields = wire.write_fields(self._context.response_metadata)
            stream.write(frame(wire.STARTED, fields))

    def _encode(self, method: Method[Any], codec: Codec, value: object) -> bytes:
        if len(message := method.encode(codec, value)) > self._session.response_bytes_max:
            raise _Failed(Status.RESPONSE_TOO_LARGE)
        return message


class _Requests(AsyncIterator[Any]):
    """The requests of a call. Unlike a generator, it does not look complete after a failed or cancelled read."""

    def __init__(self, method: Method[Any], codec: Codec, reader: Reader) -> None:
        self._method = method
        self._codec = codec
        self._reader = reader
        self._turn = asyncio.Lock()
        self._end: Exception | None = None

    async def __anext__(self) -> Any:
        async with self._turn:
            if self._end:
                raise self._end.with_traceback(None)
            try:
                kind, message = await self._reader.read(wire.MESSAGE, wire.END)
                if kind == wire.END:
                    raise StopAsyncIteration
                if kind == wire.TOO_LARGE:
                    raise RpcError(ErrorKind.MESSAGE_TOO_LARGE, Executed.YES, "a request exceeds `max_message_size`")
                return self._method.decode(self._codec, message)
            except Exception as end:
                self._end = end
                raise
