"""Fetches the packages that a job imports and the interpreter lacks, with the user's own pip."""

from __future__ import annotations

import os
import shutil
import stat
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Iterable
from pathlib import Path

from ._errors import UsageError
from ._files import FilePath
from ._node import program

Requirements = FilePath | Iterable[str]

# `polity run --requirements` runs the same program, with the same cache.
_FETCH = Path(__file__).with_name("_fetch_packages.py")
# The sizes of the interpreters of earlier releases. A test compares them with those of the program.
_EARLIER_SIZES = (189_413_572, 181_206_129, 180_461_042)


def fetch(requirements: Requirements) -> list[Path]:
    """The wheels of all packages that are required and that the interpreter lacks.

    They stay in the user's cache, so that the same requirements give the same packages again.
    """
    if isinstance(requirements, str | os.PathLike):
        file = Path(requirements).expanduser()
        return [] if _is_empty(file) else _run_pip(_interpreter(), file)
    text = _text(requirements)
    if not text:
        return []
    interpreter = _interpreter()
    with tempfile.TemporaryDirectory() as temporary:
        file = Path(temporary, "requirements.txt")
        file.write_text(text, encoding="utf-8")
        return _run_pip(interpreter, file)


def modules(wheels: Iterable[Path]) -> frozenset[str]:
    """The names of all modules and packages at the top of some wheels."""
    tops = set()
    for wheel in wheels:
        with zipfile.ZipFile(wheel) as opened:
            tops |= {path.partition("/")[0] for path in opened.namelist()}
    # Metadata is in directories such as `tomlkit-0.13.dist-info`.
    return frozenset(top.removesuffix(".py") for top in tops if "-" not in top)


def _is_empty(file: Path) -> bool:
    """Whether a file has only white space. The program that runs pip knows its encodings."""
    try:
        return not file.read_bytes().strip()
    except OSError as error:
        raise UsageError(
            f"{file}: {error.strerror}",
            "give a file of requirements, or a list of packages: requirements=['tomlkit']",
        ) from error


def _text(requirements: Iterable[str]) -> str:
    """What pip reads: one line for each requirement."""
    lines = list(requirements)
    wrong = [line for line in lines if not isinstance(line, str) or not line.strip()]
    if wrong:
        raise UsageError(
            f"{wrong[0]!r} is not a requirement", "write them as pip does: 'tomlkit>=0.13'"
        )
    return "".join(f"{line}\n" for line in lines)


def _interpreter() -> Path:
    """The installed interpreter: see `Interpreter::installed` in crates/client/src/job."""
    advice = "run: polity install python; or install the package polity-python"
    named = os.environ.get("POLITY_PYTHON")
    if named:
        if not Path(named).is_file():
            raise UsageError(f"POLITY_PYTHON names {named}, which is not a file", advice)
        return Path(named).resolve()
    command = program()
    executable = Path(shutil.which(command) or command).resolve()
    beside = executable.parent.parent / "share/polity"
    of_user = _xdg_home("XDG_DATA_HOME", ".local/share") / "polity-interpreters"
    reason = "the interpreter python is not installed here, so its packages are unknown"
    for path in filter(Path.is_file, (beside / "python.wasm", of_user / "python.wasm")):
        if not _is_trusted(path, executable):
            reason = f"the interpreter {path} is not used: other users could have changed it"
        elif path.stat().st_size in _EARLIER_SIZES:
            reason = "the installed interpreter python is outdated"
        else:
            return path.resolve()
    raise UsageError(reason, advice)


def _is_trusted(file: Path, executable: Path) -> bool:
    """The rule of crates/client/src/job/interpreter/trust.rs."""

    def is_world_writable(path: Path) -> bool:
        return bool(path.stat().st_mode & stat.S_IWOTH)

    def anyone_can_replace_entries(directory: Path) -> bool:
        return is_world_writable(directory) and not directory.stat().st_mode & stat.S_ISVTX

    owners = {0, os.geteuid()}
    if executable.exists():
        if any(map(anyone_can_replace_entries, [*executable.parents][:2])):
            return True
        owners.add(executable.stat().st_uid)
    directory, above = file.parent, file.parent.parent
    if is_world_writable(file) or is_world_writable(directory) or anyone_can_replace_entries(above):
        return False
    return all(
        not is_world_writable(path.parent) or path.lstat().st_uid in owners
        for path in (directory, above)
    )


def _xdg_home(variable: str, default: str) -> Path:
    named = os.environ.get(variable, "")
    return Path(named) if named.startswith("/") else Path.home() / default


def _run_pip(interpreter: Path, requirements: Path) -> list[Path]:
    cache = _xdg_home("XDG_CACHE_HOME", ".cache") / "polity/packages"
    paths = (_FETCH, interpreter, requirements, cache)
    done = subprocess.run([sys.executable, *map(str, paths)], capture_output=True)
    printed = done.stderr.decode(errors="replace").strip()
    if done.returncode:
        raise UsageError(
            f"pip could not get the required packages:\n{printed}",
            "packages with compiled code work only if the interpreter has them",
        )
    if printed:
        # These notes say which versions differ and which packages are left out.
        print(printed, file=sys.stderr, flush=True)
    return sorted(Path(os.fsdecode(done.stdout)).iterdir())
