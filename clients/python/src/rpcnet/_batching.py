"""Gathers concurrent calls into batches."""

import asyncio
import contextvars
import functools
import inspect
import operator
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from itertools import islice
from math import inf
from time import monotonic
from types import MethodType
from typing import Any, Protocol, TypeVar, overload

from ._call import CURRENT, Context, keep_slot
from ._errors import EXITS
from ._places import Place, place_of
from ._signal import Signal, wait
from ._threads import on_thread
from ._yielding import TimeSlice

S = TypeVar("S")
T = TypeVar("T")
R = TypeVar("R")
_Results = Iterable[R | Exception] | Awaitable[Iterable[R | Exception]]
_ATTRIBUTE = "_rpcnet_batcher"


@dataclass(frozen=True)
class BatchTrace:
    """The span of a call, and a function that opens a batch's span from its name, its size and its calls' spans."""

    span: object
    open_batch: Callable[[str, int, list[Any]], AbstractContextManager[None]]


BATCH_TRACE = contextvars.ContextVar[BatchTrace | None]("rpcnet.batch_trace", default=None)


class _Decorator(Protocol):
    """The types of `batched`: for a function and a method with one argument, and for all others."""

    @overload
    def __call__(self, function: Callable[[list[T]], _Results[R]], /) -> Callable[[T], Coroutine[Any, Any, R]]: ...

    @overload
    def __call__(
        self, function: Callable[[list[S], list[T]], _Results[R]], /
    ) -> Callable[[S, T], Coroutine[Any, Any, R]]: ...

    @overload
    def __call__(
        self, function: Callable[[S, list[T]], _Results[R]], /
    ) -> Callable[[S, T], Coroutine[Any, Any, R]]: ...

    @overload
    def __call__(self, function: Callable[..., _Results[R]], /) -> Callable[..., Coroutine[Any, Any, R]]: ...


def batched(
    *, max_size: int, delay: float = 0.0, max_weight: int | None = None, weight: Callable[..., int] | None = None
) -> _Decorator:
    """Turns a function from a list of inputs to their results into a coroutine function for one input.

    A function with several parameters gets a list for each. One batch runs at a time, for each `self` of a method. It
    starts when the function is free, with up to `max_size` calls. If it is not full, its first call waits for `delay`
    seconds. A plain function runs on a thread. A batch belongs to no call, so it has no `Context`.

    `weight` returns the size of one call's arguments, such as their bytes or tokens, and must not block. The weights of
    a batch add up to at most `max_weight`. A heavier call runs alone.

    An exception among the results is raised for its call. Raising one, or returning the wrong number of results, fails
    the calls of that batch.

    The function can be plain or `async`. A call that is cancelled while it waits is left out of the batch. `weight`
    runs on the event loop, and an exception from it fails only that call. With `delay=0.005`, a call waits up to 5 ms
    for a full batch.
    """
    if not isinstance(max_size, int) or max_size < 1:
        raise ValueError("invalid `max_size`: use a whole number above 0")
    if not 0 <= delay < inf:
        raise ValueError("invalid `delay`: use a number of seconds, or 0")
    has_weights = max_weight is not None or weight is not None
    if has_weights and not (isinstance(max_weight, int) and max_weight > 0 and callable(weight)):
        raise ValueError("invalid `max_weight` or `weight`: use a whole number above 0, and a function such as `len`")

    def decorate(function: Callable[..., Any], /) -> Any:
        batcher = _Batcher(function, max_size, delay, max_weight or inf, weight)

        @functools.wraps(function)
        async def call(*arguments: object, **keywords: object) -> object:
            entry = batcher.submit(*arguments, **keywords)
            try:
                return await entry.outcome
            except asyncio.CancelledError:
                entry.queue.cancel(entry, keep_slot())
                if entry.context and entry.running_batch():
                    entry.context._batch_entry = entry
                raise

        batcher.decorated = call
        setattr(call, _ATTRIBUTE, batcher)
        return call

    return decorate


