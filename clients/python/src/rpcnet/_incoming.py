"""A call from the server, from its request head to its response."""

import asyncio
import inspect
import logging
from collections.abc import AsyncIterable, Awaitable, Callable, Generator, Iterable
from contextlib import aclosing, nullcontext, suppress
from enum import Enum, auto
from functools import partial
from math import inf
from time import monotonic
from typing import TYPE_CHECKING, Any

from . import _frames as wire
from ._batching import Entry
from ._call import CURRENT, Context, Method, keep_slot
from ._disclosure import failure_for_caller, log_exception, log_failure, text_without_values
from ._errors import EXITS, ApplicationError, Failed, RpcError, Status
from ._frames import Reader, frame
from ._handler_chain import HandlerChain, IncomingCall
from ._handover import StreamCall
from ._host import Handler
from ._identity import is_allowed
from ._intake import Intake
from ._mux import QUEUED_BYTES, Stream
from ._places import Place
from ._progress import Progress
from ._requests import RequestStream
from ._sharing import describe_size
from ._slots import Pool, Slot
from ._stacks import stack_of_call
from ._stuck import Work
from ._threads import WorkThread
from .codec import Codec

if TYPE_CHECKING:
    from ._serving import Session

log = logging.getLogger("rpcnet")
_BEFORE_START = {
    Status.CANCELLED: Status.CANCELLED_BEFORE_START,
    Status.DEADLINE_EXCEEDED: Status.EXPIRED,
    Status.STOPPED: Status.DRAINING,
}
# A handler is stopped this much before the deadline, so that the response arrives in time.
_MARGIN_SHARE = 1 / 32
_MARGIN_MAX = 0.1
_HOW_TO_ALLOW = (
    "the caller is the director or server that this program has dialed, so add a name from its certificate to `allow` "
    "in the trait, run `rpcnet sync`, and connect with `ca_file`"
)
# A plain generator that has yielded nothing for this time is taken to be waiting, which starts its stream.
_START_DELAY = 1.0


class _Stage(Enum):
    WAITING = auto()  # For the request or a slot.
    RUNNING = auto()
    STREAMING = auto()  # The caller knows that the responses have started.
    ENDED = auto()


