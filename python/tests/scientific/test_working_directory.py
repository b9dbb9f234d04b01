"""A script sees its author's files under its author's paths, or the author learns why not."""

import json
import os
import subprocess
import textwrap
from pathlib import Path

import pytest

import polity

pytestmark = pytest.mark.scientific

MISSED = "is on this machine, but the program did not get it. Add: --input"


@pytest.fixture
def write(node, tmp_path, monkeypatch):
    """Writes a file in a directory that already has some data."""
    monkeypatch.chdir(tmp_path)

    def write_file(path, text="x\n1\n"):
        Path(path).parent.mkdir(parents=True, exist_ok=True)
        Path(path).write_text(textwrap.dedent(text))

    for path in ("data/a.csv", "results/step1/b.csv", "exclude.txt"):
        write_file(path)
    return write_file


def command(line):
    """Runs `polity`, and returns its stdout, and its stderr in one line."""
    done = subprocess.run(
        [os.environ["POLITY"], *line.split()], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    assert "[polity report]" not in done.stderr + done.stdout
    return done.stdout, " ".join(done.stderr.split())


def test_every_walk_finds_each_input_once_under_its_path(write):
    write("lib/tools.py", "VALUE = 7")
    write("out/c.csv")
    write("tmp/d.csv")
    write(
        "walk.py",
        """
        import glob, os, pathlib, tools
        found = sorted(glob.glob("**/*.csv", recursive=True))
        assert found == sorted(map(str, pathlib.Path().rglob("*.csv")))
        walked = [f"{top[2:]}/{name}" for top, _, names in os.walk(".") for name in names]
        assert found == sorted(path for path in walked if path.endswith(".csv"))
        assert all(map(os.path.isfile, ["a.csv", "step1/b.csv", "/in/step1/b.csv"]))
        print(*found, tools.VALUE)
        open("results/step1/new.txt", "w").close()
        """,
    )
    inputs = ["data/a.csv", "results/step1", "lib/tools.py", "out", "tmp"]
    expected = "data/a.csv out/c.csv results/step1/b.csv tmp/d.csv 7\n"
    (result,) = polity.run("walk.py", inputs=inputs, progress=False).results()
    assert (result.check().stdout, result.stderr) == (expected, "")
    assert list(result.files) == ["results/step1/new.txt"]
    for options in ("-o public --save jobs.toml", "-o private --private"):
        assert command(f"run walk.py --input {' '.join(inputs)} {options}")[0] == expected
    report, _ = command("verify public --rerun --inputs . --details")
    assert "step1 is listed as results/step1" in " ".join(report.split())


def test_the_path_of_an_input_changes_no_random_number(write):
    write("draw.py", "import os, random; print(random.random(), os.path.isdir('data'))")
    placed, _ = command("run draw.py --input data/a.csv -o placed")
    named, _ = command(f"run draw.py --input {Path('data/a.csv').absolute()} -o named")
    assert placed.endswith(" True\n")
    assert named == placed.replace("True", "False")


def test_a_job_file_keeps_the_paths_wherever_it_is_saved(write):
    write("read.py", "print(len(open('data/a.csv').read()))")
    Path("jobs").mkdir()
    assert command("run read.py --input data/a.csv -o o --save jobs/read.toml")[0] == "4\n"
    os.chdir("results")
    assert command("run ../jobs/read.toml")[0] == "4\n"


@pytest.mark.parametrize(
    ("lookup", "missed"),
    [
        ("os.path.exists('exclude.txt')", f"exclude.txt {MISSED} exclude.txt"),
        ("Path('exclude.txt').is_file()", f"exclude.txt {MISSED} exclude.txt"),
        ("list(os.walk('data'))", f"data {MISSED} data"),
        ("glob.glob('results/step1/*.csv')", f"results/step1/b.csv {MISSED} results"),
        ("list(Path('data').rglob('*.csv'))", f"data/a.csv {MISSED} data"),
        ("os.path.exists('nowhere'), glob.glob('*.none')", None),
        ("os.path.exists('data') or os.makedirs('data/new')", None),
    ],
)
def test_a_file_that_did_not_travel_is_named_after_a_success(write, lookup, missed):
    write("look.py", f"import glob, os\nfrom pathlib import Path\n{lookup}")
    _, printed = command("run look.py -o o")
    assert missed in printed if missed else MISSED not in printed
    assert command("job logs last --stderr")[0] == ""


@pytest.mark.parametrize("search", ["glob.glob('*.csv')", "os.listdir()"])
def test_a_search_for_the_name_of_a_placed_input_gets_a_note(write, search):
    write("old.py", f"import glob, os\n{search}")
    (result,) = polity.run("old.py", inputs="data/a.csv", progress=False).results()
    (note,) = result.check().notes
    assert "missed a.csv" in note


def test_only_a_parameter_that_no_task_reads_is_named(write):
    write("fit.py", "import os; os.getenv('read')")
    _, printed = command("run fit.py --param alpha=1,2 --param read=a --param k=b --arg x{k} -o o")
    assert "No task reads the parameter alpha, so" in printed
    assert "No task reads" not in command("run fit.py --param read=1,2 --array 2 -o p")[1]


def test_parameters_replace_the_values_of_a_notebooks_cell(write):
    cells = [
        {"cell_type": "code", "source": "alpha = 0.5", "metadata": {"tags": ["parameters"]}},
        {"cell_type": "code", "source": "alpha"},
    ]
    write("nb.ipynb", json.dumps({"nbformat": 4, "cells": cells}))
    values, printed = command("run nb.ipynb --param alpha=1,b -o o --collect -")
    assert values == "1\n'b'\n"
    assert "No task reads" not in printed
    command("verify o --rerun --inputs .")
    (result,) = polity.run("nb.ipynb", params={"alpha": None}, progress=False).results()
    assert result.check().stdout == ""