def batch_size_of(function: object) -> int:
    """Returns the `max_size` of a batched function, or 1."""
    batcher = getattr(function, _ATTRIBUTE, None)
    return batcher.max_size if isinstance(batcher, _Batcher) else 1


def submitter_of(function: object) -> Callable[..., "Entry"] | None:
    """Returns a function that adds a call to a batch without a coroutine, if `batched` is the outermost decorator."""
    batcher = getattr(function, _ATTRIBUTE, None)
    if not isinstance(batcher, _Batcher):
        return None
    if type(function) is MethodType and function.__func__ is batcher.decorated:
        return functools.partial(batcher.submit, function.__self__)
    return batcher.submit if function is batcher.decorated else None


@dataclass(slots=True, eq=False)
class Entry:
    """A call of a batched function."""

    queue: "_Queue"
    inputs: tuple[object, ...]
    outcome: asyncio.Future[object]
    starts_by: float
    weight: int
    trace: BatchTrace | None
    context: Context | None

    def running_batch(self) -> list["Entry"]:
        """Returns all calls of this call's batch while it runs, and otherwise an empty list."""
        running = self.queue._running
        return running if self in running else []


class _Batcher:
    """A batched function, with a queue for each loop and each `self`."""

    def __init__(
        self,
        function: Callable[..., Any],
        max_size: int,
        delay: float,
        max_weight: float,
        weigh: Callable[..., int] | None,
    ) -> None:
        self.function = function
        self.decorated: object = None
        self.place = place_of(function)
        self.max_size = max_size
        self.delay = delay
        self.max_weight = max_weight
        self._weigh = weigh
        self._signature = inspect.signature(function)
        self._names = list(self._signature.parameters)
        self._first_input = 1 if self._names[:1] in (["self"], ["cls"]) else 0
        # A queue exists only while it has calls, so it keeps no object or loop alive.
        self._queues: dict[object, _Queue] = {}
        kinds = {parameter.kind for parameter in self._signature.parameters.values()}
        if len(self._names) == self._first_input or max(kinds) > inspect.Parameter.POSITIONAL_OR_KEYWORD:
            raise TypeError("cannot batch this function: it needs a list as each parameter, and no `*` or `**`")

    def submit(self, /, *arguments: object, **keywords: object) -> Entry:
        if keywords or len(arguments) != len(self._names):
            bound = self._signature.bind(*arguments, **keywords)
            bound.apply_defaults()
            arguments = bound.args
        inputs = arguments[self._first_input :]
        weight = operator.index(self._weigh(*inputs)) if self._weigh else 0
        if weight < 0:
            raise ValueError(f"`weight` returned {weight}: return 0 or more")
        key = (asyncio.get_running_loop(), id(arguments[0]) if self._first_input else None)
        if key not in self._queues:
            self._queues[key] = _Queue(self, arguments[: self._first_input], lambda: self._queues.pop(key))
        return self._queues[key].add(inputs, weight)


