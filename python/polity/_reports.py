"""Compares what tasks missed with the user's files and parameters.

The interpreter ends a task's stderr with a report, which any program can forge. `polity run` reads
it in the same way, in crates/cli/src/ordering/job/task_reports.rs.
"""

from __future__ import annotations

import fnmatch
import glob
import json
import os
from collections import Counter
from pathlib import Path

from ._advice import Origin, entries
from ._notes import escape

_MARK = "[polity report] "
_REPORT_CHARS = 64 << 10
# The maximum number of patterns that are looked at, of characters in each, of paths that are
# visited for all of them, and of notes about files.
_CHECKED, _PATTERN_CHARS, _STEPS, _NOTES = 256, 1024, 50_000, 3

Report = dict[str, list[str]]


def split(stderr: str) -> tuple[str, Report]:
    """Divides a task's stderr into the text for the user and the report."""
    _, mark, text = stderr[-_REPORT_CHARS:].removesuffix("\n").rpartition("\n")[2].partition(_MARK)
    if not mark or not stderr.endswith("\n"):
        return stderr, {}
    try:
        parsed = json.loads(text)
    except (ValueError, RecursionError):
        return stderr, {}
    if not isinstance(parsed, dict):
        return stderr, {}
    report = {key: parsed.get(key, []) for key in ("paths", "patterns", "unread")}
    for part in report.values():
        if not isinstance(part, list) or not all(isinstance(item, str) for item in part):
            return stderr, {}
    return stderr[: -len(mark + text) - 1], report


class Reports:
    """The reports of the tasks of a job."""

    def __init__(self, origin: Origin, output: Path | None) -> None:
        self._origin = origin
        self._output = output.resolve() if output else None
        self._patterns: set[str] = set()
        self._unread: Counter[str] = Counter()
        self._steps = _STEPS

    def add(self, report: Report) -> None:
        """Adds the report of one task."""
        patterns = [*map(glob.escape, report.get("paths", ())), *report.get("patterns", ())]
        self._patterns.update(patterns[: _CHECKED - len(self._patterns)])
        self._unread.update({*report.get("unread", ())}.intersection(self._origin.parameters))

    def lines(self, tasks: int) -> list[str]:
        """The notes for the user, once all tasks have ended."""
        missing: dict[Path, Path] = {}
        for pattern in sorted(self._patterns):
            for directory in (self._origin.script_directory, Path()):
                if found := self._first_match(directory, pattern):
                    below = found.relative_to(directory)
                    missing.setdefault(directory / below.parts[0], below)
                    break
        lines = [
            f"{below} is on this machine, but the script did not get it; add: inputs=[{str(top)!r}]"
            for top, below in list(missing.items())[:_NOTES]
        ]
        for name in (name for name in self._origin.parameters if self._unread[name] == tasks):
            lines.append(
                f"No task reads the parameter {name}, so it can change only the random numbers. "
                f"Use os.environ[{name!r}], assign it in a notebook's cell with the tag "
                f"'parameters', or pass an argument: args=['--{name}={{{name}}}']"
            )
        return [escape(line) for line in lines]

    def _first_match(self, directory: Path, pattern: str) -> Path | None:
        """Passes over hidden names, which also keeps the search below the directory."""
        parts = pattern.split("/")
        is_valid = len(pattern) <= _PATTERN_CHARS and pattern.isprintable()
        if not is_valid or any(part[:1] in ("", ".") for part in parts):
            return None
        waiting = [(directory, parts)]
        while waiting and self._steps > 0:
            path, parts = waiting.pop()
            self._steps -= 1
            if not parts:
                if os.path.exists(path) and not self._is_result(path):  # noqa: PTH110 (it may be unreadable)
                    return path
            elif not glob.has_magic(parts[0]):
                waiting.append((path / parts[0], parts[1:]))
            else:
                below = entries(path)[::-1]
                self._steps -= len(below)
                if parts[0] == "**" and parts[1:]:
                    waiting += [(it, parts) for it in below if not os.path.islink(it)]  # noqa: PTH114
                    waiting.append((path, parts[1:]))
                else:
                    waiting += [
                        (it, parts[1:]) for it in below if fnmatch.fnmatch(it.name, parts[0])
                    ]
        return None

    def _is_result(self, path: Path) -> bool:
        return self._output is not None and path.resolve().is_relative_to(self._output)
