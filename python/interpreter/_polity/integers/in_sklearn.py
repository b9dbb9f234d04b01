"""Lets scikit-learn's compiled code take the default integer where it wants positions."""

from typing import Any

from _polity.builtin_types import set_attribute
from _polity.imports import after_import

from .convert import NumpyWithPositions, narrow


@after_import("sklearn.utils._random")
def _draw_positions(module: Any) -> None:
    module.np = NumpyWithPositions()


@after_import("sklearn.neighbors._ball_tree")
@after_import("sklearn.neighbors._kd_tree")
def _load_trees(module: Any) -> None:
    """A model that was fitted on a 64-bit machine has wider positions in its tree of neighbours."""

    def convert_state(cls: Any) -> None:
        original = cls.__setstate__

        def set_state(self: Any, state: tuple[Any, ...]) -> None:
            data, indices, nodes, *rest = state
            original(
                self, (data, narrow(indices), nodes.astype(module.NodeData, copy=False), *rest)
            )

        set_attribute(cls, "__setstate__", set_state)

    convert_state(module.BinaryTree32)
    convert_state(module.BinaryTree64)
