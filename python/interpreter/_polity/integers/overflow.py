"""Repeats an operation with 64 bits if its result does not fit into 32.

Positions and counts have 32 bits here and 64 on the user's machine, and numpy cannot tell them from
`int32`. `crates/execution/src/python/overrides.wat` notices the overflow and calls this module.
"""

import sys
from typing import Any

import numpy

from _polity.notes import note

MESSAGE = (
    "a number does not fit into 32 bits, which positions and counts have in this interpreter; "
    "convert the array with .astype(int) first"
)
# With these options, the caller has chosen the type of the result.
_FIXED_TYPE = ("out", "dtype", "signature")


def _repeat(error: OverflowError, ufunc: Any, *operands: Any, **options: Any) -> Any:
    choices = [*operands[ufunc.nin :], *map(options.get, _FIXED_TYPE)]
    is_fixed = any(choice is not None for choice in choices)
    narrow = [
        isinstance(it, numpy.ndarray | numpy.generic) and it.dtype.char in "il" for it in operands
    ]
    if is_fixed or not any(narrow):
        raise error
    wide = [
        it.astype(numpy.int64) if is_narrow else it
        for it, is_narrow in zip(operands, narrow, strict=True)
    ]
    result = ufunc(*wide, **options)
    note(
        "a result did not fit into int32 and became int64; on your machine it is the same, "
        "unless the script chose int32 itself, which wraps around there"
    )
    return result


sys._polity = (OverflowError, MESSAGE, _repeat)  # type: ignore[attr-defined]
