"""Runs the examples of a page of the manual.

The blocks are those of crates/node/tests/newcomer/page.rs. In addition, a Python block without a
file name is run.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

import polity

DOCS = Path(__file__).parents[2] / "docs"


def run(command, directory, stderr=subprocess.STDOUT):
    path = f"{Path(os.environ['POLITY']).parent}:{os.environ['PATH']}"
    env = {**os.environ, "PATH": path, "PYTHONPATH": str(Path(polity.__file__).parents[1])}
    done = subprocess.run(
        command, cwd=directory, env=env, text=True, stdout=subprocess.PIPE, stderr=stderr
    )
    assert done.returncode == 0, f"{command}\n{done.stdout}"
    return done.stdout


def pattern(line):
    return "(.*\n)*" if line == "…" else ".*".join(map(re.escape, line.split("…"))) + "\n"


def follow(page, directory, *, console=True):
    """Returns the stdout of each Python example. `console=False` skips the shell commands."""
    outputs = []
    for language, name, block in re.findall(
        r"^```(\w+) ?(.*)\n((?:.*\n)*?)```$", (DOCS / page).read_text(), re.MULTILINE
    ):
        if name:
            (directory / name).write_text(block)
        elif language == "python":
            (directory / "example.py").write_text(block)
            outputs.append(run([sys.executable, "example.py"], directory, stderr=None))
        elif language == "console" and console:
            for step in re.split(r"^\$ ", block, flags=re.MULTILINE)[1:]:
                command, *expected = step.splitlines()
                output = run(["sh", "-ec", command], directory)
                assert re.fullmatch("".join(map(pattern, expected)), output), f"{step}\n{output}"
    return outputs
