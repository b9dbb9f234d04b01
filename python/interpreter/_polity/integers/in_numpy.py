"""Gives numpy's Python code the new default integer, and its counts 64 bits."""

import functools
import math
from collections.abc import Callable
from typing import Any

import numpy

from _polity.builtin_types import replace_field
from _polity.imports import after_import

from .convert import OVERFLOW_MESSAGE, POSITION_MAX, is_narrow, widen
from .overflow import has_fixed_type, note_wider_result


def _name_default_integer(package: Any) -> None:
    signed, unsigned, core = numpy.int64, numpy.uint64, package._core
    for module in (package, core, core.numeric, core.numerictypes):
        module.int_, module.uint = signed, unsigned
    core.numerictypes.sctypeDict.update(int=signed, int_=signed, uint=unsigned)
    # Arrays of this type are printed without it.
    core.arrayprint._typelessdata[0] = signed
    # This class names the default to libraries that use the array API.
    info = package.__array_namespace_info__
    defaults = info.default_dtypes

    def default_dtypes(self: Any, *, device: Any = None) -> dict[str, Any]:
        return {**defaults(self, device=device), "integral": numpy.dtype(signed)}

    info.default_dtypes = default_dtypes
    # `genfromtxt` would try 32 bits first.
    types = package.lib._iotools.StringConverter._mapper
    types[:] = [row for row in types if row[0] is not numpy.intp]


def _around(function: Any) -> Callable[[Any], None]:
    """Lets a function of numpy call the decorated one, with its own code as the first argument.

    The function stays the same object, since other libraries look for it in `__array_function__`.
    """

    def install(replacement: Any) -> None:
        original = function._implementation
        bound = functools.update_wrapper(functools.partial(replacement, original), original)
        replace_field(function, original, bound)

    return install


@_around(numpy.histogram)
def _histogram(original: Any, /, a: Any, bins: Any = 10, *rest: Any, **options: Any) -> Any:
    counts, edges = original(a, bins, *rest, **options)
    weights = rest[2] if len(rest) > 2 else options.get("weights")
    return (widen(counts) if weights is None else counts), edges


@_around(numpy.einsum)
def _einsum(original: Any, /, *operands: Any, **options: Any) -> Any:
    """`einsum` does not detect overflow, so this compares its result with a 64-bit one."""
    arrays = [numpy.asarray(it) if hasattr(it, "__array__") else it for it in operands]
    kinds = {it.dtype.kind for it in arrays if isinstance(it, numpy.ndarray)}
    if not any(map(is_narrow, arrays)) or not kinds <= set("biu"):
        return original(*operands, **options)
    exact = original(*map(widen, arrays), optimize=options.get("optimize", False))
    result = original(*operands, **options)
    if not is_narrow(result) or numpy.all(result == exact):
        return result
    if has_fixed_type(options):
        raise OverflowError(OVERFLOW_MESSAGE)
    note_wider_result()
    return exact


@_around(numpy.vdot)
def _vdot(original: Any, a: Any, b: Any, /) -> Any:
    """`vdot` ignores the OverflowError that its loop sets."""
    a, b = numpy.asarray(a), numpy.asarray(b)
    kinds = {a.dtype.kind, b.dtype.kind}
    if not kinds <= set("biu") or (dtype := numpy.result_type(a, b)).char not in "il":
        return original(a, b)
    exact = original(a.astype(numpy.int64), b.astype(numpy.int64))
    if exact.astype(dtype) == exact:
        return exact.astype(dtype)
    note_wider_result()
    return exact


def _isin(original: Any, /, *args: Any, **options: Any) -> Any:
    """The kind `table` relies on wraparound when the values straddle 2**31."""
    try:
        return original(*args, **options)
    except OverflowError:
        return original(*args, **{**options, "kind": "sort"})


@after_import("numpy.lib._arraysetops_impl")
def _find_large_elements(module: Any) -> None:
    module._isin = functools.partial(_isin, module._isin)


@_around(numpy.unravel_index)
def _unravel_index(original: Any, /, indices: Any, shape: Any, order: str = "C") -> Any:
    """Also for a shape with more elements than an array can have, such as a sparse matrix."""
    if not _is_large(shape):
        return original(indices, shape, order)
    rest = numpy.asarray(indices).astype(numpy.int64, casting="same_kind")
    size = math.prod(map(int, shape))
    if ((rest < 0) | (rest >= size)).any():
        raise ValueError(f"index is out of bounds for array with size {size}")
    coordinates = []
    for length in shape if order == "F" else reversed(shape):
        rest, coordinate = numpy.divmod(rest, int(length))
        coordinates.append(coordinate)
    return tuple(coordinates if order == "F" else reversed(coordinates))


@_around(numpy.ravel_multi_index)
def _ravel_multi_index(
    original: Any, /, multi_index: Any, dims: Any, mode: Any = "raise", order: str = "C"
) -> Any:
    if not _is_large(dims):
        return original(multi_index, dims, mode, order)
    modes = [mode] * len(dims) if isinstance(mode, str) else mode
    axes = list(zip(multi_index, dims, modes, strict=True))
    flat = numpy.int64(0)
    for coordinate, length, axis_mode in reversed(axes) if order == "F" else axes:
        flat = flat * int(length) + original((coordinate,), (length,), axis_mode)
    return flat


def _is_large(shape: Any) -> bool:
    """Whether only a 64-bit numpy can number the elements of this shape."""
    if not isinstance(shape, tuple | list | numpy.ndarray) or numpy.ndim(shape) != 1:
        return False
    if not all(isinstance(length, int | numpy.integer) and length > 0 for length in shape):
        return False
    return POSITION_MAX < math.prod(map(int, shape)) < 2**63


def _search(ufunc: Any, a: Any, sub: Any, start: Any, end: Any) -> Any:
    """For `StringDType`, numpy finds the loop only if every operand has exactly its type."""
    dtypes = (getattr(text, "dtype", None) for text in (a, sub))
    dtype = next((it for it in dtypes if isinstance(it, numpy.dtypes.StringDType)), None)
    if dtype is None:
        return ufunc(a, sub, start, end)
    texts = (numpy.asanyarray(text) for text in (a, sub))
    limits = (numpy.asarray(it).astype(numpy.int64, casting="same_kind") for it in (start, end))
    return ufunc(
        *(text.astype(dtype) if text.dtype.kind == "U" else text for text in texts), *limits
    )


@after_import("numpy._core.strings")
def _search_strings(module: Any) -> None:
    for name in ("count", "find", "index", "rfind", "rindex"):
        ufunc = getattr(module, f"_{name}_ufunc")
        setattr(module, f"_{name}_ufunc", functools.partial(_search, ufunc))


_name_default_integer(numpy)
