"""Gives the parameters of a task to a notebook's cell with the tag `parameters`.

This file follows run_notebook.py in the script of such a notebook, so a released version of it
never changes either.
"""

import ast
import contextlib
import linecache
import os
from pathlib import Path
from typing import Any


def set_parameters(cells: list[int], names: dict[str, Any]) -> None:
    """Sets the variables that these cells assign, if the task has values for them."""
    for number in cells:
        source = "".join(linecache.getlines(f"{Path(__file__).name}, cell {number}"))
        for node in ast.walk(ast.parse(source)):
            if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
                # The interpreter and `--requirements` set these two themselves.
                text = None if node.id in ("HOME", "PYTHONPATH") else os.environ.get(node.id)
                if text is not None:
                    names[node.id] = parameter_value(text)


def parameter_value(text: str) -> object:
    """The value with the type that `papermill -p` gives it."""
    for number in (int, float):
        with contextlib.suppress(ValueError):
            return number(text)
    return {"True": True, "False": False, "None": None}.get(text, text)
