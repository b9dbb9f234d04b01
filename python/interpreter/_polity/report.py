"""Tells the client which files a script missed, and which variables it did not read.

Only the client knows which of them are files on the user's machine, or parameters. The client
removes the report from stderr: see crates/client/src/job/task_report.rs.
"""

import contextlib
import functools
import json
import os
import re
from collections.abc import Mapping
from typing import Any

from . import lookups
from .working_directory import is_earlier_engine

# Variables that the interpreter reads without `os.environ`, or that a script need not read.
_NEVER_REPORTED = ("HOME", "TZ", "each", "index")
_MAX_VARIABLES = 64

_get_variable = os._Environ.__getitem__
_unread: set[str] = set()
_arguments: list[str] = []
_environ: dict[str, str] = {}


def begin(argv: list[str], environ: Mapping[str, str]) -> None:
    """Runs before the script."""
    _arguments[:] = argv[1:]
    _environ.update(environ)
    _unread.update(environ)
    _unread.difference_update(_NEVER_REPORTED)


def write() -> None:
    """Prints the report, if there is anything to say."""
    # Calls of an executor begin with `-c`, and have neither files nor parameters.
    if not _arguments or _arguments[0].startswith("-"):
        return
    lookups.explain_listings()
    lookups.explain_paths_above()
    unread = sorted(filter(_is_unread_parameter, _unread))[:_MAX_VARIABLES]
    parts = {
        "paths": lookups.missed_paths(),
        "patterns": lookups.missed_patterns(),
        "unread": unread,
    }
    # Services and commands to devices run in an earlier engine, and no client reads their reports.
    if any(parts.values()) and not is_earlier_engine():
        line = json.dumps({key: part for key, part in parts.items() if part}, ensure_ascii=False)
        # A script may have closed the stream, and the report must not change how it ends.
        with contextlib.suppress(OSError):
            os.write(2, f"[polity report] {line}\n".encode())


def _is_unread_parameter(name: str) -> bool:
    """A value that also appears in an argument counts as read, so such sweeps print no report."""
    if not (name.isascii() and name.isidentifier()) or name.startswith("PYTHON"):
        return False
    value = _environ[name]
    arguments = [argument for argument in _arguments[1:] if value in argument]
    word = rf"(?<![^\W_]){re.escape(value)}(?![^\W_])"
    return not any(argument == value or re.search(word, argument) for argument in arguments)


@functools.wraps(_get_variable)
def _read_variable(environ: Any, key: Any) -> Any:
    value = _get_variable(environ, key)
    _unread.discard(key if isinstance(key, str) else os.fsdecode(key))
    return value


os._Environ.__getitem__ = _read_variable  # type: ignore[method-assign]
