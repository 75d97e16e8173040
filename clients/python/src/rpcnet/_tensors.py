"""Converts between NumPy's arrays and the shape and bytes of a `Tensor<T>`. No other module imports NumPy."""

import math
import sys
from collections.abc import Sequence
from typing import Any

import numpy

from ._messages import Invalid, Mismatch
from ._meter import charge

_RANK_MAX = 32
_ELEMENTS = {
    "i8": numpy.int8,
    "i16": numpy.int16,
    "i32": numpy.int32,
    "i64": numpy.int64,
    "u8": numpy.uint8,
    "u16": numpy.uint16,
    "u32": numpy.uint32,
    "u64": numpy.uint64,
    "f32": numpy.float32,
    "f64": numpy.float64,
}


class Layout:
    """The elements of one type, little-endian and in row-major order."""

    def __init__(self, dtype: str) -> None:
        if dtype not in _ELEMENTS:
            raise ValueError(f"a tensor cannot hold `{dtype}`: use one of {', '.join(_ELEMENTS)}")
        self._name = dtype
        self._native: Any = numpy.dtype(_ELEMENTS[dtype])
        self._wire: Any = self._native.newbyteorder("<")

    def to_wire(self, value: object) -> tuple[Sequence[int], memoryview]:
        """Returns the shape and the data. The data may share the array's memory, so it must be packed at once."""
        if not isinstance(value, numpy.ndarray | numpy.generic):
            raise Mismatch(f"expected a NumPy array, got {type(value).__name__}: convert it with `numpy.asarray`")
        if "numpy.ma" in sys.modules and numpy.ma.is_masked(value):
            raise Mismatch("the array has masked elements: replace them with `filled`")
        array = numpy.asarray(value)
        _check_rank(array.ndim)
        charge(array.size * self._wire.itemsize)
        if array.dtype != self._wire:
            array = self._cast(array)
        return array.shape, array.ravel().view(numpy.uint8).data

    def from_wire(self, shape: Sequence[int], data: bytes) -> Any:
        """Returns a writable, aligned copy of the data."""
        _check_rank(len(shape))
        if math.prod(shape) * self._wire.itemsize != len(data):
            raise Mismatch(f"the shape {list(shape)} of a tensor of {self._name} does not fit its {len(data)} bytes")
        try:
            view = numpy.frombuffer(data, self._wire).reshape(shape)
        except (ValueError, OverflowError):
            raise Invalid("the tensor is empty, but its other dimensions are too large for NumPy") from None
        return view.astype(self._native)

    def to_numbers(self, data: memoryview) -> Any:
        """Returns the elements of the data as a list."""
        return numpy.frombuffer(data, self._wire).tolist()

    def from_numbers(self, numbers: Sequence[float]) -> bytes:
        """Returns the data of elements that fit the type."""
        return numpy.array(numbers, self._wire).tobytes()

    def _cast(self, array: Any) -> Any:
        """Follows the rules for single numbers: floats are rounded, and no other value may change."""
        wants_floats = self._wire.kind == "f"
        if array.dtype.kind not in ("iuf" if wants_floats else "iu"):
            raise Mismatch(f"expected an array of {self._native}, got {array.dtype.name}: convert it with `astype`")
        with numpy.errstate(all="ignore"):
            cast = array.astype(self._wire, order="C")
        if not wants_floats:
            if not _is_in_range(array, self._native):
                limits = numpy.iinfo(self._native)
                raise Mismatch(f"expected integers from {limits.min} to {limits.max}")
        elif array.dtype.kind == "f":
            if not numpy.array_equal(numpy.isinf(cast), numpy.isinf(array)):
                raise Mismatch(f"a number is too large for {8 * self._wire.itemsize} bits")
        elif not (_is_in_range(cast, array.dtype) and numpy.array_equal(cast.astype(array.dtype), array)):
            raise Mismatch("an integer has no exact form as a float")
        return cast


def _check_rank(rank: int) -> None:
    if rank > _RANK_MAX:
        raise Invalid(f"a tensor has at most {_RANK_MAX} dimensions, got {rank}")


def _is_in_range(array: Any, integer_type: Any) -> bool:
    # Python's integers compare exactly, whereas NumPy may round both sides to floats.
    limits = numpy.iinfo(integer_type)
    return not array.size or (limits.min <= int(array.min()) and int(array.max()) <= limits.max)
