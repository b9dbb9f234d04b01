"""The faster functions that Polity links into the interpreter give the right values."""

from pathlib import Path

import pytest

import polity

pytestmark = pytest.mark.scientific


def test_they_agree_with_slower_ways(node):
    script = Path(__file__).with_name("replaced_functions.py")
    [result] = polity.run(script, progress=False).results()
    assert result.stdout == "equal\n", result.stderr


def test_they_cost_less_fuel_than_the_published_functions(node, tmp_path):
    script = tmp_path / "large.py"
    script.write_text(
        """\
import numpy
values = numpy.arange(1_000_000.0)
for _ in range(10):
    values = numpy.log(values + values + 1)
print(values[0])
"""
    )
    [result] = polity.run(script, fuel=5 * 10**8, progress=False).results()
    assert result.stdout == "0.0\n", result.stderr


def test_sorting_many_indices_needs_no_more_memory_than_numpy(node, tmp_path):
    script = tmp_path / "many.py"
    script.write_text("import numpy\nprint(numpy.arange(15_000_000).argsort()[-1])\n")
    [result] = polity.run(script, memory="290M", progress=False).results()
    assert result.stdout == "14999999\n", result.stderr
