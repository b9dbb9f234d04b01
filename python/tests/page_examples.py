"""Runs the Python examples of a page of the documentation."""

import re
import runpy
from pathlib import Path


def run_examples(page: str) -> int:
    """Saves the named blocks in the current directory, runs the others, and counts those."""
    text = (Path(__file__).parents[2] / "docs" / page).read_text()
    blocks = re.findall(r"```python ?(.*)\n((?s:.*?))```", text)
    for name, code in blocks:
        Path(name or "example.py").write_text(code)
        if not name:
            runpy.run_path("example.py", run_name="__main__")
    return sum(not name for name, _ in blocks)