class Incoming:
    """Serves one call. `reader` reads its stream, unless it is on a lane."""

    _is_watched = False

    def __init__(
        self, session: "Session", request: bytes, reader: Reader | None = None, is_streaming: bool = False
    ) -> None:
        self._id, time_left_ms, method_id = wire.unpack(wire.REQUEST_HEAD, request)
        fields, self._message = wire.read_fields(request, wire.REQUEST_HEAD.size)
        time_left = time_left_ms / 1000
        deadline = monotonic() + time_left - min(time_left * _MARGIN_SHARE, _MARGIN_MAX) if time_left else None
        self.expires_at = deadline or inf
        self._session = session
        self._reader = reader
        self._context = Context({}, {}, deadline)
        self._context._origin = session.identity
        if fields:
            self._context._receive(fields)
            self._context._depth = wire.read_depth(fields)
        self._is_streaming = is_streaming
        # The first limit of the responses, if they need credit.
        self.first_limit: int | None = None
        if is_streaming and wire.CREDIT_FIELD in fields:
            self.first_limit = wire.unpack(wire.U32, fields[wire.CREDIT_FIELD])[0]
        self._progress: Progress | None = None
        self._claimed_user = fields.get(wire.USER_FIELD)
        self._is_forwarded = wire.FORWARDED_FIELD in fields
        self._handler = session.host.handlers.get(method_id)
        self._intercepted: IncomingCall | None = None
        self._stage = _Stage.WAITING
        self._slot: Slot | None = None
        self._stream_call: StreamCall | None = None  # Replaces `_slot` for a resumable stream.
        self._entry: Entry | None = None  # Its place in a batch, if it has started without a task.
        self._response = b""  # The result of `_entry`, once it is encoded.
        self._task: asyncio.Task[Any] | None = None
        self._status: Status | None = None  # Why the call was refused or cancelled.
        self._intake = Intake(session.host.budget, reader, self._context._depth, is_streaming) if reader else None
        session.host.budget.used += len(self._message)
        session.count_unanswered(1, is_streaming)
        if session.is_refusing:
            self._status = Status.DRAINING
        elif session.exceeds_calls_max(is_streaming):
            self._status = Status.OVERLOADED
        elif fields and max(fields) >= wire.CRITICAL:
            self._status = Status.UNSUPPORTED

    def cancel(self, status: Status) -> None:
        """Stops the call. The running handler of a `no_cancel` method only loses its requests."""
        if self._status or self._stage is _Stage.ENDED:
            return
        self._status = status
        if self._stage is not _Stage.WAITING:
            self._watch()
        if self._entry:
            self._entry.queue.cancel(self._entry, self._slot.keep() if self._slot else lambda: None)
        if not self._context._runs_to_end:
            if self._task:
                self._task.cancel()
            return
        if self._slot:
            self._slot.detach()
        if self._reader:
            self._reader.stream.drop()

    def _watch(self) -> None:
        """Lets the host report the call's work if it does not end."""
        if self._handler and not self._is_watched:
            self._is_watched = True
            slot = self._stream_call._slot if self._stream_call else self._slot
            work = Work(self._handler.method.name, self._context, slot, self._is_working, self._batch, self._stack)
            self._session.host.abandoned.add(work)

    def _is_working(self) -> bool:
        if use := self._stream_call or self._slot:
            return use.is_used()
        return self._stage is not _Stage.ENDED or bool(self._batch())

    def _batch(self) -> list[Entry]:
        entry = self._entry or self._context._batch_entry
        return entry.running_batch() if entry else []

    def _stack(self) -> str:
        return stack_of_call(self._context, self._task)

    def try_join_batch(self) -> asyncio.Future[object] | None:
        """Starts a call on a lane without a task, if its handler is batched, and nothing delays or refuses it.

        Once the result is done, `try_respond` or else `serve_lane` completes the call.
        """
        handler = self._handler
        if not handler or not handler.submit or handler.method.no_cancel or self._session.host.interceptors:
            return None
        if handler.pool and not handler.pool.has_free_slot():
            return None
        try:
            self._check()
            self._entry = handler.submit(*self._decode(handler.method, self._message))
        except Exception:  # noqa: BLE001 - `serve_lane` meets the same failure, and reports it.
            return None
        self._entry.context = self._context
        self._stage = _Stage.RUNNING
        if handler.pool:
            self._slot = handler.pool.request(self._session, self.expires_at, handler.estimate, handler.method.name)
        return self._entry.outcome

    def try_respond(self, lane: Stream, outcome: asyncio.Future[object]) -> bool:
        """Sends the result from a batch, if it is a value that the lane can take at once."""
        assert self._handler
        if outcome.cancelled() or outcome.exception() or len(lane.outbox) > QUEUED_BYTES:
            return False
        method = self._handler.method
        try:
            self._response = self._encode(method, method.response, outcome.result())
        except Exception:  # noqa: BLE001 - `serve_lane` meets the same failure, and reports it.
            return False
        if len(self._response) > wire.PART_BYTES:
            return False
        self._end()
        self._session.report_load(lane)
        lane.write(frame(wire.RESPONSE, wire.RESPONSE_HEAD.pack(self._id, Status.OK) + wire.NO_FIELDS + self._response))
        return True

    async def serve_lane(self, lane: Stream, free_id: Callable[[], object]) -> None:
        """Responds on the lane, or on a new stream if the response is large."""
        head, message = await self._respond()
        stream = lane
        if len(message) <= wire.PART_BYTES:
            last = frame(wire.RESPONSE, head + message)
        else:
            with suppress(RpcError):
                stream = await self._session.mux.open(is_unidirectional=True)
            heads = frame(wire.LANE_ID, lane.id.to_bytes(8, "little")) + frame(wire.RESPONSE, head)
            # The id is freed before the last byte, after which the server may use it again.
            stream.write(wire.RESPONSE_STREAM + heads)
            wire.write_message(stream, message, withholds_last_byte=True)
            last = message[-1:]
        if not await stream.drain():
            stream = lane
            last = frame(wire.RESPONSE, wire.RESPONSE_HEAD.pack(self._id, Status.DISCARDED) + wire.NO_FIELDS)
        free_id()
        self._session.report_load(lane)
        stream.write(last, is_last=stream is not lane)
        await stream.drain(0)

    async def serve_stream(self, stream: Stream) -> None:
        """Responds on the call's own stream."""

        def watch() -> None:
            if stream.was_reset or stream.is_reset or (stream.has_ended and not self._is_streaming):
                self.cancel(Status.CANCELLED)

        stream.on_end = watch
        watch()
        head, message = await self._respond()
        stream.write(frame(wire.RESPONSE, head))
        wire.write_message(stream, message)
        stream.write(b"", is_last=True)
        stream.drop()
        await stream.drain(0)

    async def _respond(self) -> tuple[bytes, bytes]:
        """Runs the handler. Returns the head and the message of the response, whatever happens."""
        self._task = asyncio.current_task()
        CURRENT.set(self._context)
        fields = wire.NO_FIELDS
        returned: ApplicationError[object] | None = None
        failure: Failed | None = None
        try:
            handler = self._check()
            error_class = None
            try:
                message = await self._intercept(handler)
                status = Status.OK
            except ApplicationError as error:
                if error._received_from not in (None, handler.method.name):
                    raise
                status = Status.APPLICATION
                error_class = error.error_class
                returned = ApplicationError(error.error, error_class)
                message = self._encode(handler.method, handler.method.error, error.error)
            fields = wire.write_fields(self._context.response_metadata, error_class=error_class)
        except Failed as error:
            # A copy has no traceback, which would form a cycle with this frame.
            failure = Failed(error.status, error.description, error.internal)
            failure.without_values = error.without_values
            log_failure(self._method_name(), failure)
        except EXITS:
            raise
        except BaseException as error:  # noqa: BLE001 - the exception is logged.
            failure = Failed(self._status or Status.INTERNAL)
            if not self._status or (self._context._runs_to_end and not isinstance(error, asyncio.CancelledError)):
                log_exception(log, f"the handler of {self._method_name()} failed{_in_trace(self._context)}", error)
                failure.internal = f"{type(error).__name__}: {text_without_values(error)}"
        if self._stream_call and self._stream_call.is_superseded:
            failure = Failed(Status.STOPPED, wire.SUPERSEDED.decode())
        elif failure and self._stage is _Stage.WAITING:
            failure = self._before_start(failure)
        self._end()
        if self._intercepted:
            self._intercepted._end(failure.to_error() if failure else returned)
        if failure:
            status = failure.status
            message = failure_for_caller(failure, self._session.config)
        return wire.RESPONSE_HEAD.pack(self._id, status) + fields, message

    def _before_start(self, failure: Failed) -> Failed:
        """Returns the failure of a call whose handler has not run."""
        failure.status = _BEFORE_START.get(failure.status, failure.status)
        has_queued = self._stream_call or (self._slot and self._slot.turn)
        if failure.status is Status.EXPIRED and has_queued and self._handler and self._handler.pool:
            failure = Failed(Status.EXPIRED, "waiting for a slot", self._handler.pool.describe_occupants())
            log_failure(self._method_name(), failure)
        return failure

    def _method_name(self) -> str:
        return self._handler.method.name if self._handler else "an unknown method"

    def _intercept(self, handler: Handler) -> Awaitable[bytes]:
        interceptors = self._session.host.interceptors
        if not interceptors:
            return self._run(handler)
        self._intercepted = IncomingCall(handler.method.name, self._context)
        return HandlerChain(interceptors, self._intercepted, lambda: self._run(handler)).run()

    def _record_duration(self, slot: Slot) -> None:
        if self._stage is _Stage.WAITING or (self._status and not self._context._runs_to_end):
            # Callers also end streams that have served them well.
            slot.record_stopped(is_loss=not self._is_streaming)
        else:
            slot.record_returned()

    def _end(self) -> None:
        if self._slot:
            self._record_duration(self._slot)
        self._stage = _Stage.ENDED
        self._task = None
        self._context.has_ended = True
        self._session.count_unanswered(-1, self._is_streaming)
        self._session.host.budget.release(len(self._message))
        if self._intake:
            self._intake.close()
        if self._progress:
            self._progress.end()
        if self._slot:
            self._slot.end_call()
        if self._stream_call:
            self._stream_call.end(was_interrupted=self._session.mux.error is not None)
        if (self._slot or self._stream_call) and self._is_working():
            self._watch()

    def _check(self) -> Handler:
        """Returns the handler, if the call may run."""
        is_streaming = self._is_streaming
        if self._status is Status.OVERLOADED:
            raise Failed(self._status, f"the connection has {self._session.calls_max} calls: see `Config.max_calls`")
        if self._status:
            raise Failed(self._status)
        if not self._handler:
            raise Failed(Status.UNKNOWN_METHOD)
        method = self._handler.method
        if self._session.config.trusted_directors:
            self._context.user_id = self._authenticate(self._handler)
        if method.allow and not is_allowed(self._session.mux.peer_names, method.allow):
            refusal = f"`allow` of {method.name} has none of the caller's names: {_HOW_TO_ALLOW}"
            if not self._handler.has_logged_refusal:
                self._handler.has_logged_refusal = True
                log.warning("call refused: %s; its verified names are %r", refusal, self._session.mux.peer_names)
            raise Failed(Status.PERMISSION_DENIED, refusal)
        if is_streaming != (method.streams_responses or method.requests is not None):
            raise Failed(Status.MALFORMED, f"{method.name} is {'no' if is_streaming else 'a'} streaming method")
        return self._handler

    def _authenticate(self, handler: Handler) -> str | None:
        """Returns the user that a trusted director names, or its own name. Only a public method can have none."""
        user = None
        if self._claimed_user is not None:
            if not is_allowed(self._session.mux.peer_names, self._session.config.trusted_directors):
                raise Failed(Status.PERMISSION_DENIED, "`trusted_directors` has none of the caller's names")
            user = wire.read_user(self._claimed_user)
            if user is None:
                raise Failed(Status.PERMISSION_DENIED, "the id of the forwarded user is invalid")
        elif not self._is_forwarded:
            user = self._session.director_user
        if user is None and not handler.is_public:
            raise Failed(Status.UNAUTHENTICATED, f"{handler.method.name} requires a login")
        if self._context.metadata.get(wire.OWNER_ENTRY) not in (None, user and user.encode()):
            raise Failed(Status.UNAUTHENTICATED, "the stream belongs to another user")
        return user

    async def _run(self, handler: Handler) -> bytes:
        """Waits for the request and a slot, and returns the message of a successful response."""
        method = handler.method
        if self._entry:
            return self._response or self._encode(method, method.response, self._entry.outcome.result())
        if self._intake:
            arguments = await self._read_arguments(method, self._intake)
        else:
            arguments = self._decode(method, self._message)
        if handler.pool and method.resume is not None and not method.no_cancel:
            await self._acquire_stream_slot(handler.pool, method)
        elif pool := handler.pool or (handler.threads if handler.place is Place.THREAD else None):
            self._slot = pool.request(self._session, self.expires_at, handler.estimate, method.name)
            if self._slot.turn:
                await self._slot.turn
            self._context._keep_slot = self._slot.keep
        if self._context.time_left() == 0:
            raise Failed(Status.EXPIRED)
        self._stage = _Stage.RUNNING
        self._context._runs_to_end = method.no_cancel
        if self._intake and self._is_streaming:
            self._intake.start_stream()

        if handler.place is Place.LOOP:
            result = handler.function(*arguments)
        else:
            with _thread_with_slot() as thread:
                result = await thread.run(handler.function, *arguments)
                if method.streams_responses and _is_blocking_stream(result):
                    return await self._send_from_thread(method, result, thread)
        if inspect.isawaitable(result):
            self._move_to_loop(handler)
            result = await result
        if not method.streams_responses:
            return self._encode(method, method.response, result)
        if _is_blocking_stream(result):
            with _thread_with_slot() as thread:
                return await self._send_from_thread(method, result, thread)
        # The stream starts when the generator first yields or waits. Before, it can still fail or set metadata.
        start = self._session.mux.loop.call_soon(self._start)
        try:
            return await self._send(method, result)
        finally:
            # An interceptor may wait after the generator has failed.
            start.cancel()

    async def _acquire_stream_slot(self, pool: Pool, method: Method[Any]) -> None:
        """Waits for the slot of a resumable stream, and tells the caller its ticket."""
        metadata = self._context.metadata
        call = StreamCall(pool, method.id, metadata.get(wire.TICKET_ENTRY, b""), lambda: self.cancel(Status.STOPPED))
        self._stream_call = call
        has_passed_queue = wire.TICKET_ONLY_ENTRY in metadata
        if not await call.acquire(self._session, has_passed_queue, self.expires_at, method.name):
            raise Failed(Status.OVERLOADED, "the stream no longer has a slot")
        self._context._keep_slot = call.keep
        self._context.response_metadata[wire.TICKET_ENTRY] = call.ticket

    def _move_to_loop(self, handler: Handler) -> None:
        """Treats a function that has returned an awaitable as asynchronous code, which needs no thread."""
        handler.place = Place.LOOP
        if self._slot and not handler.pool:
            self._context._keep_slot = None
            self._slot.end_call()
            self._slot = None

    def _decode(self, method: Method[Any], message: bytes) -> list[object]:
        if len(message) > self._session.config.max_message_size:
            raise Failed(Status.REQUEST_TOO_LARGE)
        try:
            return list(method.decode(method.arguments, message))
        except RpcError as error:
            raise Failed.because_of(Status.MALFORMED, error) from None

    async def _read_arguments(self, method: Method[Any], intake: Intake) -> list[object]:
        try:
            kind, message = await intake.read_arguments()
        except RpcError as error:
            raise Failed.because_of(Status.MALFORMED, error) from None
        if kind == wire.TOO_LARGE:
            raise Failed(Status.REQUEST_TOO_LARGE)
        arguments = self._decode(method, message)
        if method.requests:
            # The caller may send its first request only after the start.
            on_blocking_read = self._start if method.streams_responses else lambda: None
            if not method.streams_responses:
                self._progress = Progress(partial(self._session.credits.report_progress, intake.stream))
            arguments.append(RequestStream(method, intake, on_blocking_read, self._progress))
        return arguments

    async def _send_from_thread(self, method: Method[Any], items: Iterable[object], thread: WorkThread) -> bytes:
        """Sends the items of a plain iterable. All steps of a generator run on one thread, also its `finally`."""
        timer = self._session.mux.loop.call_later(_START_DELAY, self._start)
        try:
            return await self._send(method, thread.iterate(items))
        finally:
            timer.cancel()
            if inspect.isgenerator(items) and inspect.getgeneratorstate(items) != inspect.GEN_CLOSED:
                thread.run(_close, method, items)

    async def _send(self, method: Method[Any], items: Any) -> bytes:
        """Sends the items of an asynchronous iterable. Returns the empty message that ends them."""
        assert self._reader
        stream = self._reader.stream
        async with aclosing(items) if hasattr(items, "aclose") else nullcontext():
            async for item in items:
                message = b""
                if not self._status:
                    self._start()
                    message = self._encode(method, method.response, item)
                    wire.write_message(stream, message)
                await stream.flush(len(message))
                if not self._status and not await stream.drain():
                    self._status = self._status or Status.CANCELLED
                if self._status and not method.no_cancel:
                    break
        if self._status:
            raise Failed(self._status)
        self._start()
        return b""

    def _start(self) -> None:
        """Tells the caller once that the responses have started."""
        if self._stage is _Stage.RUNNING and self._reader:
            self._stage = _Stage.STREAMING
            fields = wire.NO_FIELDS
            # Invalid metadata fails the call when its response is written.
            with suppress(ValueError, TypeError):
                fields = wire.write_fields(self._context.response_metadata)
            self._reader.stream.write(frame(wire.STARTED, fields))

    def _encode(self, method: Method[Any], codec: Codec, value: object) -> bytes:
        limit = self._session.response_bytes_max
        message = method.encode_within(codec, value, limit)
        if not isinstance(message, bytes) or len(message) > limit:
            text = "response too large: %s returned %s, the limit is %d: raise `max_message_size` on both sides"
            log.warning(text, method.name, describe_size(message), limit)
            raise Failed(Status.RESPONSE_TOO_LARGE)
        return message


def _thread_with_slot() -> WorkThread:
    thread = WorkThread()
    thread.on_free = keep_slot()
    return thread


def _is_blocking_stream(result: object) -> bool:
    # A future is iterable too.
    return isinstance(result, Iterable) and not isinstance(result, AsyncIterable | str | bytes | asyncio.Future)


def _close(method: Method[Any], generator: Generator[object, Any, object]) -> None:
    try:
        generator.close()
    except Exception as error:  # noqa: BLE001 - the exception is logged.
        text = f"the handler of {method.name} failed while it was closed{_in_trace(Context.current())}"
        log_exception(log, text, error)


def _in_trace(context: Context) -> str:
    return f" in the trace {context.trace_id}" if context.trace_id else ""
