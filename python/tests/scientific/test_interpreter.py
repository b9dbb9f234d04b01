"""What every script can expect of the users' interpreter."""

import os
import subprocess
from pathlib import Path

import pytest

import polity

pytestmark = pytest.mark.scientific


def run(words, directory):
    program = os.environ["POLITY"] if words[0] == "polity" else words[0]
    ran = subprocess.run([program, *words[1:]], cwd=directory, capture_output=True, text=True)
    assert ran.returncode == 0, ran.stderr
    return (ran.stdout + ran.stderr).splitlines()


def test_a_script_with_random_numbers_gives_the_same_bytes_again(node, tmp_path):
    (tmp_path / "a.csv").write_text("a,b\n1,x\n3,x\n")
    (tmp_path / "means.py").write_text(
        """\
import os, random, secrets, numpy, pandas
pandas.read_csv("a.csv").groupby("b").a.mean().to_csv("means.csv")
print(numpy.linalg.svd(numpy.random.rand(9, 9))[1], random.random(), secrets.token_hex())
print(open("/dev/urandom", "rb").read(8), file=open(os.devnull, "w"))
"""
    )
    run(["polity", "run", "means.py", "--input", "a.csv", "-o", "out"], tmp_path)
    assert (tmp_path / "out/means.csv").read_text() == "b,a\nx,2.0\n"
    assert "OK" in run(["polity", "verify", "out", "--rerun", "--inputs", "."], tmp_path)


def test_a_script_says_why_it_fails_and_ends_with_pythons_exit_code(node, tmp_path):
    failures = [
        ("import sys\nsys.exit(3)", 3, ""),
        ("int('x')", 1, "ValueError: invalid literal"),
        ("def f(): return f()\nf()", 1, "RecursionError"),
        (
            "class A:\n def __getattr__(s, n): return getattr(s, n + 'x')\nA().a",
            1,
            "RecursionError",
        ),
    ]
    script = tmp_path / "fail.py"
    script.write_text(f"import os\nexec({[row[0] for row in failures]}[int(os.environ['n'])])")
    job = polity.run(script, params={"n": range(len(failures))}, progress=False)
    for (source, code, reason), result in zip(failures, job.results(), strict=True):
        assert (result.exit_code, reason in result.stderr) == (code, True), source


@pytest.mark.usefixtures("node")
def test_lines_appear_while_a_script_runs_that_never_flushes(tmp_path: Path) -> None:
    # The long line moves on to the second of Python's two buffers.
    script = 'print("x" * 9000)\nprint("step", 1, "é")\nwhile True: pass\n'
    (tmp_path / "endless.py").write_text(script)
    command = [os.environ["POLITY"], "run", "endless.py", "--verify", "single", "--fuel", "500G"]
    with subprocess.Popen(
        command, cwd=tmp_path, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as running:
        assert running.stdout is not None
        try:
            assert "x" * 9000 + "\n" in running.stdout
            assert next(running.stdout) == "step 1 é\n"
            assert any("FUEL SO FAR" in line for line in run(["polity", "top", "--once"], tmp_path))
        finally:
            run(["polity", "job", "cancel", "last"], tmp_path)
