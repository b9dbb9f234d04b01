"""Sparse matrices, results and distributions of scipy, and graphs, as plain values.

This file also travels. Only scipy's result objects are rebuilt from their private state, because
their classes only hold values.
"""

from __future__ import annotations

import importlib
import itertools
import math
import sys
import types
from typing import Any

if __package__:
    from . import _instances as instances
    from . import _parts as check
else:
    import _polity_instances as instances  # type: ignore[no-redef]
    import _polity_parts as check  # type: ignore[no-redef]

TAGS = ("sparse", "result", "hessian", "distribution", "graph")
_FORMATS = ("csr", "csc", "bsr", "coo", "dia", "lil", "dok")
_SPARSE = tuple(f"{name}_{kind}" for name in _FORMATS for kind in ("array", "matrix"))
_GRAPHS = ("Graph", "DiGraph", "MultiGraph", "MultiDiGraph")
# The parts of scipy that a result may make this side import.
_WITH_RESULTS = ("integrate", "optimize", "stats")
_RESULT_ENDINGS = ("Result", "Results", "Bunch", "ConfidenceInterval")
# The maximum number of items that broadcasting may add to a distribution's parameters.
_MAX_BROADCAST = 100_000
# A frozen distribution has its own copy of its family, and a row of a LIL matrix has two lists.
_FROZEN_BYTES, _LIL_ROW_BYTES = 10_000, 128
# No float can hold a larger integer.
_MAX_PARAMETER_BITS = 1024


def parts_of(value: Any) -> tuple[str, Any] | None:
    """A tag and the parts of an object of scipy or networkx; None for types that cannot travel."""
    kind = type(value)
    name = kind.__name__
    if name in _GRAPHS:
        return "graph", _graph_parts(value)
    if name in _SPARSE:
        return "sparse", [name, [*map(int, value.shape)], _sparse_arrays(value)]
    if name == "LbfgsInvHessProduct":
        return "hessian", [value.sk, value.yk]
    if _is_result(kind) and instances.find_loaded(kind.__module__, name) is kind:
        return _result_parts(value)
    return _distribution_parts(value)


def read(tag: str, parts: Any, budget: check.Budget) -> Any:
    """The object that a tag and its parts stand for."""
    if tag == "graph":
        return _graph(parts, budget)
    if tag == "sparse":
        return _sparse(parts, budget)
    if tag == "distribution":
        return _distribution(parts, budget)
    return {"result": _result, "hessian": _hessian}[tag](parts)


def _sparse_arrays(matrix: Any) -> list[Any]:
    if matrix.format in ("coo", "dok"):
        matrix = matrix.tocoo()
        return [matrix.data, *(getattr(matrix, "coords", None) or (matrix.row, matrix.col))]
    if matrix.format == "dia":
        return [matrix.data, matrix.offsets]
    # LIL stores two lists per row, whereas CSR needs only one number per row.
    matrix = matrix.tocsr() if matrix.format == "lil" else matrix
    used = int(matrix.indptr[-1])
    return [matrix.data[:used], matrix.indices[:used], matrix.indptr]


def _sparse(parts: Any, budget: check.Budget) -> Any:
    """A sparse matrix. Its compiled code reads and writes wherever the positions point."""
    import numpy
    from scipy import sparse

    name, sizes, arrays = check.fields(parts, str, list, list)
    shape = tuple(check.items(sizes, int))
    if name not in _SPARSE or not 0 < len(shape) <= 64 or not all(0 <= n < 2**63 for n in shape):
        raise ValueError("malformed sparse matrix")
    form, kind = name[:3], getattr(sparse, name)
    data, *places = check.items(arrays, numpy.ndarray)
    if data.dtype.kind not in "biufc" or data.ndim != {"dia": 2, "bsr": 3}.get(form, 1):
        raise ValueError("malformed values of a sparse matrix")
    if form == "dia":
        (offsets,) = places
        # The constructor would hash them.
        made = kind(shape, dtype=data.dtype)
        made.data, made.offsets = data, _offsets(offsets, len(data), shape)
        return made
    if form not in ("coo", "dok"):
        _check_compressed(form, shape, data, *places)
        is_lil = form == "lil"
        if is_lil:
            budget.reserve(shape[0] * _LIL_ROW_BYTES, "sparse matrices", "return them as CSR")
        made = (sparse.csr_array if is_lil else kind)((data, *places), shape=shape)
        return kind(made) if is_lil else made
    coordinates = [check.positions(own, 0, n) for own, n in zip(places, shape, strict=True)]
    if form == "dok":
        lists = [own.tolist() for own in coordinates]
        budget.set_of(lists[0] if len(lists) == 1 else [*zip(*lists, strict=True)])
    made = getattr(sparse, f"coo{name[3:]}")((data, tuple(coordinates)), shape=shape)
    return made.asformat(form)


