"""Advice for a script that failed.

`polity run` gives the same advice, in origin.rs, linux_advice.rs and missing_module.rs of
crates/cli/src/ordering/job.
"""

from __future__ import annotations

import itertools
import os
import re
from dataclasses import dataclass
from pathlib import Path

from ._kv_errors import NOT_IN_TASKS

# The maximum number of entries that are read from one directory.
_ENTRIES = 1000
# Modules of Python's library that need a terminal, a screen or another system.
_OF_PYTHON = re.compile(r"_.*|fcntl|grp|msvcrt|pwd|readline|resource|syslog|termios|tkinter|winreg")
_NEEDS_LINUX = re.compile(
    "a task cannot start other programs|the interpreter lacks pyarrow|need compiled packages"
    "|PyTables is compiled"
)
_NEEDS_NETWORK = re.compile(
    "Temporary failure in name resolution|Name or service not known|Network is unreachable"
    "|t resolve host|cannot open URL|cannot open the connection to 'http"
)
_R_PACKAGE = re.compile(r"no package called \W([\w.]+)|The package \W([\w.]+)\W.* is required")
_ADD = "polity install environment --add"


@dataclass(frozen=True)
class Origin:
    """How the user started a job. A job that was found by its id has the defaults."""

    script_directory: Path = Path()
    has_requirements: bool = False
    # Whether each task has a file, and the script's arguments took the place of its name.
    drops_file_name: bool = False
    # The parameters that no argument passes to the script.
    parameters: tuple[str, ...] = ()
    is_linux: bool = False

    def advice(self, printed: str) -> str | None:
        """Advice for a failed task, based on its stderr."""
        last = printed.rpartition("Traceback (most recent call last):")[2]
        # A dotted name means a missing submodule, which Python's own message explains.
        missing = re.findall(r"(?m)^ModuleNotFoundError: No module named '(\w{1,100})'", last)
        if missing:
            return self._module_advice(missing[-1])
        if _NEEDS_LINUX.search(last):
            return "a Linux task can use other programs and compiled packages; add: linux=True"
        if self.is_linux and (found := _R_PACKAGE.search(printed)):
            package = f"r-{found[1] or found[2]}".lower()
            return f"the environment lacks {package}; add it with: {_ADD} {package}"
        if self.is_linux and _NEEDS_NETWORK.search(printed):
            return "the script needs the network, but a task has none; give its files in inputs="
        if self.is_linux and re.search("'(names|mc.cores)' must be >= 1", printed):
            return "a task sees one core by default, so detectCores() - 1 is 0; add: cpus=2"
        if self.drops_file_name:
            return (
                "with args= the script gets only those arguments; "
                "if it expects the name of its file too, add '{}' to them"
            )
        return None

    def _module_advice(self, module: str) -> str:
        if module == "polity":
            return f"a task cannot reach a node or its live keys; {NOT_IN_TASKS}"
        path = self._find_nearby(module)
        if path:
            return (
                f"the module {module} is on this machine, but the script did not get it; "
                f"add: inputs=[{str(path)!r}]"
            )
        if self.is_linux:
            return f"the environment lacks the module {module}; add it with: {_ADD} PACKAGE"
        if _OF_PYTHON.fullmatch(module):
            return f"the interpreter lacks the module {module}; for all of Python, add: linux=True"
        if self.has_requirements:
            return (
                f"neither the interpreter nor the required packages have the module {module}; add "
                "its package to requirements=. If the package is there and was left out for its "
                "compiled code, add: linux=True"
            )
        return (
            f"the interpreter lacks the module {module}; "
            "if its package has compiled code, add linux=True; else add: requirements=['PACKAGE']"
        )

    def _find_nearby(self, module: str) -> Path | None:
        """Looks beside and above the script, in the working directory, and one level below each."""
        own = self.script_directory
        near = [own, Path(), own.parent if own.name not in ("", "..") else own / ".."]
        for directory in itertools.chain(near, *map(entries, near)):
            if any(path.suffix == ".py" for path in entries(directory / module)):
                return directory / module
            # `Path.is_file` raises an error in a directory that may not be read.
            if os.path.isfile(directory / f"{module}.py"):  # noqa: PTH113
                return directory / f"{module}.py"
        return None


def entries(directory: Path) -> list[Path]:
    """The entries of a directory that are not hidden, sorted. Empty if it cannot be read."""
    try:
        with os.scandir(directory) as found:
            names = [entry.name for entry in itertools.islice(found, _ENTRIES)]
    except OSError:
        return []
    return [directory / name for name in sorted(names) if not name.startswith(".")]
