"""Works out where a script's working directory lists its inputs: under the paths that were given.

`polity run` does the same, in crates/client/src/job/tasks/places.rs.
"""

from __future__ import annotations

import os
import warnings
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from . import _buckets
from ._files import FilePath

# The directories of a task that cannot take inputs.
_READ_ONLY = ("in", "dev", "usr")
_PATH_BYTES = 1024


def given_paths(inputs: Iterable[FilePath], shared: Mapping[str, Path]) -> dict[str, str]:
    """The relative paths under which the user gave the files of `shared`, by their names."""
    local = [Path(it) for it in inputs if not _buckets.is_address(os.fspath(it))]
    directories = {path.resolve(): path for path in local if path.is_dir()}
    paths = {}
    for name, file in shared.items():
        if isinstance(file, _buckets.StoredFile):
            continue
        _, is_in_directory, rest = name.partition("/")
        path = directories[file.parents[rest.count("/")]] / rest if is_in_directory else file
        is_plain = not path.is_absolute() and ".." not in path.parts and str(path).isprintable()
        if is_plain and len(os.fsencode(path)) <= _PATH_BYTES:
            paths[name] = str(path)
    _warn_of_lost_path(paths)
    _warn_of_split(shared, paths)
    return {name: path for name, path in paths.items() if path.split("/")[0] not in _READ_ONLY}


def _warn_of_lost_path(paths: Mapping[str, str]) -> None:
    for name, path in sorted(paths.items()):
        first = path.split("/")[0]
        if path == f"in/{name}" or (first not in _READ_ONLY and paths.get(path, path) == path):
            continue
        is_system = first in _READ_ONLY
        reason = f"{first}/ belongs to the system" if is_system else "another input has that name"
        warnings.warn(
            f"The script finds {path} as /in/{name}, because {reason} in a task. To use the same "
            f"path in both places, rename {first}",
            RuntimeWarning,
            stacklevel=1,
        )
        return


def _warn_of_split(shared: Mapping[str, Path], paths: Mapping[str, str]) -> None:
    """Warns if inputs from one directory, or results of one step, arrive at different places."""
    # The files and directories that the user named, here and in the task.
    places = {}
    for name, file in shared.items():
        if not isinstance(file, _buckets.StoredFile):
            end = -name.count("/") or None
            places[Path(*file.parts[:end])] = Path(*paths.get(name, name).split("/")[:end])
    first: dict[Path, tuple[tuple[str, ...] | None, Path]] = {}
    for given, place in places.items():
        real = given.parent.resolve() / given.name
        steps = (it for it in (real, *real.parents) if os.access(it / ".polity/run", os.F_OK))
        source = next(steps, real.parent)
        below = real.relative_to(source).parts
        above = place.parts[: -len(below) or None]
        prefix = above if above + below == place.parts else None
        first_prefix, first_place = first.setdefault(source, (prefix, place))
        if prefix != first_prefix:
            warnings.warn(
                f"Inputs from {source} arrive at different places, such as {first_place} and "
                f"{place}, so a script that searches one place misses some. Give them all by "
                "relative paths without '..', or name their directory",
                RuntimeWarning,
                stacklevel=1,
            )
            return


def of(paths: Mapping[str, str | None]) -> dict[str, str | None]:
    """The places for an order, from the path of every input. None stands for an unlisted one.

    A directory has one place for all its files, unless they come from different directories.
    """
    directories: dict[str, str | None] = {}
    for name, path in paths.items():
        for above in _directories(name):
            rest = name[len(above) :]
            own = path.removesuffix(rest) if path and path.endswith(rest) else None
            directories[above] = own if directories.get(above, own) == own else None
    places: dict[str, str | None] = {}
    for name, path in paths.items():
        shared = next((above for above in _directories(name) if directories[above]), None)
        places |= {shared: directories[shared]} if shared else {name: path}
    return {name: path for name, path in places.items() if path != name}


def _directories(name: str) -> Iterator[str]:
    """The directories above a file, from the top."""
    return (name[:end] for end, char in enumerate(name) if char == "/")
