"""The users' interpreter gives what native Python gives, or an error."""

import json
from pathlib import Path

import pytest

import polity

pytestmark = pytest.mark.scientific

HERE = Path(__file__).parent
EXPECTED = json.loads((HERE / "idioms.json").read_text())
# Native numpy has room for these numbers. Here they must not wrap around.
TOO_LARGE = [
    "positions *= 100_000",
    "np.dot(positions, positions)",
    "np.multiply.outer(positions[-2:], positions[-2:])",
    "np.sum(np.tile(positions, 2), dtype=np.intp)",
    "np.repeat([1], np.array([2**32 + 1]))",
    "np.random.geometric(1e-15)",
]


@pytest.fixture(scope="module")
def idioms(node):
    (result,) = polity.run(HERE / "idioms.py", progress=False)
    return json.loads(result.check().stdout)


@pytest.mark.parametrize("name", EXPECTED)
def test_an_idiom_gives_the_value_of_native_python(idioms, name):
    assert "Traceback" not in str(EXPECTED[name])
    assert idioms[name] == EXPECTED[name]


def test_every_idiom_has_an_expected_value(idioms):
    assert list(idioms) == list(EXPECTED)


def test_a_number_that_cannot_get_64_bits_is_an_error(node, tmp_path):
    script = tmp_path / "large.py"
    script.write_text(
        f"""\
import numpy as np
for statement in {TOO_LARGE!r}:
    positions = np.argsort(np.arange(60_000))
    try:
        exec(statement)
    except OverflowError:
        print(statement)
"""
    )
    (result,) = polity.run(script, progress=False)
    assert result.check().stdout.splitlines() == TOO_LARGE
