"""Has the program `polity` select and check the inputs that are results of earlier jobs."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import warnings
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from ._errors import UsageError
from ._node import report

# The bounds of crates/client/src/job/tasks/earlier_results/collected_tables.rs.
_STARTS = 8
_ENTRIES = 2000


@dataclass(frozen=True)
class InputPolicy:
    """What a job may take from a directory of results."""

    skip_failed: bool = False
    allow_unverified: bool = False

    def select(self, groups: Sequence[tuple[object, list[Path]]]) -> list[list[Path]]:
        """The paths that the job takes of each group. A group begins with how it was chosen."""
        if not _may_be_results([path for _, paths in groups for path in paths]):
            return [paths for _, paths in groups]
        answer = self.report("job select-inputs", stdin=json.dumps(groups, default=os.fspath))
        for note in answer["notes"]:
            warnings.warn(note.removeprefix("Warning: "), RuntimeWarning, stacklevel=1)
        return [[*map(Path, paths)] for paths in answer["groups"]]

    def report(self, command: str, *args: str, stdin: str | None = None) -> Any:
        """The JSON of a command that takes this policy as its options."""
        flags = {name: f"--{name.replace('_', '-')}" for name in asdict(self)}
        given = [flag for name, flag in flags.items() if getattr(self, name)]
        try:
            return report(*command.split(), *given, *args, stdin=stdin)
        except UsageError as error:
            for name, flag in flags.items():
                error.next = error.next and error.next.replace(flag, f"{name}=True")
            raise


STRICT = InputPolicy()


def _may_be_results(paths: list[Path]) -> bool:
    """Other jobs need not start the program, or even have it."""
    if not paths:
        return False
    targets = [Path(os.path.realpath(path)) for path in paths if path.is_symlink()]
    parents = [*map(Path.resolve, dict.fromkeys(path.parent for path in [*paths, *targets]))]
    above = {directory for parent in parents for directory in (parent, *parent.parents)}
    signs = [directory / name for directory in above for name in ("receipt.polity", ".polity/run")]
    for start in {Path.cwd(), *parents[:_STARTS]}:
        near = itertools.islice(_two_levels(start), _ENTRIES)
        signs += [Path(entry, ".polity/collected") for entry in near if _is_searched(entry)]
    return any(os.access(sign, os.F_OK) for sign in signs)


def _two_levels(start: Path) -> Iterator[os.DirEntry[str]]:
    yield from _entries(start)
    for directory in filter(_is_searched, _entries(start)):
        yield from _entries(directory)


def _entries(directory: os.PathLike[str]) -> Iterator[os.DirEntry[str]]:
    # An unreadable directory nearby may have nothing to do with this job.
    with contextlib.suppress(OSError), os.scandir(directory) as entries:
        yield from entries


def _is_searched(entry: os.DirEntry[str]) -> bool:
    return not entry.name.startswith(".") and entry.is_dir(follow_symlinks=False)
