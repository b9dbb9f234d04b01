"""Fixes the places where pandas depends on the width of positions."""

import functools
import sys
from typing import Any

import numpy

from _polity.imports import after_import

from .convert import POSITION_MAX

# Above this many values, a sum of ranks can overflow 32 bits.
_MAX_RANKED = 65_535


@after_import("pandas.core.internals.managers")
def _keep_block_positions(managers: Any) -> None:
    """A new column appends Python's integers to the two arrays that locate all columns."""
    insert = managers.BlockManager._insert_update_blklocs_and_blknos

    def insert_position(self: Any, loc: int) -> None:
        insert(self, loc)
        self._blklocs = self._blklocs.astype(numpy.intp, copy=False)
        self._blknos = self._blknos.astype(numpy.intp, copy=False)

    managers.BlockManager._insert_update_blklocs_and_blknos = insert_position


def _rank(original: Any, values: Any, *args: Any, **options: Any) -> Any:
    """pandas sums tied ranks in 32 bits, so this averages the lowest and highest rank instead.

    pandas passes `ties_method` and `pct` by name.
    """
    if max(values.shape) <= _MAX_RANKED or options.get("ties_method", "average") != "average":
        return original(values, *args, **options)

    def ranks(ties_method: str, *, pct: bool = False) -> Any:
        return original(values, *args, **{**options, "ties_method": ties_method, "pct": pct})

    last = ranks("max")
    average = (ranks("min") + last) / 2
    if options.get("pct"):
        # The divisor is the size of each value's group.
        average /= numpy.rint(last / ranks("max", pct=True))
    return average


@after_import("pandas._libs.groupby")
def _average_ranks(groupby: Any) -> None:
    algos: Any = sys.modules["pandas._libs.algos"]
    algos.rank_1d = groupby.rank_1d = functools.partial(_rank, algos.rank_1d)
    algos.rank_2d = functools.partial(_rank, algos.rank_2d)


@after_import("pandas.core.indexes.base")
def _find_repeated_labels(base: Any) -> None:
    """pandas caps its buffer at `len(self) * len(target)`, which overflows 32 bits."""
    original = base.Index.get_indexer_non_unique

    @functools.wraps(original)
    def get_indexer_non_unique(self: Any, target: Any) -> Any:
        target = self._maybe_cast_listlike_indexer(target)
        # With different types, pandas converts both sides and calls this function again.
        if len(self) * len(target) <= POSITION_MAX or self.dtype != target.dtype:
            return original(self, target)
        labels = self.unique()
        codes, target_codes = labels.get_indexer(self), labels.get_indexer(target)
        # The positions, grouped by label. A missing label has the code -1, and so the last group.
        positions = numpy.append(numpy.argsort(codes, kind="stable"), -1)
        sizes = numpy.append(numpy.bincount(codes, minlength=len(labels)), 1)
        starts, counts = (sizes.cumsum() - sizes)[target_codes], sizes[target_codes]
        # This concatenates `positions[start : start + count]` for each target.
        offsets = numpy.repeat(starts - (counts.cumsum() - counts), counts)
        found = positions[offsets + numpy.arange(len(offsets))]
        return found.astype(numpy.intp), numpy.flatnonzero(target_codes < 0)

    base.Index.get_indexer_non_unique = get_indexer_non_unique


@after_import("pandas.core.methods.selectn")
def _select_largest(module: Any) -> None:
    """`nlargest` relies on wraparound if the values include the minimum of `int32`."""
    original = module.SelectNSeries.compute

    def compute(self: Any, method: str) -> Any:
        try:
            return original(self, method)
        except OverflowError:
            wide = module.SelectNSeries(self.obj.astype("Int64"), self.n, self.keep)
            return original(wide, method).astype(self.obj.dtype)

    module.SelectNSeries.compute = compute


def _join(original: Any, left: Any, right: Any, max_groups: int, **options: Any) -> Any:
    """pandas counts the rows of the result in 32 bits. A key of -1 marks a missing value."""
    if len(left) * len(right) > POSITION_MAX:
        left_counts = numpy.bincount(left + 1, minlength=max_groups + 1)
        right_counts = numpy.bincount(right + 1, minlength=max_groups + 1)
        rows = left_counts[1:].astype(numpy.int64) @ right_counts[1:]
        if rows + len(left) + len(right) > POSITION_MAX:
            raise MemoryError(
                f"the merge would produce {rows:,} rows, too many for this interpreter; both "
                "tables repeat keys, so drop duplicates or merge on more columns"
            )
    return original(left, right, max_groups, **options)


@after_import("pandas._libs.join")
def _limit_joins(module: Any) -> None:
    for name in ("inner_join", "left_outer_join", "full_outer_join"):
        setattr(module, name, functools.partial(_join, getattr(module, name)))
