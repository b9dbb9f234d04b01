"""Jupyter notebooks as scripts. The program `polity` generates them, as it does for a rerun."""

from __future__ import annotations

import json
from pathlib import Path

from ._errors import UsageError
from ._node import command, failure


def script(notebook: Path, *, has_parameters: bool) -> tuple[bytes, dict[str, Path]]:
    """The script that runs a notebook, and the modules beside it by their paths from there.

    A syntax error in a cell is raised here, before anything is sent.
    """
    options = ["--with-parameters"] if has_parameters else []
    done = command("notebook", "--json", *options, "--", str(notebook))
    if done.returncode:
        try:
            error = json.loads(done.stderr)["error"]
            message, advice = error["message"], error["next"]
        except (ValueError, KeyError):
            message, advice = failure(done), None
        raise UsageError(message, advice)
    made = json.loads(done.stdout)
    # Under this name the script only compiles the cells.
    exec(made["script"], {"__name__": "notebook", "__file__": notebook.name})
    # The caller leaves out the withheld files again, and says so.
    names = [*made["modules"], *made.get("withheld", ())]
    return made["script"].encode(), {name: notebook.parent / name for name in names}
