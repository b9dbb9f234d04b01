"""Sparse matrices, results and distributions of scipy, and graphs travel in both directions."""

import os
import subprocess
import sys
from decimal import Decimal
from pathlib import Path

import functions_of_caller as caller
import networkx
import numpy
import pandas
import pytest
from numpy.random import rand
from scipy import integrate, optimize, sparse, stats
from scipy.stats import norm

import polity
from polity import _environment, _names, _values

DENSE = numpy.array([[0, 1.5, 0, 0], [2, 0, 0, 3]])


def again(value):
    read = _values.decode(_values.encode(value))
    assert type(read) is type(value)
    return read


@pytest.mark.parametrize("form", ["csr", "csc", "bsr", "coo", "dia", "lil", "dok"])
@pytest.mark.parametrize("kind", ["array", "matrix"])
def test_sparse_matrices_survive(form, kind):
    for dense in (DENSE, DENSE.T.astype("i1"), DENSE * 0):
        read = again(getattr(sparse, f"{form}_{kind}")(dense))
        numpy.testing.assert_array_equal(read.toarray(), dense, strict=True)


def test_a_large_sparse_matrix_stays_small():
    read = again(sparse.coo_array(([1.0], ([2**40], [5])), shape=(2**41, 2**41)))
    assert (read.row.tolist(), read.col.tolist()) == ([2**40], [5])


def results_of_scipy():
    x, y = [1.0, 2.0, 4.0, 8.0, 9.0], [2.0, 1.0, 5.0, 6.0, 11.0]
    return [
        optimize.minimize(lambda v: (v[0] - 1) ** 2, [0.0]),
        optimize.minimize(lambda v: (v[0] - 1) ** 2, [0.0], bounds=[(-2, 2)]),
        stats.ttest_1samp(x, 0),
        stats.pearsonr(x, y),
        stats.linregress(x, y),
        stats.binomtest(3, 10),
        integrate.solve_ivp(lambda _, v: -v, (0, 1), [1.0]),
        optimize.root_scalar(lambda v: v - 1, bracket=(0, 3)),
        stats.describe(x),
        stats.bootstrap([x], numpy.mean, n_resamples=20, method="basic", rng=1),
        optimize.linprog([1], bounds=[(1, 2)]),
    ]


def numbers_of(results):
    free, bounded, test, pearson, line, binomial, ode, root, described, drawn, linear = results
    return [
        *free.x, *bounded.hess_inv.todense()[0], *test, test.df, *test.confidence_interval(),
        *pearson.confidence_interval(), *line, line.intercept_stderr, *binomial.proportion_ci(),
        ode.y[0, -1], root.root, described.mean, *drawn.confidence_interval,
        linear.lower.marginals[0],
    ]  # fmt: skip


def test_results_of_scipy_survive():
    results = results_of_scipy()
    assert numbers_of(map(again, results)) == numbers_of(results)


def test_the_part_of_a_result_that_cannot_travel_is_named():
    result = integrate.solve_ivp(lambda _, v: -v, (0, 1), [1.0], dense_output=True)
    with pytest.raises(_values.NotPlainError, match=r"OdeResult with a .*OdeSolution"):
        _values.encode(result)


def test_distributions_survive():
    for frozen in (stats.norm(1, scale=2), stats.binom(10, [0.25, 0.5]), stats.gamma(a=2.0)):
        numpy.testing.assert_array_equal(again(frozen).cdf(3), frozen.cdf(3))
    assert again(stats.norm) is stats.norm


@pytest.mark.parametrize("kind", ["Graph", "DiGraph", "MultiGraph", "MultiDiGraph"])
def test_graphs_survive_with_the_order_of_their_neighbours(kind):
    graph = getattr(networkx, kind)(name="roads")
    graph.add_nodes_from([3, "a", (1, 2), "alone"], size=1)
    graph.add_edges_from([((1, 2), "a"), (3, "a"), (3, 3), ("a", 3)], weight=0.5)
    for value in (graph, graph.subgraph([3, "a"])):
        read = again(value)
        assert networkx.utils.graphs_equal(read, value)
        assert [[*read[node]] for node in read] == [[*value[node]] for node in value]
    read.remove_node(3)
    assert [*read.degree] == [("a", 0)]


def uses_everything(*values):
    from mpl_toolkits import mplot3d  # noqa: F401

    return describe(*values), results_of_scipy(), values[:3]


def describe(matrix, graph, frozen, several, table):
    return [
        (matrix @ matrix.T).toarray().tolist(),
        [node.a for node in networkx.shortest_path(graph, caller.Pair(1), caller.Pair(2))],
        round(float(frozen.cdf(1) + norm.cdf(0) + several.pdf([0, 0])), 9),
        (str(table["price"].sum()), table.attrs),
        rand() != rand(),
    ]


ARGUMENTS = [
    sparse.csr_array(DENSE),
    networkx.path_graph([caller.Pair(1), caller.Pair(3), caller.Pair(2)]),
    stats.expon(scale=2),
    stats.multivariate_normal([0, 1], [[2, 0], [0, 1]]),
    pandas.DataFrame({"price": [Decimal("1.10"), Decimal("2.20")]}),
]


def test_arguments_can_hold_any_object_that_travels(stand_in):
    stand_in.has_packages = True
    with polity.Executor() as pool:
        assert pool.submit(describe, *ARGUMENTS).result() == describe(*ARGUMENTS)


@pytest.mark.scientific
def test_they_travel_between_versions(node):
    with polity.Executor() as pool:
        described, results, returned = pool.submit(uses_everything, *ARGUMENTS).result()
    assert described == describe(*ARGUMENTS)
    assert numbers_of(results) == pytest.approx(numbers_of(results_of_scipy()), rel=1e-5)
    matrix, graph, frozen = returned
    assert (matrix.toarray() == DENSE).all()
    assert networkx.utils.graphs_equal(graph, ARGUMENTS[1])
    assert frozen.mean() == 2


@pytest.mark.scientific
def test_every_module_of_the_interpreter_is_known(node):
    def modules():
        import pkgutil

        # A package without `__init__.py` is not listed.
        import mpl_toolkits

        found = {module.name for module in pkgutil.iter_modules()} | {mpl_toolkits.__name__}
        found = {name for name in found.union(sys.builtin_module_names) if name[0] != "_"}
        return found & sys.stdlib_module_names, found - sys.stdlib_module_names - {
            *sys.builtin_module_names
        }

    with polity.Executor() as pool:
        standard, found = pool.submit(modules).result()
    assert standard == {*_names.STANDARD.split()}
    # `host` is for programs that embed the interpreter, and users have modules with that name.
    assert found - {"host"} == _environment.INSTALLED_MODULES


@pytest.mark.scientific
def test_a_large_result_needs_a_higher_limit(node):
    with polity.Executor(output_limit="100M") as pool:
        assert pool.submit(numpy.zeros, 9_000_000).result().shape == (9_000_000,)


@pytest.mark.scientific
def test_each_pool_has_new_random_numbers_and_each_run_the_same(node, tmp_path):
    (tmp_path / "rounds.py").write_text(
        "import numpy, polity\n"
        "for _ in range(2):\n"
        "    with polity.Executor() as pool:\n"
        "        print(pool.submit(numpy.random.rand).result())\n"
    )
    environment = {**os.environ, "PYTHONPATH": str(Path(polity.__file__).parents[1])}
    command = [sys.executable, "rounds.py"]
    first, second = (
        subprocess.check_output(command, cwd=tmp_path, env=environment).split() for _ in range(2)
    )
    assert first == second
    assert len(set(first)) == 2
