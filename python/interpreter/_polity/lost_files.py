"""Names the files that a script has written and that do not become results.

docs/programs.md has the rules: files in /tmp are not results, and a file in /out hides the one with
the same path outside.
"""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .imports import after_import
from .notes import list_names, note
from .working_directory import has_input_ctime, is_earlier_engine

# Caches of libraries in the home directory. All others have hidden names.
_CACHES = frozenset(["scikit_learn_data", "statsmodels_data", "seaborn-data", "__pycache__"])
# The length of the random part in the names that `tempfile` makes.
_RANDOM_LENGTH = 8

_random_names: set[str] = set()


def report() -> None:
    """Prints a note for each reason why files are lost."""
    # Most runs end here, and `pathlib` would take longer.
    if os.listdir("/tmp") and (lost := list(_in_tmp(Path("/tmp")))):  # noqa: PTH208
        note(
            "files in tmp/, which is also the home directory, are not results: "
            f"{list_names(lost)}; write them to another directory to keep them"
        )
    if os.listdir("/out") and (lost := list(_hidden_by_out())):  # noqa: PTH208
        note(
            "files in out/ become results without 'out/', and replace these files: "
            f"{list_names(lost)}; rename them, or use a directory other than 'out'"
        )


def _in_tmp(top: Path) -> Iterator[str]:
    for directory, directories, files in os.walk(top):
        directories[:] = sorted(name for name in directories if not _is_scratch(name))
        for name in sorted(files):
            if not _is_scratch(name) and not has_input_ctime(Path(directory, name)):
                yield f"{directory[1:]}/{name}"


def _is_scratch(name: str) -> bool:
    parts = (name[start : start + _RANDOM_LENGTH] for start in range(len(name)))
    return name.startswith(".") or name in _CACHES or not _random_names.isdisjoint(parts)


def _hidden_by_out() -> Iterator[str]:
    hidden: set[Path] = set()
    for preferred in _files(Path("/out")):
        path = preferred.relative_to("/out")
        is_system = path.parts[0] in ("in", "out", "tmp", "dev", "usr")
        if not is_system and not has_input_ctime(preferred):
            hidden.update(_files("/" / path))
            hidden.update(above for above in ("/" / path).parents if above.is_file())
    return (str(path)[1:] for path in sorted(hidden) if not _is_unchanged_input(path))


def _files(top: Path) -> list[Path]:
    """The file `top`, or the files below that directory. Links are not results."""
    paths = [top, *top.rglob("*")] if top.is_dir() and not top.is_symlink() else [top]
    return [path for path in paths if path.is_file() and not path.is_symlink()]


def _is_unchanged_input(path: Path) -> bool:
    if not is_earlier_engine():
        return has_input_ctime(path)
    original = Path(f"/in{path}")
    if not original.is_file():
        return False
    before, after = original.stat(), path.stat()
    return (before.st_size, before.st_mtime_ns) == (after.st_size, after.st_mtime_ns)


@after_import("tempfile")
def _remember_names(module: Any) -> None:
    next_name = module._RandomNameSequence.__next__

    def remember(sequence: Any) -> str:
        name: str = next_name(sequence)
        _random_names.add(name)
        return name

    module._RandomNameSequence.__next__ = remember
