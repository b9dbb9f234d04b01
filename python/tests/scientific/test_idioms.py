"""The users' interpreter gives what native Python gives, or an error."""

import json
from pathlib import Path

import pytest

import polity

pytestmark = pytest.mark.scientific

HERE = Path(__file__).parent
EXPECTED = json.loads((HERE / "idioms.json").read_text())
# These statements must fail instead of wrapping around.
TOO_LARGE = [
    "positions *= 100_000",
    "np.dot(positions, positions)",
    "positions *= np.array([100_000])",
    "positions[:] = np.arange(60_000) ** 2",
    "np.einsum('i,i', positions, positions, dtype=np.intp)",
    "np.add.at(positions, [0, 0, 0], 10**9)",
    "np.multiply.at(positions, [-1], positions[-1])",
    "np.multiply.outer(positions[-2:], positions[-2:])",
    "np.sum(np.tile(positions, 2), dtype=np.intp)",
    "np.repeat([1], np.array([2**32 + 1]))",
    "np.random.geometric(1e-15)",
    "np.random.binomial(2 * 10**9, 0.5)",
    "np.random.hypergeometric(15 * 10**8, 15 * 10**8, 10**5)",
    "np.arange(3)[np.array([2**32 + 1])]",
    "positions[np.array([0, 1])] = np.array([1, 2**32])",
    "positions[positions < 2] = np.array([1, 2**32])",
    "positions[:1] = np.array([2**31], np.uint32)",
    "positions[:1] = np.array([2**32], np.uint64)",
    "positions[:1] = pd.Series([2**32])",
    "positions[:1] = pd.Series([2**32], dtype='Int64')",
    "positions += pd.Series(np.full(60_000, 2**32))",
    "masked = np.ma.array(positions); masked += np.array([2**32])",
    "np.add.at(positions, [0, 0], [np.intp(2**30)] * 2)",
    # numpy converts indices in buffers, and only a later buffer has the large one.
    "positions[np.append(positions, 2**32)]",
    "positions[np.append(positions, 2**32)] = 0",
    "positions[:, None][np.append(positions, 2**32), [0]]",
    "np.add.at(positions, np.append(positions, 2**32), 1)",
    "from scipy.stats import qmc; qmc.discrepancy(np.zeros((2**16, 1)))",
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
import numpy as np, pandas as pd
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


@pytest.mark.parametrize(
    "call",
    [
        "np.multiply(counts, np.array([100_000]), out=counts)",
        "np.insert(counts, 0, np.array([2**32]))",
    ],
)
def test_a_function_that_wraps_a_number_around_says_so(node, tmp_path, call):
    script = tmp_path / "wrap.py"
    script.write_text(f"import numpy as np\ncounts = np.bincount([0] * 100_000)\n{call}")
    (result,) = polity.run(script, progress=False)
    assert ["wrapped around" in note for note in result.check().notes] == [True]


def test_a_merge_with_too_many_rows_says_why(node, tmp_path):
    script = tmp_path / "merge.py"
    script.write_text(
        "import pandas as pd\nkeys = pd.DataFrame({'a': [0] * 2**16})\nkeys.merge(keys)"
    )
    (result,) = polity.run(script, progress=False)
    assert "MemoryError: the merge would produce 4,294,967,296 rows" in result.stderr
