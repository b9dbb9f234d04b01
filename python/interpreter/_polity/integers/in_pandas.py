"""Keeps the positions inside pandas at the type that its compiled code demands."""

from typing import Any

import numpy

from _polity.imports import after_import


@after_import("pandas.core.internals.managers")
def _keep_block_positions(managers: Any) -> None:
    """A new column appends Python's integers to the two arrays that locate all columns."""
    insert = managers.BlockManager._insert_update_blklocs_and_blknos

    def insert_position(self: Any, loc: int) -> None:
        insert(self, loc)
        self._blklocs = self._blklocs.astype(numpy.intp, copy=False)
        self._blknos = self._blknos.astype(numpy.intp, copy=False)

    managers.BlockManager._insert_update_blklocs_and_blknos = insert_position
