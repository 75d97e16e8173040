"""Decides whether a handler runs on the event loop or on a thread."""

import asyncio
import inspect
import re
from collections.abc import Callable
from enum import Enum, auto
from functools import partial
from typing import Any

_ASYNCHRONOUS_TYPE = re.compile(r"\b(Awaitable|Coroutine|CoroutineType|Async(Iter|Gener)\w+|ResponseStream)\b")
_BLOCKING_TYPE = re.compile(r"([\w.]+\.)?(Iterator|Iterable|Generator|Sequence|list)\b")
# Names in the code of a function that needs a running loop. The second ones are also common outside asyncio.
_LOOP_NAMES = frozenset(["get_running_loop", "get_event_loop", "ensure_future", "create_future", "run_in_executor"])
_ASYNCIO_NAMES = frozenset(["create_task", "current_task", "gather", "shield", "wrap_future", "Future"])


class Place(Enum):
    """Where a function is called."""

    LOOP = auto()
    THREAD = auto()


def place_of(function: Callable[..., Any], streams_responses: bool = False) -> Place:
    """Returns `THREAD` for a function that may block.

    A plain function can also be asynchronous code that returns a coroutine, such as a decorator's wrapper.
    """
    while isinstance(function, partial):
        function = function.func
    if inspect.iscoroutinefunction(function):
        return Place.LOOP
    if not inspect.isroutine(function):
        function = type(function).__call__
    for layer in (function, inspect.unwrap(function)):
        if inspect.isgeneratorfunction(layer):
            return Place.THREAD
        if inspect.iscoroutinefunction(layer) or inspect.isasyncgenfunction(layer) or _uses_loop(layer):
            return Place.LOOP
    result = _result_type(function)
    if _ASYNCHRONOUS_TYPE.search(result) or (streams_responses and not _BLOCKING_TYPE.match(result)):
        return Place.LOOP
    return Place.THREAD


def _uses_loop(function: object) -> bool:
    code = getattr(function, "__code__", None)
    names = set(code.co_names if code else ())
    return bool(names & _LOOP_NAMES or (asyncio.__name__ in names and names & _ASYNCIO_NAMES))


def _result_type(function: object) -> str:
    try:
        return str(getattr(function, "__annotations__", {}).get("return", ""))
    except NameError:
        # From Python 3.14, annotations are evaluated here, and may have names that exist only for type checkers.
        return ""
