"""numpy and scipy use the node's kernel for their products."""

from pathlib import Path

import pytest

import polity

pytestmark = pytest.mark.scientific


def test_products_and_factorisations_are_right(node):
    [result] = polity.run(Path(__file__).with_name("products.py"), progress=False).results()
    assert result.stdout == "equal\n", result.stderr


def test_large_products_cost_less_fuel_than_any_loop_could(node, tmp_path):
    script = tmp_path / "large.py"
    script.write_text(
        """\
import numpy
for dtype in "fd":
    a = numpy.ones((1000, 1000), dtype)
    print((a @ a)[7, 9], (a @ a.T)[7, 9])
"""
    )
    [result] = polity.run(script, fuel=2 * 10**9, progress=False).results()
    assert result.stdout.split() == ["1000.0"] * 4, result.stderr
