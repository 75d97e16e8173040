"""Recognizes NumPy's values and the arrays of the standard library.

NumPy is never imported here: a program that has one of its values has already imported it.
"""

import array
import sys
from typing import Any

# Booleans, numbers, texts and objects. Times are missing, because `tolist` can turn them into integers without a unit.
_KINDS = "biufUTO"
# A view of bytes is missing, because it may be meant as the memory of larger numbers.
_VIEW_FORMATS = frozenset("?hHiIlLqQfd")


def _is_numpy(value: Any) -> bool:
    # The classes are also missing while another thread imports NumPy.
    numpy = sys.modules.get("numpy")
    classes: Any = getattr(numpy, "ndarray", ()), getattr(numpy, "generic", ())
    return isinstance(value, classes) and value.dtype.kind in _KINDS


def _is_ndarray(value: Any) -> bool:
    """Excludes subclasses, such as masked arrays, whose memory or rows have another meaning."""
    return type(value) is getattr(sys.modules.get("numpy"), "ndarray", None)


def is_vector(value: Any, dtype: str) -> bool:
    """Returns whether a value is a NumPy array of one dimension with these elements."""
    return _is_ndarray(value) and value.ndim == 1 and bool(value.dtype == dtype)


def to_scalar(value: Any) -> Any:
    """Returns Python's form of a NumPy scalar. Other values stay unchanged."""
    return value.tolist() if _is_numpy(value) and value.ndim == 0 else value


def item_count(value: Any) -> int:
    """Returns the number of scalars that `to_list` would create."""
    if isinstance(value, array.array):
        return len(value)
    if isinstance(value, memoryview):
        return value.nbytes // value.itemsize
    return int(value.size) if _is_numpy(value) else 0


def to_list(value: Any) -> Any:
    """Returns the items or rows of an array as a list. Other values stay unchanged."""
    if _is_numpy(value) and value.ndim > 0:
        return list(value) if value.ndim > 1 and _is_ndarray(value) else value.tolist()
    if isinstance(value, array.array) or (isinstance(value, memoryview) and value.format in _VIEW_FORMATS):
        return value.tolist()
    return value
