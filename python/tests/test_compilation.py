"""A user who waits learns that a node is compiling."""

import json
import os
import queue
import re
import shutil
import subprocess

from polity import _compilation
from polity._node import Node


def test_a_line_names_some_nodes_and_never_says_that_they_are_done():
    other = {"node": "aaaaaaaabbbbbbbb", "permille": 1000}
    assert _compilation._line([{"permille": 379}, other, other]) == (
        "compiling the program: 37% on your node, 99% on node …bbbbbbbb, and on 1 more node"
    )


def test_a_compilation_of_the_node_is_reported(tmp_path, monkeypatch):
    # No compiled interpreter is beside this copy.
    (tmp_path / "bin").mkdir()
    program = shutil.copy(os.environ["POLITY"], tmp_path / "bin/polity")
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "data"))
    monkeypatch.delenv("POLITY_DATA", raising=False)
    monkeypatch.setattr(_compilation, "_FIRST_SECONDS", 0.1)
    monkeypatch.setattr(_compilation, "_LATER_SECONDS", 0.1)
    (tmp_path / "script.py").write_text("print(1)")
    lines = queue.SimpleQueue()
    try:
        command = [program, "run", "script.py", "--detach", "--json"]
        ordered = subprocess.run(command, cwd=tmp_path, check=True, capture_output=True)
        with _compilation.reporting_compilation(
            Node(), json.loads(ordered.stdout)["job"], lines.put
        ):
            line = lines.get(timeout=120)
    finally:
        subprocess.run([program, "down", "--force"], check=True, capture_output=True)
    assert re.fullmatch(r"compiling the program: \d+% on your node", line)
