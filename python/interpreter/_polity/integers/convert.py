"""Converts integers between the 64 bits of scripts and the 32 bits of compiled code."""

from typing import Any

import numpy

POSITION_MAX = 2**31 - 1
OVERFLOW_MESSAGE = (
    "a number does not fit into 32 bits, the size of indices and counts in this interpreter; if "
    "you compute with the result of argsort, bincount or the like, convert it with .astype(int)"
)


def is_narrow(value: Any) -> bool:
    """Whether the value is an array or scalar of signed 32-bit integers."""
    return isinstance(value, numpy.ndarray | numpy.generic) and value.dtype.char in "il"


def widen(value: Any) -> Any:
    """A result with 64 bits instead of 32. Anything else stays as it is."""
    return value.astype(numpy.int64) if is_narrow(value) else value


def narrow(value: Any) -> Any:
    """Converts integers to the 32-bit index type `intp`. Anything else stays as it is."""
    is_numpy = isinstance(value, numpy.ndarray | numpy.generic)
    if not is_numpy and not isinstance(value, int | list | tuple | range):
        return value
    array = value if is_numpy else numpy.asarray(value)
    if array.dtype.char not in "qIL":
        return value
    positions = array.astype(numpy.intp)
    if (positions != array).any():
        raise OverflowError(OVERFLOW_MESSAGE)
    return positions


class NumpyWithPositions:
    """Stands in for `np` in a compiled module that takes `dtype=int` for positions."""

    def __getattr__(self, name: str) -> Any:
        return getattr(numpy, name)

    @staticmethod
    def empty(shape: Any, dtype: Any = float) -> Any:
        """See `numpy.empty`."""
        return numpy.empty(shape, numpy.intp if dtype is int else dtype)
