"""Finds the codec for an annotation or for the method of a generated client."""

import inspect
import sys
import types
import typing
import uuid
from collections.abc import Callable
from enum import Enum
from functools import cache
from typing import Any

from . import codec
from ._call import Method
from ._messages import Codec, Mismatch, UnknownVariant
from ._shortcuts import resolve

_NONE = type(None)
_ADVICE = "pass a generated class, a list or dict of one, or the method of a client that returns the value"


def _any_integer(value: Any, encodes: bool) -> Any:
    return (codec.I128 if isinstance(value, int) and value < 0 else codec.U128)(value, encodes)


_BUILT_IN: dict[object, Codec] = {
    None: codec.UNIT,
    _NONE: codec.UNIT,
    bool: codec.BOOL,
    int: _any_integer,
    float: codec.F64,
    str: codec.STR,
    bytes: codec.BINARY,
    object: codec.OPAQUE,
    uuid.UUID: codec.native(codec.UUID, codec.STR, is_received=True),
}


def method_of(function: Callable[..., object]) -> Method[Any]:
    """Returns the description that the method of a generated client passes to its connection."""
    plain = inspect.unwrap(getattr(function, "__func__", function))
    if isinstance(plain, types.FunctionType):
        for name in plain.__code__.co_names:
            if isinstance(method := plain.__globals__.get(name), Method):
                return method
    raise TypeError("expected the method of a generated client, such as `OrdersClient.place`")


def annotation_of(value: object) -> Any:
    """Returns the type of a value. The first item of a container stands for all."""
    if isinstance(value, dict):
        return types.GenericAlias(dict, (_of_items(list(value)), _of_items(list(value.values()))))
    if isinstance(value, tuple):
        return types.GenericAlias(tuple, tuple(map(annotation_of, value)))
    if isinstance(value, list | set):
        return types.GenericAlias(list if isinstance(value, list) else set, (_of_items(list(value)),))
    return type(value)


def _of_items(items: list[object]) -> Any:
    if not (present := [item for item in items if item is not None]):
        return _NONE
    # An empty container does not show the type of its items.
    annotation = annotation_of(next(filter(None, present), present[0]))
    return annotation if len(present) == len(items) else annotation | None


def codec_of(annotation: Any) -> Codec:
    """Returns the codec of a type, or of the result or the items of a method."""
    origin, parts = typing.get_origin(annotation), typing.get_args(annotation)
    if inspect.isroutine(annotation):
        return method_of(annotation).response
    if origin in (types.UnionType, typing.Union):
        return _of_union(parts)
    if origin is typing.Literal:
        return codec.one_of(parts)
    if origin is list:
        return codec.list_of(codec_of(*parts))
    if origin is set:
        return codec.set_of(codec_of(*parts), codec.list_of(codec_of(*parts)), is_received=True)
    if origin is tuple:
        return codec.tuple_of(*map(codec_of, parts))
    if origin is dict:
        return codec.map_of(codec_of(parts[0]), codec_of(parts[1]))
    if found := _BUILT_IN.get(annotation) or (isinstance(annotation, type) and _of_class(annotation)):
        return found
    raise TypeError(f"cannot find the JSON form of `{getattr(annotation, '__name__', annotation)}`: {_ADVICE}")


def _of_union(parts: tuple[Any, ...]) -> Codec:
    """The variants of an enum share one codec."""
    codecs = {codec_of(part) for part in parts if part not in (_NONE, UnknownVariant)}
    if len(codecs) != 1:
        raise TypeError(f"cannot find the JSON form of a union of different types: {_ADVICE}")
    return codec.option(*codecs) if _NONE in parts else codecs.pop()


def check_variant(annotation: Any, value: object) -> None:
    """Refuses another variant than the requested one, which the codec of their enum accepts."""
    is_generated = isinstance(annotation, type) and _of_class(annotation)
    if is_generated and not issubclass(annotation, Enum) and not isinstance(value, annotation):
        raise Mismatch(f"expected {annotation.__name__}, got {type(value).__name__}")


@cache
def _of_class(cls: type) -> Codec | None:
    for base in cls.__mro__:
        module = sys.modules.get(base.__module__)
        for candidate in list(vars(module).values()) if module else ():
            if isinstance(candidate, types.FunctionType) and hasattr(candidate, "described"):
                found: Codec = resolve(candidate)
                if base in getattr(found, "classes", ()):
                    return found
    return None
