"""Scripts and functions in the real interpreter, on a real node."""

import errno
import json
import os
import random
import re
import signal
import subprocess
from pathlib import Path

import functions_of_caller as caller
import own_package
import pytest
import second_module

import polity
from polity import _node, _standing


@pytest.fixture
def script(node, tmp_path, monkeypatch):
    """A script with a module beside it, in the working directory."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "means.py").write_text(
        "import sys\nimport columns\n"
        "means = columns.means(sys.argv[1])\n"
        "print('mean', *means, sep='\\n', file=open('means.csv', 'w'), flush=True)\n"
    )
    (tmp_path / "columns.py").write_text(
        "import csv\nfrom statistics import mean\n"
        "def means(name):\n"
        "    names, *rows = csv.reader(open(name))\n"
        "    return [mean(map(float, column)) for column in zip(*rows)]\n"
    )
    (tmp_path / "a b.csv").write_text("x,y\n1,2\n3,4\n")
    (tmp_path / "c.csv").write_text("x,y\n5,6\n")
    (tmp_path / "empty.csv").write_text("")
    return "means.py"


def test_a_script_runs_once_for_each_file(script):
    pytest.importorskip("pandas")
    table = polity.run(script, each=["a b.csv", "c.csv"], progress=False).table()
    assert list(table["task"]) == ["a b.csv", "a b.csv", "c.csv", "c.csv"]
    assert list(table["mean"]) == [2, 3, 5, 6]


def test_a_table_can_leave_out_what_failed(script):
    pytest.importorskip("pandas")
    job = polity.run(script, each=["a b.csv", "empty.csv"], progress=False)
    with pytest.raises(polity.TaskError, match="skip_failed"):
        job.table()
    assert list(job.table(skip_failed=True)["mean"]) == [2, 3]


def test_a_failed_script_shows_its_traceback(script):
    (result,) = polity.run(script, each="empty.csv", progress=False)
    assert result.exit_code == 1
    with pytest.raises(polity.TaskError, match=r'means\.py", line 3, in <module>'):
        result.check()


def test_functions_run_in_a_pool(node):
    with polity.Executor() as pool:
        expected = (9, {"calls": [1, 2]}, ["a", "b"], 2020, 2, True)
        assert pool.submit(caller.uses_everything, 2).result() == expected
        assert list(pool.map(caller.fib, range(20), chunksize=10))[-1] == 4181
        assert type(pool.submit(caller.fails, 0).exception()) is ZeroDivisionError
    assert pool.job.verify().pinned


def test_an_error_cancels_the_rest_of_a_map_and_the_job_verifies(node):
    def work(number):
        return sum(1 / number for _ in range(100))

    with polity.Executor(1) as pool:
        results = pool.map(work, [1, 0, *range(1, 200)], chunksize=1)
        assert next(results) == 100
        with pytest.raises(ZeroDivisionError):
            next(results)
    # The first task has no calls.
    tasks = pool.job.results()
    assert all(task.ok for task in tasks[:3])
    assert sum(task.why == "it was cancelled" for task in tasks) > 100
    assert pool.job.verify().pinned


def test_calls_have_their_options_modules_and_files(node, tmp_path, monkeypatch):
    def work():
        Path("parts").mkdir()
        Path("parts/a.txt").write_text(os.environ["GIVEN"] + os.getenv("FORGOTTEN", ""))
        return own_package.half(4), Path.cwd().name

    monkeypatch.setenv("FORGOTTEN", "x")
    monkeypatch.setattr(second_module, "FACTOR", 5)
    with polity.Executor() as earlier:
        earlier.submit(abs, 1)
    options = {"env": {"GIVEN": "{a}"}, "output": tmp_path, "after": earlier.job}
    with pytest.warns(RuntimeWarning, match="FORGOTTEN"), polity.Executor(**options) as pool:
        assert pool.submit(work).result() == (5, "")
    assert (tmp_path / "parts/a.txt").read_text() == "{a}"


def test_equal_calls_have_different_random_numbers(node):
    with polity.Executor() as pool:
        assert len(set(pool.map(lambda _: random.random(), [None] * 4))) == 4


def test_calls_go_on_when_the_node_is_started_again(node):
    def count(to):
        return sum(1 for _ in range(to))

    with polity.Executor() as pool:
        assert pool.submit(count, 1).result() == 1
        futures = [pool.submit(count, 300_000 + n) for n in range(4)]
        futures[0].result()
        process = json.loads((node / "api.json").read_text())["run"]["process"]["pid"]
        os.kill(process, signal.SIGKILL)
        assert pool.submit(count, 2).result() == 2
        assert [future.result() - 300_000 for future in futures] == [0, 1, 2, 3]
        subprocess.run([_node.program(), "down", "--force"], check=True, capture_output=True)
        # A call that is sent now waits for the node.
        future = pool.submit(count, 3)
        subprocess.run([_node.program(), "job", "list"], check=True, capture_output=True)
        assert future.result() == 3
    assert len(pool.jobs) == 1
    assert pool.job.verify().pinned


def test_an_order_is_renewed_before_it_expires(node, monkeypatch):
    # The time for new calls is over at once.
    monkeypatch.setattr(_standing, "_OPEN_SHARE", 0)
    with polity.Executor() as pool:
        early = pool.submit(lambda: sum(1 for _ in range(300_000)))
        assert pool.submit(abs, -2).result() == 2
        assert early.result() == 300_000
        pool.job.cancel()
        pool.job.wait()
        assert pool.submit(abs, -3).result() == 3
    assert len(pool.jobs) > 3
    for job in pool.jobs:
        assert job.verify().pinned


def test_an_error_of_the_system_has_the_number_that_it_has_here(node):
    with polity.Executor() as pool:
        error = pool.submit(open, "missing.csv").exception()
    assert (type(error), error.errno) == (FileNotFoundError, errno.ENOENT)
    assert error.filename == "missing.csv"


@pytest.mark.scientific
def test_arrays_and_tables_travel(node):
    numpy, pandas = pytest.importorskip("numpy"), pytest.importorskip("pandas")
    table = pandas.DataFrame({"a": [1.0, 2.0], "b": ["x", "y"]})
    with polity.Executor() as pool:
        square = pool.submit(numpy.matmul, numpy.eye(2), numpy.ones((2, 2))).result()
        assert (square == numpy.ones((2, 2))).all()
        assert pool.submit(len, table).result() == 2
        turned = pool.submit(lambda t: t.sort_values("a", ascending=False), table).result()
        typed = table.assign(
            c=table["b"].astype("category"), t=pandas.to_datetime(["2020-07-01"] * 2, utc=True)
        )
        returned = pool.submit(lambda t: t, typed).result()
        error = pool.submit(numpy.linalg.inv, numpy.zeros((2, 2))).exception()
    assert list(turned["b"]) == ["y", "x"]
    assert list(returned.dtypes.astype(str)) == list(typed.dtypes.astype(str))
    assert (returned == typed).all(axis=None)
    assert type(error) is numpy.linalg.LinAlgError


@pytest.mark.scientific
def test_a_script_draws_figures(node, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "draw.py").write_text(
        "import pandas\n"
        "figure = pandas.DataFrame({'a': [1, 3, 2]}).plot(title='A title').figure\n"
        "figure.savefig('a.png')\nfigure.savefig('a.pdf')\n"
    )
    (result,) = polity.run("draw.py", progress=False)
    assert result.check().files["a.png"].read().startswith(b"\x89PNG")
    assert result.files["a.pdf"].read().startswith(b"%PDF")


def write_notebook(path, *sources, outputs=()):
    cells = [{"cell_type": "code", "source": text, "outputs": [*outputs]} for text in sources]
    path.write_text(json.dumps({"nbformat": 4, "cells": cells}), encoding="utf-8-sig")


def test_a_notebook_runs_for_each_file_and_again_after_its_outputs_changed(
    script, tmp_path, capsys
):
    cells = ["%matplotlib inline\nimport sys, columns", "%time columns.means(sys.argv[1])"]
    write_notebook(tmp_path / "means.ipynb", *cells)
    job = polity.run("means.ipynb", each=["a b.csv", "c.csv"], output="out", progress=False)
    assert [result.check().stdout for result in job.results()] == ["[2.0, 3.0]\n", "[5.0, 6.0]\n"]
    left_out, unmeasured = capsys.readouterr().err.splitlines()
    assert re.fullmatch(r"Note from 2 tasks: means\.ipynb: .*inline \(cell 1\)", left_out)
    assert unmeasured.endswith("%time (cell 2)")
    write_notebook(tmp_path / "means.ipynb", *cells, outputs=["other"])
    rerun = ["--rerun", "--inputs", ".", "--task", "c.csv"]
    done = _node.command("verify", "out", "--details", *rerun)
    assert "1 of 1 task gave the same result" in done.stdout, done.stderr


def test_a_wrong_notebook_is_refused_before_anything_is_sent(script, tmp_path):
    write_notebook(tmp_path / "a.ipynb", "!ls", "x = (")
    with pytest.raises(SyntaxError, match=r"a\.ipynb, cell 2"):
        polity.run("a.ipynb")
    (tmp_path / "a.ipynb").write_text("print(1)")
    with pytest.raises(polity.UsageError, match=r"^a\.ipynb: this is not a notebook.*\n  if it is"):
        polity.run("a.ipynb")


def test_a_missing_module_or_file_name_gets_advice_that_helps(script, tmp_path):
    def advice(script, **options):
        (result,) = polity.run(script, progress=False, **options)
        return result.error() and result.error().next

    (tmp_path / "lib").mkdir()
    (tmp_path / "lib/near.py").write_text("")
    (tmp_path / "a.py").write_text("import near\nimport far")
    assert advice("a.py").endswith("add: inputs=['lib/near.py']")
    assert "module far; if its package has compiled" in advice("a.py", inputs=["lib/near.py"])
    assert "add '{}'" in advice(script, each="c.csv", args=["--n=3"])
    assert advice(script, each="empty.csv", args=["{}", "--n=3"]) is None
