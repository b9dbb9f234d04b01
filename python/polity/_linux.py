"""Linux tasks. The program `polity` locks and fetches their packages, as for `polity run`."""

from __future__ import annotations

import datetime
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from ._errors import UsageError
from ._files import FilePath
from ._node import program
from ._packages import Requirements

# No interpreter in WebAssembly runs these files.
ENDINGS = (".R", ".r", ".Rmd", ".rmd", ".qmd", ".sh")


class LinuxProgram(NamedTuple):
    """The CID of a lock, the words before the user's arguments, and the files of a script."""

    lock: str
    command: list[str]
    files: dict[str, Path]


def refuse(**options: bool) -> None:
    """Refuses the first of these options that is given."""
    for name, is_given in options.items():
        if is_given:
            raise UsageError(f"{name}= does not work with Linux tasks", "leave it out")


def variables(cpus: object, logs: FilePath | Iterable[FilePath]) -> dict[str, str]:
    """The variables that make the number of cores and the logs part of the signed task."""
    if type(cpus) is not int or cpus < 0:
        raise UsageError(f"cpus={cpus!r} is not a number of cores", "for example: cpus=4")
    if isinstance(logs, str | os.PathLike):
        logs = [logs]
    paths = [PurePosixPath(log) for log in logs]
    for path in paths:
        if path.is_absolute() or not path.parts or ".." in path.parts or ":" in str(path):
            raise UsageError(f"the log {path} must be below the working directory, without ':'")
    signed = {"POLITY_CPUS": str(cpus)} if cpus > 1 else {}
    if paths:
        signed["POLITY_LOGS"] = ":".join(map(str, paths))
    return signed


def prepare(
    path: Path,
    as_of: str | datetime.date | None,
    requirements: Requirements | None,
    *,
    progress: bool,
) -> LinuxProgram:
    """Locks and fetches the packages, and stores the lock on the node."""
    options = [f"--as-of={as_of}"] if as_of else []
    with tempfile.TemporaryDirectory(prefix="polity-") as directory:
        if isinstance(requirements, str | os.PathLike):
            options.append(f"--requirements={Path(requirements).expanduser()}")
        elif requirements is not None:
            listed = Path(directory, "requirements.txt")
            listed.write_text("\n".join(requirements))
            options.append(f"--requirements={listed}")
        return _run([*options, "--", os.fspath(path)], progress=progress)


def _run(args: list[str], *, progress: bool) -> LinuxProgram:
    """Takes minutes the first time, so it passes on the messages of `polity` as they come."""
    words = [program(), "job", "prepare-linux", *args]
    problem = ""
    with tempfile.TemporaryFile() as report:
        with subprocess.Popen(
            words, stdin=subprocess.DEVNULL, stdout=report, stderr=subprocess.PIPE, errors="replace"
        ) as process:
            for line in process.stderr or ():
                if problem or line.startswith("error: "):
                    problem += line
                elif progress:
                    sys.stderr.write(line)
        if process.returncode:
            problem = problem.removeprefix("error: ").strip()
            raise UsageError(problem or f"polity ended with exit code {process.returncode}")
        report.seek(0)
        found = json.load(report)
    files = {name: Path(file) for name, file in found["files"].items()}
    return LinuxProgram(found["program"], found["command"], files)