def _offsets(offsets: Any, count: int, shape: tuple[int, ...]) -> Any:
    """The offsets of diagonals, in a type that can hold every position in the matrix."""
    import numpy

    check.positions(offsets, -(2**31), 2**31)
    if len(offsets) != count or not numpy.diff(numpy.sort(offsets)).all():
        raise ValueError("malformed diagonals")
    is_small = max(shape) + int(abs(offsets.astype("i8")).max(initial=0)) < 2**31
    return offsets.astype("i4" if is_small else "i8")


def _check_compressed(form: str, shape: Any, data: Any, indices: Any, starts: Any) -> None:
    rows, columns = shape if len(shape) == 2 else (1, *shape)
    if form == "bsr":
        if rows % data.shape[1] or columns % data.shape[2]:
            raise ValueError("the blocks of a sparse matrix do not fill it")
        rows, columns = rows // data.shape[1], columns // data.shape[2]
    if form == "csc":
        rows, columns = columns, rows
    check.positions(indices, 0, columns)
    check.positions(starts, 0, len(indices) + 1)
    is_whole = len(starts) == rows + 1 and len(data) == len(indices) == starts[-1]
    if not is_whole or starts[0] != 0 or (starts[1:] < starts[:-1]).any():
        raise ValueError("the rows of a sparse matrix do not fit its values")


def _is_result(kind: type) -> bool:
    is_named_tuple = issubclass(kind, tuple) and hasattr(kind, "_fields")
    is_of_scipy = kind.__module__.startswith("scipy.")
    return is_of_scipy and (is_named_tuple or kind.__name__.endswith(_RESULT_ENDINGS))


def _result_parts(result: Any) -> tuple[str, Any] | None:
    """The parts of a scipy result, and the names of its array-namespace attributes (`xp`)."""
    parts = instances.parts_of(result, lambda kind: (kind.__module__, kind.__name__))
    if parts is None:
        return None
    attributes = parts[3]
    spaces = [name for name in attributes if isinstance(attributes[name], types.ModuleType)]
    parts[3] = {name: attributes[name] for name in attributes if name not in spaces}
    return "result", [*parts, spaces]


def _result_class(module: str, name: str) -> type | None:
    package = module.split(".")[1]
    importlib.import_module(f"scipy.{package}" if package in _WITH_RESULTS else "scipy.optimize")
    # Versions of scipy keep a class in different private modules.
    others = (other for other in list(sys.modules) if other.startswith(f"scipy.{package}."))
    found = (instances.find_loaded(one, name) for one in itertools.chain([module], others))
    return next((kind for kind in found if kind is not None and _is_result(kind)), None)


def _result(parts: Any) -> Any:
    import numpy

    module, name, content, attributes, spaces = check.fields(parts, str, str, object, dict, list)
    # numpy follows the standard for arrays by itself.
    attributes |= dict.fromkeys(check.items(spaces, str), numpy)
    if not set(spaces) <= {"_xp", "xp"}:
        raise ValueError(f"malformed {name}")
    return instances.make(_result_class, module, name, content, attributes)


def _hessian(parts: Any) -> Any:
    import numpy
    from scipy.optimize import LbfgsInvHessProduct

    steps, changes = check.fields(parts, numpy.ndarray, numpy.ndarray)
    # Without columns an array can have any number of rows, and each would get a number.
    if (
        steps.ndim != 2
        or len(steps) > steps.size
        or {steps.dtype.kind, changes.dtype.kind} != {"f"}
    ):
        raise ValueError("malformed Hessian")
    with numpy.errstate(all="ignore"):
        return LbfgsInvHessProduct(steps, changes)


def _family(name: Any) -> Any:
    """The family of distributions with this name in `scipy.stats`, or None."""
    from scipy import stats

    found = vars(stats).get(name)
    return found if isinstance(found, stats.rv_continuous | stats.rv_discrete) else None


