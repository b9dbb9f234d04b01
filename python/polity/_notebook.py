"""Jupyter notebooks as scripts. The program `polity` generates them, as it does for a rerun."""

from __future__ import annotations

from pathlib import Path

from ._node import report


def script(notebook: Path, *, has_parameters: bool) -> tuple[bytes, dict[str, Path]]:
    """The script that runs a notebook, and the modules beside it by their paths from there.

    A syntax error in a cell is raised here, before anything is sent.
    """
    options = ["--with-parameters"] if has_parameters else []
    made = report("notebook", *options, "--", str(notebook))
    # Under this name the script only compiles the cells.
    exec(made["script"], {"__name__": "notebook", "__file__": notebook.name})
    # The caller leaves out the withheld files again, and says so.
    names = [*made["modules"], *made.get("withheld", ())]
    return made["script"].encode(), {name: notebook.parent / name for name in names}
