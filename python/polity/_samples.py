"""Sample sheets. The program `polity` reads them, so they mean the same as with `--samples`."""

from __future__ import annotations

import os
import sys
from pathlib import Path

from ._earlier import InputPolicy
from ._errors import UsageError


def read(
    sheet: object, policy: InputPolicy, *, show_notes: bool
) -> tuple[dict[str, dict[str, Path]], dict[str, dict[str, str]]]:
    """The files and the columns of each row, by the name of its task."""
    if not isinstance(sheet, str | os.PathLike):
        message = f"samples= takes a path, not a {type(sheet).__name__}"
        raise UsageError(message, "save a table with to_csv('sheet.csv', index=False)")
    found = policy.report("samples", "--", str(Path(sheet).expanduser()))
    if show_notes:
        sys.stderr.writelines(f"{note}\n" for note in found["notes"])
    files, columns = {}, {}
    for task in found["tasks"]:
        name = task["name"]
        if name in files:
            raise UsageError(f"{sheet}: two tasks are named {name}", "rename that sample")
        files[name] = {own: Path(path) for own, path in task["files"]}
        columns[name] = dict(task["params"])
    return files, columns
