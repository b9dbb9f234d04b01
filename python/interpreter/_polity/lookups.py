"""Records the files that a script looks for, because it may succeed without them."""

import functools
import glob
import os
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from types import FrameType
from typing import Any

from .builtin_functions import set_functions
from .callers import called_by_script, is_script
from .notes import list_names, note
from .working_directory import advice_for_above, is_earlier_engine, leads_above, unlisted_names

# The maximum number of paths and of patterns that are recorded and reported, and their length.
_MAX_RECORDS, _MAX_REPORTED, _MAX_CHARS = 256, 16, 160
# Modules that only pass on their caller's path.
_WRAPPER_MODULES = frozenset(["genericpath", "os", "pathlib", "_polity.builtin_functions"])
_SYSTEM = ("tmp/", "dev/", "usr/")

_iglob = glob.iglob
_paths: set[str] = set()
_patterns: set[str] = set()
# Patterns that begin with a wildcard in the working directory.
_top_patterns: set[str] = set()
# The kinds of directory that the script has listed: "top", the working directory, and "other".
_listed: set[str] = set()
# Paths and patterns above the working directory, for which no traceback has given advice.
unexplained_above: set[str] = set()


def missed_paths() -> list[str]:
    """The paths that the script did not find, and has not created since."""
    return sorted(it for it in _paths if not os.access(f"/{it}", os.F_OK))[:_MAX_REPORTED]


def missed_patterns() -> list[str]:
    """The patterns that matched nothing, and still do."""
    first = sorted(_patterns)[:_MAX_REPORTED]
    return [it for it in first if not any(_iglob(it, root_dir="/", recursive=True))]


def explain_paths_above() -> None:
    """Prints a note, because no input can appear at such a path."""
    if paths := sorted(unexplained_above):
        note(f"the script did not find {list_names(paths)}, because {advice_for_above(paths[0])}")


def explain_listings() -> None:
    """Prints a note if the script may expect a different listing of the working directory."""
    if "top" not in _listed and not _top_patterns:
        return
    if is_earlier_engine():
        if "top" in _listed or any(it.partition("/")[0] in ("*", "**") for it in _top_patterns):
            note(
                "the working directory also lists in/, out/, tmp/, dev/ and usr/, so a search "
                "can find each input twice, and files of libraries; search in a directory of your "
                "own, or update all nodes"
            )
        return
    # A script that goes into the directories finds the inputs there.
    patterns = [it for it in _top_patterns if "**" not in it]
    if _listed == {"top"}:
        patterns.append("*")
    if patterns and (names := unlisted_names()):
        found = {path for it in patterns for path in _iglob(it, root_dir="/in")}
        moved = [it for it in found if it.partition("/")[0] in names and Path("/in", it).is_file()]
        if moved:
            note(
                f"a search of the working directory missed {list_names(sorted(moved))}, because "
                "inputs keep the paths that you gave, such as data/a.csv; if the script needs "
                "them, add their directory to the search"
            )


def _below_top(path: Any) -> str | None:
    """A path from the directory in which the script starts. None for a file descriptor."""
    return None if isinstance(path, int) else os.path.abspath(os.fsdecode(path)).lstrip("/")  # noqa: PTH100


def _record(records: set[str], path: str | None) -> None:
    has_room = path and len(records) < _MAX_RECORDS and len(path) <= _MAX_CHARS
    if path and has_room and path.isprintable() and not path.startswith(_SYSTEM):
        records.add(path.removeprefix("in/"))


def _is_asked_by_script() -> bool:
    frame: FrameType | None = sys._getframe(2)
    while frame and frame.f_globals.get("__name__") in _WRAPPER_MODULES:
        frame = frame.f_back
    return frame is not None and is_script(frame)


def _watch_stat(function: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    def stat(path: Any, **options: Any) -> Any:
        try:
            return function(path, **options)
        except FileNotFoundError:
            has_room = len(_paths) < _MAX_RECORDS
            if has_room and options.get("dir_fd") is None and _is_asked_by_script():
                _record(_paths, _below_top(path))
            raise
        except PermissionError:
            if leads_above(path) and _is_asked_by_script():
                _record(unexplained_above, os.fsdecode(path))
            raise

    return stat


def _watch_listing(function: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    def listing(path: Any = None) -> Any:
        try:
            entries = function(path)
        except FileNotFoundError:
            if path and _is_asked_by_script():
                _record(_paths, _below_top(path))
            raise
        except PermissionError:
            if leads_above(path) and _is_asked_by_script():
                _record(unexplained_above, os.fsdecode(path))
            raise
        if len(_listed) < 2 and _is_asked_by_script():
            _listed.add("other" if _below_top(path or ".") else "top")
        return entries

    return listing


def _watch_matches(matches: Any, directory: Any, pattern: Any) -> Iterator[Any]:
    """Passes on the matches of a pattern that starts in a directory."""
    written = os.path.join(os.fsdecode(directory or ""), os.fsdecode(pattern))  # noqa: PTH118
    if leads_above(written):
        _record(unexplained_above, written)
        yield from matches
        return
    start = glob.escape(f"/{_below_top(directory or '.')}")
    whole = _below_top(os.path.join(start, os.fsdecode(pattern))) or ""  # noqa: PTH118
    if glob.has_magic(whole.partition("/")[0]):
        _record(_top_patterns, whole)
    is_empty = True
    for match in matches:
        is_empty = False
        yield match
    if is_empty:
        _record(_patterns, whole)


def _watch_glob(function: Callable[..., Any], result: Callable[[Any], Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    def search(pathname: Any, **options: Any) -> Any:
        matches = function(pathname, **options)
        if options.get("dir_fd") is not None or not called_by_script():
            return matches
        pattern = os.fsdecode(pathname)
        # Without the option, `**` is an ordinary wildcard.
        pattern = pattern if options.get("recursive") else pattern.replace("**", "*")
        return result(_watch_matches(matches, options.get("root_dir"), pattern))

    return search


def _watch_method(method: Callable[..., Any], prefix: str) -> Callable[..., Any]:
    @functools.wraps(method)
    def search(self: Path, pattern: Any, **options: Any) -> Any:
        matches = method(self, pattern, **options)
        if not called_by_script():
            return matches
        return _watch_matches(matches, self, prefix + os.fspath(pattern))

    return search


set_functions(
    os,
    stat=_watch_stat(os.stat),
    lstat=_watch_stat(os.lstat),
    listdir=_watch_listing(os.listdir),
    scandir=_watch_listing(os.scandir),
)
glob.glob = _watch_glob(glob.glob, list)
glob.iglob = _watch_glob(glob.iglob, iter)
Path.glob = _watch_method(Path.glob, "")  # type: ignore[method-assign]
Path.rglob = _watch_method(Path.rglob, "**/")  # type: ignore[method-assign]
