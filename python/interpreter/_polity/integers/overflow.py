"""Decides what happens to a number that does not fit into 32 bits.

Positions and counts have 32 bits here and 64 on the user's machine, and numpy cannot tell them from
`int32`. `crates/execution/src/python/overrides.wat` notices the overflow and calls this module.
"""

import functools
import opcode
import sys
from types import FrameType
from typing import Any

import numpy

from _polity.builtin_types import set_attribute
from _polity.callers import is_script
from _polity.notes import note

from .convert import OVERFLOW_MESSAGE, is_narrow, widen

# With these options, the caller has chosen the type of the result.
_FIXED_TYPE = ("out", "dtype", "signature")
# The bytecodes of binary operators, indexing and item assignment.
_OPERATORS = {opcode.opmap[name] for name in ("BINARY_OP", "STORE_SUBSCR", "STORE_SLICE")}
# Library functions that convert numbers on behalf of their caller.
_CONVERTERS = {"__array__", "__iadd__", "__isub__", "__imul__", "__ipow__"}
_NUMPY_CONVERTERS = {"astype", "fill_diagonal", "full", "full_like", "insert", "place", "put"}
_ufunc_at = numpy.ufunc.at


def has_fixed_type(options: dict[str, Any]) -> bool:
    """Whether the options of a call choose the type of its result. `out=...` does not."""
    return any(it is not None and it is not ... for it in map(options.get, _FIXED_TYPE))


def note_wider_result() -> None:
    """Tells the user that a result has 64 bits although its operands had 32."""
    note(
        "a result did not fit into int32, so it became int64; your machine gives the same value, "
        "unless the script chose int32 itself, in which case it wraps around there"
    )


def _repeat(error: OverflowError, ufunc: Any, *operands: Any, **options: Any) -> Any:
    """Calls a ufunc again with 64-bit operands."""
    has_output = any(output is not None for output in operands[ufunc.nin :])
    if has_output or has_fixed_type(options) or not any(map(is_narrow, operands)):
        raise error
    result = ufunc(*map(widen, operands), **options)
    note_wider_result()
    return result


def _on_narrowing() -> None:
    """Runs when numpy is about to truncate an integer that does not fit into `int32`.

    Operators, indexing, assignment and `ufunc.at` raise. Function calls such as `astype` continue,
    because libraries cast to test whether a number fits.
    """
    callers = _callers(sys._getframe(1))
    for caller in callers:
        is_at = caller.f_code is _at.__code__  # type: ignore[attr-defined]
        if is_at or caller.f_code.co_code[caller.f_lasti] in _OPERATORS:
            raise OverflowError(OVERFLOW_MESSAGE)
    if is_script(callers[-1]):
        note(
            "a number did not fit into int32 and wrapped around, so results may be wrong; indices "
            "and counts have 32 bits here and 64 on your machine, so convert them with "
            ".astype(int). If the script chose int32 itself, it wraps around on your machine too"
        )


def _callers(frame: FrameType) -> list[FrameType]:
    """The frames that asked for a cast: this one, and the caller of each converter above it."""
    callers = [frame]
    while frame.f_back is not None and not is_script(frame):
        name, module = frame.f_code.co_name, frame.f_globals.get("__name__", "")
        if name in _CONVERTERS or (name in _NUMPY_CONVERTERS and module.startswith("numpy.")):
            callers.append(frame.f_back)
        frame = frame.f_back
    return callers


@functools.wraps(_ufunc_at)
def _at(ufunc: Any, a: Any, indices: Any, /, *values: Any) -> Any:
    """`ufunc.at` does not detect overflow. Wider values force a cast, which is checked."""
    if is_narrow(a) and ufunc in (numpy.add, numpy.subtract, numpy.multiply):
        arrays = (numpy.asarray(it) if isinstance(it, list | tuple) else it for it in values)
        values = tuple(map(widen, arrays))
    return _ufunc_at(ufunc, a, indices, *values)


set_attribute(numpy.ufunc, "at", _at)
sys._polity = (OverflowError, OVERFLOW_MESSAGE, _repeat, _on_narrowing)  # type: ignore[attr-defined]
