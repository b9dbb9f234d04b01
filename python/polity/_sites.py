"""Runs `polity dataset …` for `polity.datasets` and `polity.federated`."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Mapping
from numbers import Real
from typing import Any

from ._errors import PolityError, TaskError, UsageError, VerificationError
from ._node import KEPT_COPY, program

FilePath = str | os.PathLike[str]
# Owners, by name or key.
Owners = str | Iterable[str]
# Texts as on the command line, or a dict from columns to bounds, bins or categories.
Columns = str | Mapping[str, Any] | Iterable[str | Mapping[str, Any]]
# By the exit code of the command.
_ERRORS = {1: TaskError, 123: VerificationError, 125: UsageError}


def columns(given: Columns) -> list[str]:
    """Each column as the command line writes it."""
    if isinstance(given, str):
        return [given]
    if isinstance(given, Mapping):
        return [_column(name, cells) for name, cells in given.items()]
    return [text for part in given for text in columns(part)]


def _column(name: str, cells: Any) -> str:
    # A final "<", ">" or "!" still joins the "=" that follows, as in {"stage!": ["I"]}.
    name = re.sub(r"=|[<>!](?!$)", r"\\\g<0>", str(name))
    match cells:
        case None:
            return name
        case range():
            return f"{name}:{cells.start}..{cells.stop}/{cells.step}"
        case tuple() if all(isinstance(edge, Real) for edge in cells):
            edges = [f"{edge:.6f}".rstrip("0").rstrip(".") for edge in cells]
            return f"{name}:{('..' if len(edges) == 2 else ',').join(edges)}"
    if getattr(cells, "ndim", 0) and cells.dtype.kind in "iuf":
        raise UsageError(
            f"the array for {name} could mean edges or categories",
            "pass tuple(array) for the edges of bins, or list(array) for categories",
        )
    categories = cells if isinstance(cells, Iterable) and not isinstance(cells, str) else [cells]
    return f"{name}=" + ",".join(str(category).replace(",", "\\,") for category in categories)


def options(**values: Any) -> list[str]:
    """Options for all values but None and False. A collection repeats its option."""
    args = []
    for name, value in values.items():
        option = "--" + name.strip("_").replace("_", "-")
        if value is True:
            args.append(option)
        elif isinstance(value, Iterable) and not isinstance(value, str):
            args += [f"{option}={item}" for item in value]
        elif value is not None and value is not False:
            args.append(f"{option}={value}")
    return args


def ask(*args: str, progress: bool = False) -> tuple[Any, PolityError | None]:
    """The command's data and its error. A fit that fails after some rounds has both."""
    command, last_line = [program(), "--json", "dataset", *args], ""
    with tempfile.TemporaryFile() as stdout:
        try:
            process = subprocess.Popen(command, stdout=stdout, stderr=subprocess.PIPE)
        except OSError as error:
            raise UsageError(f"{command[0]} cannot be run: {error}", "check $POLITY") from error
        with process:
            try:
                for line in process.stderr or ():
                    last_line = line.decode(errors="replace")
                    is_shown = progress or last_line.startswith(KEPT_COPY)
                    if is_shown and not last_line.startswith('{"error":'):
                        sys.stderr.write(last_line)
            except BaseException:
                # A notebook's interrupt reaches only this process.
                process.terminate()
                raise
        stdout.seek(0)
        data = json.loads(stdout.read() or "null")
    if process.returncode == 0:
        return data, None
    if not last_line.startswith('{"error":'):
        return data, PolityError(f"polity ended with {process.returncode}: {last_line}")
    cause = json.loads(last_line)["error"]
    return data, _ERRORS.get(process.returncode, PolityError)(cause["message"], cause["next"])


def require_pandas() -> Any:
    """Call this before asking, so that no budget is spent on an answer that cannot be returned."""
    try:
        import pandas
    except ImportError as error:
        raise UsageError("this function needs pandas", "run: pip install pandas") from error
    return pandas
