"""Reads the map as which Rust sends a number that a float would change, such as 19.90 with `arbitrary_precision`."""

import math
from contextlib import suppress
from decimal import Decimal
from typing import Any

KEY = "$serde_json::private::Number"
_INTEGERS = range(-(1 << 63), 1 << 64)


def rounded(value: Any) -> Any:
    """Returns the nearest float for such a map, and any other value as it is."""
    if type(value) is dict and len(value) == 1 and isinstance(text := value.get(KEY), str):
        with suppress(ValueError):
            if math.isfinite(number := float(text)):
                return number
    return value


def exact(entries: dict[Any, Any]) -> dict[Any, Any] | float:
    """Returns the number for such a map if 64 bits hold its value, and otherwise the map, which keeps all digits."""
    number = rounded(entries)
    if not isinstance(number, float):
        return entries
    text = entries[KEY]
    with suppress(ValueError, ArithmeticError):
        if text.removeprefix("-").isdigit() and text != "-0":
            return int(text) if int(text) in _INTEGERS else entries
        if Decimal(text) == Decimal(repr(number)):
            return number
    return entries
