"""Jobs that read the results of earlier jobs."""

from pathlib import Path

import pytest

import polity
from polity import _files


@pytest.fixture(autouse=True)
def _scripts(node, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("one.py").write_text("import os\nopen('a', 'w').close()\nprint(1 / int(os.environ['x']))")
    Path("two.py").write_text(
        "import os\nos.chdir('/in')\n"
        "print(*sorted(f'{d}/{f}' for d, _, names in os.walk('.') for f in names if d != '.'))"
    )


def run(script, **options):
    return polity.run(script, verify="single", progress=False, **options)


def found(**options):
    return [result.check().stdout.strip() for result in run("two.py", **options).results()]


def test_a_job_gives_its_results():
    first = run("one.py", params={"x": [1, 2]})
    assert found(inputs=first) == ["./results/x=1/a ./results/x=2/a"]
    assert found(each=[first]) == ["./x=1/a", "./x=2/a"]


def test_failed_and_edited_results_stop_the_next_job():
    first = run("one.py", params={"x": [0, 1]}, output="step")
    with pytest.raises(polity.UsageError, match=r"(?s)1 of 2 tasks in step.*skip_failed=True"):
        found(inputs=first)
    with pytest.warns(RuntimeWarning, match="x=0"):
        assert found(inputs=first, skip_failed=True) == ["./step/x=1/a"]
    Path("step/x=1/a").write_text("edited")
    for path in ("step/x=1", "step/x=1/a"):
        with pytest.raises(polity.UsageError, match=r"(?s)were changed.*allow_unverified=True"):
            _files.shared(path)