class _Queue:
    """Runs batches until no call is left, and then calls `on_end`."""

    def __init__(self, batcher: _Batcher, owner: tuple[object, ...], on_end: Callable[[], object]) -> None:
        self._batcher = batcher
        self._owner = owner
        self._on_end: Callable[[], object] | None = on_end
        self._loop = asyncio.get_running_loop()
        self._waiting: OrderedDict[Entry, None] = OrderedDict()
        self._waiting_weight = 0
        self._running: list[Entry] = []
        self._kept_slots: list[Callable[[], None]] = []  # Those of the cancelled calls in the running batch.
        self._changed = Signal()
        self._task = self._loop.create_task(self._run(), context=contextvars.Context())
        self._task.add_done_callback(lambda _: self._end())

    def add(self, inputs: tuple[object, ...], weight: int) -> Entry:
        starts_by = monotonic() + self._batcher.delay
        entry = Entry(self, inputs, self._loop.create_future(), starts_by, weight, BATCH_TRACE.get(), CURRENT.get())
        self._waiting_weight += weight
        self._waiting[entry] = None
        if self._batcher.delay and self._is_full():
            self._changed.set()
        return entry

    def cancel(self, entry: Entry, release_slot: Callable[[], None]) -> None:
        """Drops a call. Releases its slot as soon as no batch works on it."""
        entry.outcome.cancel()
        if entry in self._waiting:
            self._remove(entry)
        if entry in self._running:
            self._kept_slots.append(release_slot)
        else:
            release_slot()

    def _is_full(self) -> bool:
        return len(self._waiting) >= self._batcher.max_size or self._waiting_weight >= self._batcher.max_weight

    def _remove(self, entry: Entry) -> None:
        del self._waiting[entry]
        self._waiting_weight -= entry.weight

    def _take_batch(self) -> None:
        """Takes the oldest call, and as many of the next ones as fit the limits."""
        weight = 0
        while self._waiting and len(self._running) < self._batcher.max_size:
            entry = next(iter(self._waiting))
            if not entry.outcome.cancelled():
                weight += entry.weight
                if self._running and weight > self._batcher.max_weight:
                    return
                self._running.append(entry)
            self._remove(entry)

    def _span(self) -> AbstractContextManager[None]:
        traces = [entry.trace for entry in self._running if entry.trace]
        if not traces:
            return nullcontext()
        name = getattr(self._batcher.function, "__name__", "function")
        return traces[0].open_batch(name, len(self._running), [trace.span for trace in traces])

    async def _run(self) -> None:
        time_slice = TimeSlice()
        while self._waiting:
            time_left = next(iter(self._waiting)).starts_by - monotonic()
            if time_left > 0:
                await wait(self._changed.until(self._is_full), time_left)
            self._take_batch()
            if self._running:
                self._deliver(await self._compute())
            if self._waiting and time_slice.is_over():
                await time_slice.renew()
        self._end()

    async def _compute(self) -> list[object]:
        """Returns a result or an exception for each running call."""
        columns = [list(column) for column in zip(*(entry.inputs for entry in self._running), strict=True)]
        count = len(self._running)

        def start() -> Any:
            results = self._batcher.function(*self._owner, *columns)
            return results if inspect.isawaitable(results) else _checked(results, count)

        try:
            with self._span():
                results = await on_thread(start) if self._batcher.place is Place.THREAD else start()
                return _checked(await results, count) if inspect.isawaitable(results) else list(results)
        except Exception as error:  # noqa: BLE001 - the calls raise it.
            return [error] * count
        except asyncio.CancelledError:
            if self._task.cancelling():
                raise
            return [RuntimeError("the function of the batch was cancelled")] * count
        except EXITS:
            raise
        except BaseException as error:  # noqa: BLE001 - the calls raise it as a cause.
            failure = RuntimeError(f"the function of the batch raised {type(error).__name__}")
            failure.__cause__ = error
            return [failure] * count

    def _deliver(self, results: list[object]) -> None:
        for entry, result in zip(self._running, results, strict=True):
            if entry.outcome.done():
                continue
            if isinstance(result, StopIteration):
                entry.outcome.set_exception(RuntimeError("the function of the batch raised StopIteration"))
            elif isinstance(result, Exception):
                entry.outcome.set_exception(result)
            else:
                entry.outcome.set_result(result)
        self._forget_batch()

    def _forget_batch(self) -> None:
        self._running = []
        while self._kept_slots:
            self._kept_slots.pop()()

    def _end(self) -> None:
        """Removes the queue. Calls are left only if its task was cancelled, as at the end of `asyncio.run`."""
        if self._on_end:
            self._on_end()
            self._on_end = None
        for entry in [*self._running, *self._waiting]:
            entry.outcome.cancel()
        self._forget_batch()


def _checked(results: Any, count: int) -> list[object]:
    if not isinstance(results, Iterable) or isinstance(results, str | bytes | Mapping | set):
        raise TypeError(f"a batch returned {type(results).__name__}: return a list with a result for each input")
    values = list(islice(results, count + 1))
    if len(values) != count:
        found = "more" if len(values) > count else len(values)
        raise ValueError(f"a batch of {count} inputs returned {found} results: return one for each input")
    return values
