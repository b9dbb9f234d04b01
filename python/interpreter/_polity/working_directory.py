"""Knows what the engine lists in the working directory, and imports modules that it leaves out.

The engine for scripts lists an input under the path that its user gave, and keeps an unlisted copy
under its name. The earlier engines list the names, and the system's directories too.
"""

import functools
import os
import posix
from importlib.machinery import FileFinder
from typing import Any

# These names in /in are not the user's, or have no copy in the working directory.
_OWN = frozenset(["in", "out", "tmp", "dev", "usr", "packages"])

_fill_cache = FileFinder._fill_cache  # type: ignore[attr-defined]


@functools.cache
def is_earlier_engine() -> bool:
    """The earlier engines list the system's directories in the working directory."""
    return "usr" in posix.listdir("/")


def unlisted_names() -> set[str]:
    """The names of the inputs that are listed under another path."""
    names = set(posix.listdir("/in")).difference(posix.listdir("/"), _OWN)
    return {name for name in names if os.access(f"/{name}", os.F_OK)}


def leads_above(path: Any) -> bool:
    """Whether `..` takes a path out of the directory in which the script starts."""
    if not isinstance(path, str | bytes | os.PathLike):
        return False
    whole = os.path.join(posix.getcwd(), os.fsdecode(path))  # noqa: PTH118
    return os.path.normpath(whole.lstrip("/")).partition("/")[0] == ".."


def advice_for_above(path: str) -> str:
    """`__file__` is in the top directory, so `chdir` helps only relative paths."""
    advice = (
        "a task has nothing above its working directory; use a path without '..', "
        "which os.path.abspath(PATH) returns, and give the job the directories that it reads"
    )
    if path.startswith("/"):
        return advice
    return (
        f"{advice}. To keep all paths, start the job in the project's top directory, "
        "add the script's directory DIR as an input too, and call os.chdir('DIR') first"
    )


def has_input_ctime(path: os.PathLike[str]) -> bool:
    """The engine for scripts updates the ctime of each result. Always false in earlier engines."""
    return (
        not is_earlier_engine() and posix.lstat(path).st_ctime_ns == posix.stat("/in").st_ctime_ns
    )


def _fill_cache_with_inputs(finder: Any) -> None:
    """`--input lib/tools.py` lets a script import `tools`. The finder checks each name itself."""
    _fill_cache(finder)
    if finder.path in ("/", "/."):
        finder._path_cache.update(posix.listdir("/in"))


FileFinder._fill_cache = _fill_cache_with_inputs  # type: ignore[attr-defined]
