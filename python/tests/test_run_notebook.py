"""The runner of notebooks does with cells what Jupyter does, here in the Python of the tests."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

import polity

RUNNER = (Path(__file__).parent.parent / "tools/run_notebook.py").read_text()


@pytest.fixture
def run(tmp_path):
    def run(*cells, may_fail=()):
        sources = [(at, cell, at in may_fail) for at, cell in enumerate(cells, 1)]
        (tmp_path / "a.ipynb").write_text(f"{RUNNER}\nmain({sources!r})\n")
        command = [sys.executable, "a.ipynb"]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120)

    return run


@pytest.mark.parametrize(
    ("cells", "printed"),
    [
        (["1\n'a'", "None", "2;  # hidden", "_ * 2", "display(3, 'b')"], "'a'\n'aa'\n3\n'b'\n"),
        (["%time x = 2\ny = %time x + 1", "%%time\nz = x * y", "%time z"], "6\n"),
        (
            [
                "a = []",
                "%timeit -n 1 -r3 a.append(1); a = 0",
                "%%timeit b = 2\na += [b]\na = 0",
                "a",
            ],
            "[1, 2]\n",
        ),
        (["for i in (1, 2):\n    !echo {i}\n    %time print(i)\nif i:\n    %ls"], "1\n2\n"),
        (["x = (7\n% 4\n!= 3)\ny = 7 \\\n% 4\nx, y"], "(False, 3)\n"),
        (
            ["print('''a\n%time b\n!c\nd?''')  # it's\n!e\nprint('x = %s' % 1)"],
            "a\n%time b\n!c\nd?\nx = 1\n",
        ),
        (["!pip install \\\n  a's\nlen?\n??len\n1  # why?"], "1\n"),
        (["%%bash\nexit 1", "pip install x", "ls", "ls = 4", "ls"], "4\n"),
        (["%%capture seen\n%%time\nprint(1)", "seen.stdout"], "'1\\n'\n"),
        (["%%writefile b.py\nx = 5", "import b\nb.x", "%run b.py", "x"], "5\n5\n"),
        (["%env A=b c\nimport os\nos.environ['A']"], "'b c'\n"),
        (["%timeit print(1,\n   2)\n3"], "1 2\n3\n"),
        (["  x = 1\r\n  x"], "1\n"),
        (["import asyncio\nawait asyncio.sleep(0, 8)"], "8\n"),
        (["def f(x: int): pass\nf.__annotations__"], "{'x': <class 'int'>}\n"),
        (["from __future__ import annotations", "def f(x: Later): pass"], ""),
        (["import pickle\nclass A: x = 1", "pickle.loads(pickle.dumps(A())).x"], "1\n"),
        (["from IPython.display import HTML, display\ndisplay(HTML('<b>'))"], "<b>\n"),
    ],
)
def test_cells_print_what_jupyter_shows(run, cells, printed):
    done = run(*cells)
    assert (done.returncode, done.stdout) == (0, printed), done.stderr


def test_what_is_left_out_is_named_with_its_cell(run):
    assert run("%matplotlib inline\n%time 1", "%%sql\nselect 1", "!ls").stderr.splitlines() == [
        "polity: a.ipynb: these lines need IPython or a shell, and were left out: "
        "%matplotlib inline (cell 1), %%sql with its cell (cell 2), !ls (cell 3)",
        "polity: a.ipynb: the code of these magics runs once, and is not measured: %time (cell 1)",
    ]


def test_the_value_of_a_shell_command_cannot_be_used(run):
    done = run("names = ['old']", "names = !ls", "for name in names: print(name)")
    assert (done.returncode, done.stdout) == (1, "")
    assert "RuntimeError: this value comes from `!ls`, which was left out" in done.stderr


def test_a_traceback_has_only_cells_and_their_lines(run):
    done = run("!ls\ndef f():\n    return 1 / 0", "1 +", "%%time\nf()", "print(4)", may_fail=[2])
    frames = [line for line in done.stderr.splitlines() if line.startswith("  File")]
    assert frames == [
        '  File "a.ipynb, cell 2", line 1',
        '  File "a.ipynb, cell 3", line 2, in <module>',
        '  File "a.ipynb, cell 1", line 3, in f',
    ]
    assert "    return 1 / 0\n" in done.stderr
    assert (done.returncode, done.stdout) == (1, "")


def test_no_cell_runs_if_one_has_a_syntax_error(run):
    done = run("print(1)", "x = (")
    assert (done.returncode, done.stdout) == (1, "")
    assert '"a.ipynb, cell 2", line 1' in done.stderr


@pytest.mark.scientific
@pytest.mark.parametrize(
    ("first", "figures"),
    [
        ("%matplotlib inline", 4),
        ("%matplotlib widget", 1),
        ("import matplotlib\nmatplotlib.use('Agg')", 0),
    ],
)
def test_the_interpreter_saves_the_figures_that_jupyter_shows(node, tmp_path, first, figures):
    sources = [first, "import matplotlib.pyplot as plt\nfig = plt.figure()\nplt.plot([1]);"]
    sources += ["plt.plot([2]);", "plt.plot([3]);", "fig"]
    cells = [{"cell_type": "code", "source": source} for source in sources]
    (tmp_path / "a.ipynb").write_text(json.dumps({"nbformat": 4, "cells": cells}))
    (result,) = polity.run(tmp_path / "a.ipynb", progress=False)
    assert [*result.check().files] == [f"figure-{at + 1}.png" for at in range(figures)]


def test_parameters_get_the_types_that_papermill_gives_them(tmp_path):
    setter = (Path(__file__).parent.parent / "tools/notebook_parameters.py").read_text()
    cells = [
        (1, "other = 0", False),
        (2, "a = b = 0\nc: float = 0\nd, e, kept, HOME = 0, 0, 0, 0", False),
        (0, "__notebook__.set_parameters([2], globals())", False),
        (3, "a, b, c, d, e, kept, HOME, other", False),
    ]
    (tmp_path / "a.ipynb").write_text(f"{RUNNER}\n\n{setter}\nmain({cells!r})\n")
    given = {"a": "007", "b": "1e-3", "c": "True", "d": "None", "e": "true", "other": "1"}
    command, env = [sys.executable, "a.ipynb"], {**given, "HOME": str(tmp_path)}
    done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True)
    assert (done.stdout, done.stderr) == ("(7, 0.001, True, None, 'true', 0, 0, 0)\n", "")