def _distribution_parts(value: Any) -> tuple[str, Any] | None:
    """The name of a family, and for a frozen distribution its parameters and own generator."""
    if not type(value).__module__.startswith("scipy.stats."):
        return None
    import numpy

    is_frozen = type(value).__name__.endswith("_frozen")
    family = getattr(value, "dist", None) if is_frozen else value
    name = getattr(family, "name", None)
    known = _family(name) if isinstance(name, str) else None
    if known is None or type(known) is not type(family) or not (is_frozen or known is value):
        return None
    if not is_frozen:
        return "distribution", [name]

    def plain(parameter: Any) -> Any:
        return parameter if type(parameter) in (int, float) else numpy.asarray(parameter)[()]

    named = {key: plain(parameter) for key, parameter in value.kwds.items()}
    # The global generator is another one in each task.
    own = None if value.random_state is numpy.random.mtrand._rand else value.random_state
    return "distribution", [name, [*map(plain, value.args)], named, own]


def _distribution(parts: Any, budget: check.Budget) -> Any:
    import numpy

    name, *rest = check.checked(parts, list)
    family = _family(check.checked(name, str))
    if family is None:
        raise ValueError(f"scipy has no distribution {name} here")
    if not rest:
        return family
    generators = (check.NONE, numpy.random.RandomState, numpy.random.Generator)
    arguments, named, generator = check.fields(rest, list, dict, generators)
    parameters = [*arguments, *named.values()]
    if not all(map(_is_parameter, parameters)):
        raise ValueError("malformed parameters of a distribution")
    shapes = [numpy.shape(one) for one in parameters]
    # An empty axis counts as 1: broadcasting can build a huge array before an empty one.
    nonempty = [tuple(max(n, 1) for n in shape) for shape in shapes]
    whole = math.prod(numpy.broadcast_shapes(*nonempty))
    if whole > sum(map(math.prod, shapes)) + _MAX_BROADCAST:
        raise ValueError("the parameters of a distribution have too many combinations")
    # This one takes each probability as a parameter of its own.
    if name == "poisson_binom" and whole > _MAX_BROADCAST:
        raise ValueError("the distribution has too many parameters")
    budget.reserve(_FROZEN_BYTES + 8 * whole, "distributions", "return their parameters instead")
    frozen = family(*arguments, **named)
    if generator is not None:
        frozen.random_state = generator
    return frozen


def _is_parameter(value: Any) -> bool:
    """Whether a value consists of numbers of a fixed size, because broadcasting copies them."""
    import numpy

    if isinstance(value, numpy.generic | numpy.ndarray):
        return value.dtype.kind in "biufc"
    if isinstance(value, int):
        return value.bit_length() <= _MAX_PARAMETER_BITS
    return isinstance(value, float)


def _graph_parts(graph: Any) -> list[Any]:
    """Each node lists its neighbours in their order, on which the results of algorithms depend."""
    numbers = {node: number for number, node in enumerate(graph)}
    is_directed, is_multi = graph.is_directed(), graph.is_multigraph()
    places: dict[tuple[int, int], int] = {}
    edges: list[Any] = []

    def listed(adjacency: Any, *, is_reversed: bool) -> list[list[int]]:
        """For each node the number of a neighbour and of the edge to it, in turn."""
        rows: list[list[int]] = []
        for node, own in numbers.items():
            rows.append([])
            for neighbour, data in adjacency[node].items():
                other = numbers[neighbour]
                swaps = is_reversed if is_directed else other < own
                place = places.setdefault((other, own) if swaps else (own, other), len(edges))
                if place == len(edges):
                    edges.append({key: dict(data[key]) for key in data} if is_multi else dict(data))
                rows[-1] += other, place
        return rows

    sides = [listed(graph.adj, is_reversed=False)]
    if is_directed:
        sides.append(listed(graph.pred, is_reversed=True))
    nodes = {node: dict(data) for node, data in graph.nodes.items()}
    return [type(graph).__name__, dict(graph.graph), nodes, edges, sides]


def _graph(parts: Any, budget: check.Budget) -> Any:
    import networkx

    name, attributes, nodes, edges, sides = check.fields(parts, str, dict, dict, list, list)
    if name not in _GRAPHS:
        raise ValueError(f"unknown kind of graph: {name}")
    graph = getattr(networkx, name)()
    check.items([*nodes.values(), *edges], dict)
    graph.graph, graph._node = attributes, nodes
    labels = [*nodes]
    names = ["_adj", "_pred"] if graph.is_directed() else ["_adj"]
    for side, rows in zip(names, sides, strict=True):
        adjacency = []
        for _, row in zip(labels, check.checked(rows, list), strict=True):
            neighbours = [labels[number] for number in check.items(row, int)[::2]]
            adjacency.append(budget.dictionary(neighbours, [edges[at] for at in row[1::2]]))
        # networkx has no public way to give each node its own order of neighbours.
        setattr(graph, side, budget.dictionary(labels, adjacency))
    return graph
