"""Follows the guides that need this package or models, from top to bottom.

The blocks are those of crates/node/tests/newcomer/page.rs. In addition, a Python block without a
file name is run.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

import polity

pytestmark = pytest.mark.scientific

DOCS = Path(__file__).parents[2] / "docs"


def run(command, directory):
    path = f"{Path(os.environ['POLITY']).parent}:{os.environ['PATH']}"
    env = {**os.environ, "PATH": path, "PYTHONPATH": str(Path(polity.__file__).parents[1])}
    done = subprocess.run(
        command, cwd=directory, env=env, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    )
    assert done.returncode == 0, f"{command}\n{done.stdout}"
    return done.stdout


def pattern(line):
    return "(.*\n)*" if line == "…" else ".*".join(map(re.escape, line.split("…"))) + "\n"


def follow(page, directory):
    """Returns the number of Python examples that ran."""
    examples = 0
    for language, name, block in re.findall(
        r"^```(\w+) ?(.*)\n((?:.*\n)*?)```$", (DOCS / page).read_text(), re.MULTILINE
    ):
        if name:
            (directory / name).write_text(block)
        elif language == "python":
            (directory / "example.py").write_text(block)
            run([sys.executable, "example.py"], directory)
            examples += 1
        elif language == "console":
            for step in re.split(r"^\$ ", block, flags=re.MULTILINE)[1:]:
                command, *expected = step.splitlines()
                output = run(["sh", "-ec", command], directory)
                assert re.fullmatch("".join(map(pattern, expected)), output), f"{step}\n{output}"
    return examples


@pytest.mark.parametrize(("page", "examples"), [("python.md", 2), ("functions.md", 3)])
def test_the_page_works(node, tmp_path, page, examples):
    assert follow(page, tmp_path) == examples


def test_the_page_on_models_works(node, tmp_path, monkeypatch):
    serve = [os.environ["POLITY"], "model", "serve", "--listen", "127.0.0.1:0"]
    with subprocess.Popen(serve, stdout=subprocess.PIPE, text=True) as server:
        try:
            exports = server.stdout.readline() + server.stdout.readline()
            for name in ("OPENAI_BASE_URL", "OPENAI_API_KEY"):
                monkeypatch.setenv(name, run(["sh", "-ec", f'{exports}printf %s "${name}"'], "."))
            assert follow("models.md", tmp_path) == 2
        finally:
            server.terminate()
