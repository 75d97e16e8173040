"""Formats the stacks of running handlers. They are searched for, so that healthy calls need not record them."""

import asyncio
import gc
import inspect
import sys
from collections.abc import Iterator
from traceback import StackSummary, walk_stack
from types import FrameType
from typing import Any

from . import _batching
from ._call import CURRENT, Context
from ._executor import run_for
from ._threads import WorkThread

_Stack = list[FrameType]  # The outermost frame is the first.


def stack_of_thread(thread_id: int) -> str:
    frame = sys._current_frames().get(thread_id)
    return _format([_callers(frame)] if frame else [])


def stack_of_call(context: Context, task: asyncio.Task[Any] | None) -> str:
    """Returns the stacks of a call's threads, or else of its task, or else of the batches, which belong to no call."""
    threads = [_callers(frame) for frame in sys._current_frames().values()]
    if own := [stack for stack in threads if any(_call_of(frame) is context for frame in stack)]:
        return _format(own)
    if task:
        return _format([list(_awaited(task))])
    tasks = [list(_awaited(other)) for other in asyncio.all_tasks()]
    batch_threads = [stack for stack in threads if any(map(_is_batching, stack))]
    batch_tasks = [stack for stack in tasks if stack and _is_batching(stack[0])]
    return _format(batch_tasks + batch_threads)


def _call_of(frame: FrameType) -> object:
    if frame.f_code is WorkThread._call.__code__:
        return frame.f_locals["self"]._context.get(CURRENT)
    return frame.f_locals["context"] if frame.f_code is run_for.__code__ else None


def _is_batching(frame: FrameType) -> bool:
    return frame.f_globals is vars(_batching)


def _callers(frame: FrameType) -> _Stack:
    return [caller for caller, _ in walk_stack(frame)][::-1]


def _awaited(task: asyncio.Task[Any]) -> Iterator[FrameType]:
    """`Task.get_stack` has only the outermost frame."""
    step: Any = task.get_coro()
    while step is not None:
        if frame := getattr(step, "cr_frame", None):
            yield frame
            step = step.cr_await
        elif frame := getattr(step, "ag_frame", None):
            yield frame
            step = step.ag_await
        else:
            # The result of `anext` has no attribute for its generator.
            step = next(filter(inspect.isasyncgen, gc.get_referents(step)), None)


def _format(stacks: list[_Stack]) -> str:
    lines = []
    for stack in stacks:
        lines.append("Stack (most recent call last):\n")
        lines += StackSummary.extract((frame, frame.f_lineno) for frame in stack).format()
    return "".join(lines).rstrip()
