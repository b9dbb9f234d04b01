"""Lets scipy's compiled code take the default integer where it wants positions or C's `long`."""

import contextlib
import functools
from typing import Any

import numpy

from _polity.builtin_types import set_attribute, set_class, subclass
from _polity.imports import after_import

from .convert import narrow


@functools.cache
def _long_operands(ufunc: Any) -> set[int]:
    """The operands for which a ufunc has a loop with `long`."""
    inputs = (types[: ufunc.nin] for types in ufunc.types)
    return {index for codes in inputs for index, code in enumerate(codes) if code == "l"}


def _call_with_longs(ufunc: Any, *operands: Any, **options: Any) -> Any:
    """Without this, numpy finds no loop for `int64`, or a less exact one for floats."""
    longs = _long_operands(ufunc)
    converted = list(operands)
    if options.get("signature") is None:
        for index in longs.intersection(range(len(operands))):
            # Natively, such a number would fit. The loop for floats is the best that is left.
            with contextlib.suppress(OverflowError):
                converted[index] = narrow(operands[index])
    return numpy.ufunc.__call__(ufunc, *converted, **options)


@after_import("scipy.special._ufuncs")
def _accept_orders(module: Any) -> None:
    """Orders and degrees of special functions, such as the 2 of `eval_hermite(2, x)`."""
    attributes = {"__call__": _call_with_longs, "__reduce__": lambda ufunc: ufunc.__name__}
    cls = subclass(numpy.ufunc, attributes)
    for ufunc in vars(module).values():
        if type(ufunc) is numpy.ufunc and _long_operands(ufunc):
            set_class(ufunc, cls)


@after_import("scipy.signal._peak_finding")
def _accept_peaks(module: Any) -> None:
    check = module._arg_peaks_as_expected
    module._arg_peaks_as_expected = lambda value: check(narrow(numpy.asarray(value)))
    widths = module._peak_widths
    # The last two arguments are the bases of the peaks.
    module._peak_widths = lambda *args: widths(*args[:-2], *map(narrow, args[-2:]))


@after_import("scipy.spatial._ckdtree")
def _load_trees(module: Any) -> None:
    """The pickle of a tree holds the memory of its nodes, which differs on a 64-bit machine."""
    original = module.cKDTree.__setstate__

    def set_state(self: Any, state: tuple[Any, ...]) -> None:
        _, data, _, _, leafsize, _, _, indices, boxsize, _ = state
        if indices.dtype == numpy.intp:
            original(self, state)
        else:
            module.cKDTree.__init__(self, data, leafsize, boxsize=boxsize)

    set_attribute(module.cKDTree, "__setstate__", set_state)
