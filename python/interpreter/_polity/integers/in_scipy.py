"""Fixes the places where scipy assumes that positions and C's `long` have 64 bits."""

import contextlib
import functools
from typing import Any

import numpy

from _polity.builtin_types import set_attribute, set_class, subclass
from _polity.imports import after_import

from .convert import POSITION_MAX, narrow, widen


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
    pickling = {"__module__": module.__name__, "__reduce__": lambda ufunc: ufunc.__name__}
    cls = subclass(numpy.ufunc, {"__call__": _call_with_longs, **pickling})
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


@after_import("scipy.spatial._ckdtree")
def _count_pairs(module: Any) -> None:
    """A count of pairs has 32 bits, which 46,341 points can exceed. A sum of weights is a float."""
    original = module.cKDTree.count_neighbors

    @functools.wraps(original)
    def count_neighbors(
        self: Any, other: Any, r: Any, p: Any = 2.0, weights: Any = None, cumulative: Any = True
    ) -> Any:
        sides = weights if isinstance(weights, tuple) else (weights,)
        if any(side is not None for side in sides) or self.n * other.n <= POSITION_MAX:
            return widen(original(self, other, r, p, weights, cumulative))
        ones = (numpy.ones(self.n), numpy.ones(other.n))
        counts = original(self, other, r, p, ones, cumulative)
        return counts.astype(numpy.int64) if numpy.ndim(counts) else int(counts)

    set_attribute(module.cKDTree, "count_neighbors", count_neighbors)


@after_import("scipy.stats._qmc")
def _limit_discrepancies(module: Any) -> None:
    """Three of the methods square the number of points as an unsigned 32-bit integer."""

    def limited(original: Any, sample: Any, iterative: bool, workers: int) -> Any:
        if (len(sample) + iterative) ** 2 >= 2**32:
            raise OverflowError(
                f"discrepancy cannot handle {len(sample):,} points in this interpreter; use fewer "
                "than 65,535, or method='L2-star'"
            )
        return original(sample, iterative, workers)

    for method in ("centered", "wrap_around", "mixture"):
        name = f"_cy_wrapper_{method}_discrepancy"
        setattr(module, name, functools.partial(limited, getattr(module, name)))
