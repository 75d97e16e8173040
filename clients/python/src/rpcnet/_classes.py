"""Parts of generated classes: fields that can be unset, and members of enums that have a new name."""

import dataclasses
import functools
import sys
import warnings
from collections.abc import Callable
from typing import Any, TypeVar

from ._pydantic import schema_with_unset

T = TypeVar("T")
# The value of an unset field on its way through `dataclasses.replace`.
_UNSET = object()


def is_set(value: object, attribute: str) -> bool:
    """Returns whether a field of a generated class is sent or was received, even if it is `None`.

    This matters for a "double option", which tells `None` from a missing field. pydantic keeps the difference, and
    therefore does not apply `revalidate_instances` to such a class. An unset field becomes `None` in
    `dataclasses.asdict`, and in pydantic's output for a value that is declared as `Any`.
    """
    return getattr(value, attribute) is not None or attribute not in getattr(value, "__absent__", ())


def tracks_unset(*attributes: str) -> Callable[[type[T]], type[T]]:
    """Makes a dataclass remember which of these fields were never given a value, so that they are not sent."""

    def decorate(cls: Any) -> Any:
        initialize = cls.__init__
        positional = [field.name for field in dataclasses.fields(cls)]

        @functools.wraps(initialize)
        def __init__(self: Any, /, *arguments: Any, **keywords: Any) -> None:
            keywords = {name: value for name, value in keywords.items() if value is not _UNSET}
            initialize(self, *arguments, **keywords)
            given = {*positional[: len(arguments)], *keywords}
            self.__absent__ = [attribute for attribute in attributes if attribute not in given]

        def __getattribute__(self: Any, name: str) -> Any:
            value = object.__getattribute__(self, name)
            if value is None and name in attributes and name in self.__absent__:
                # `dataclasses.replace` passes the fields that it reads to the constructor, which would set them.
                caller = sys._getframe(1)
                if caller.f_globals is vars(dataclasses) and caller.f_code.co_name in ("replace", "_replace"):
                    return _UNSET
            return value

        def __setattr__(self: Any, name: str, value: Any) -> None:
            object.__setattr__(self, name, value)
            if name in self.__absent__:
                self.__absent__ = [attribute for attribute in self.__absent__ if attribute != name]

        cls.__init__ = __init__
        cls.__getattribute__ = __getattribute__
        cls.__setattr__ = __setattr__
        cls.__get_pydantic_core_schema__ = staticmethod(functools.partial(schema_with_unset, attributes))
        # For instances that another library creates without the constructor, `None` means unset.
        cls.__absent__ = attributes
        return cls

    return decorate


class Renamed:
    """The second name of an enum's member. Modules that rpcnet 0.2.5 generates cannot be imported without it."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, _: object, owner: type[T]) -> T:
        message = f"use `{owner.__name__}.{self._name}`: this name changes its meaning when variants are added"
        warnings.warn(message, DeprecationWarning, stacklevel=2)
        member: T = getattr(owner, self._name)
        return member
