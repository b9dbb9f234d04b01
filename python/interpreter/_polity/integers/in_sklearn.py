"""Fixes the places where scikit-learn assumes that positions have 64 bits."""

import functools
from typing import Any

import numpy

from _polity.builtin_types import set_attribute
from _polity.imports import after_import

from .convert import POSITION_MAX, NumpyWithPositions, narrow, widen


@after_import("sklearn.utils._random")
def _draw_positions(module: Any) -> None:
    module.np = NumpyWithPositions()


@after_import("sklearn.utils._random")
def _sample_large_populations(module: Any) -> None:
    original = module.sample_without_replacement

    @functools.wraps(original)
    def sample(
        n_population: Any, n_samples: Any, method: str = "auto", random_state: Any = None
    ) -> Any:
        """From more than 2**31 numbers, draws as scikit-learn's `tracking_selection` does."""
        is_large = n_population > POSITION_MAX and 0 <= n_samples <= n_population / 100
        if not is_large or method not in ("auto", "tracking_selection"):
            return original(n_population, n_samples, method, random_state)
        generator = module.check_random_state(random_state)
        chosen: dict[int, None] = {}
        while len(chosen) < n_samples:
            chosen[generator.randint(n_population)] = None
        return numpy.array(list(chosen), numpy.int64)

    module.sample_without_replacement = sample


@after_import("sklearn.model_selection._search")
def _allow_large_grids(module: Any) -> None:
    """Shadows `len`, which fails from 2**31 on. Ten parameters with ten values each exceed that."""
    module.len = lambda it: it.__len__() if isinstance(it, module.ParameterGrid) else len(it)


@after_import("sklearn.neighbors._ball_tree")
@after_import("sklearn.neighbors._kd_tree")
def _count_pairs(module: Any) -> None:
    """A count of pairs has 32 bits, so many points are counted in parts."""

    def count_in_parts(cls: Any) -> None:
        original = cls.two_point_correlation

        @functools.wraps(original)
        def count(self: Any, X: Any, r: Any, dualtree: bool = False) -> Any:  # noqa: N803
            rows = POSITION_MAX // len(self.data)
            if numpy.ndim(X) != 2 or len(X) <= rows:
                return widen(original(self, X, r, dualtree))
            parts = (X[start : start + rows] for start in range(0, len(X), rows))
            return sum(widen(original(self, part, r, dualtree)) for part in parts)

        set_attribute(cls, "two_point_correlation", count)

    count_in_parts(module.BinaryTree32)
    count_in_parts(module.BinaryTree64)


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
