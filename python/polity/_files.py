"""Finds the files of a job, names them as `polity run` does, and stores them on the node."""

from __future__ import annotations

import glob
import os
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, cast

from . import _buckets, _script
from ._earlier import STRICT, InputPolicy
from ._errors import UsageError
from ._job import Job
from ._node import Node

FilePath = str | os.PathLike[str]
Inputs = FilePath | Job | Iterable[FilePath | Job]
# The number of concurrent uploads. The node writes each to its disk before it answers.
_UPLOADS = 8
# Names that results need for themselves.
_RESERVED = ("receipt.polity", ".polity")


def listed(option: str, given: Inputs) -> list[FilePath]:
    """The paths of an option that takes one or several. A job stands for its results."""
    is_several = isinstance(given, Iterable) and not isinstance(given, Job)
    paths: list[Any] = (
        [*cast("Any", given)] if is_several and not isinstance(given, str) else [given]
    )
    for path in paths:
        if not isinstance(path, str | os.PathLike | Job):
            raise UsageError(f"{option}= takes paths and jobs, not a {type(path).__name__}")
    saved = {job: job._as_input() for job in paths if isinstance(job, Job)}
    if option == "each":
        return [
            f"{glob.escape(str(saved[path]))}/*" if isinstance(path, Job) else path
            for path in paths
        ]
    if len({directory.name for directory in saved.values()}) < len(saved):
        raise UsageError(
            "the results of two jobs would have the same name in a task",
            "pass directories with different names: inputs=[one.save('a'), other.save('b')]",
        )
    return [saved[path] if isinstance(path, Job) else path for path in paths]


def of_each(patterns: Inputs, policy: InputPolicy = STRICT) -> dict[str, Path]:
    """The files, or the directories, that get a task each, by its name."""
    given = listed("each", patterns)
    found = matching(given, policy, or_directories=True)
    examples = {path.is_dir(): path for path in found}
    if len(examples) > 1:
        raise UsageError(
            f"each: {examples[True]} is a directory, but {examples[False]} is a file",
            "use 'data/*' for the files, or 'data/*/' for the directories",
        )
    paths = [path.resolve() if path.name in ("", "..") else path for path in found]
    return named(paths, _wildcard_names(given) if True in examples else {})


def _wildcard_names(patterns: list[FilePath]) -> dict[Path, str]:
    """Names matches by their paths from the first wildcard on, so a new one renames no other."""
    names: dict[Path, str] = {}
    for path in (Path(pattern).expanduser() for pattern in patterns):
        wildcards = [at for at, part in enumerate(path.parts) if glob.escape(part) != part]
        if wildcards and not path.exists():
            for match in map(Path, glob.glob(str(path), recursive=True)):  # noqa: PTH207
                names.setdefault(match, "_".join(match.parts[wildcards[0] :]))
    return names


def of_tasks(paths: dict[str, Path], policy: InputPolicy) -> dict[str, dict[str, Path]]:
    """The files of each task, which finds a file or a directory under its name."""
    trees = _trees([path for path in paths.values() if path.is_dir()], policy)
    return {
        name: {f"{name}/{below.partition('/')[2]}": file for below, file in trees[path].items()}
        if path in trees
        else {name: path}
        for name, path in paths.items()
    }


def _trees(directories: list[Path], policy: InputPolicy) -> dict[Path, dict[str, Path]]:
    """The inputs in each directory, by their paths from the one above."""
    trees = {directory: _script.tree(directory.resolve()) for directory in directories}
    # A manifest may be the only sign of an unfinished job.
    selected = policy.select(
        [
            ({"directory": directory}, [*files.values(), *directory.rglob(".polity/run")])
            for directory, files in trees.items()
        ]
    )
    for directory, kept in zip(trees, map(set, selected), strict=True):
        trees[directory] = {name: file for name, file in trees[directory].items() if file in kept}
        if not trees[directory]:
            raise UsageError(
                f"the directory {directory} has no files",
                "leave it out; if the script writes there, let it call "
                f"os.makedirs({str(directory)!r}, exist_ok=True)",
            )
    return trees


def matching(
    patterns: Iterable[FilePath], policy: InputPolicy = STRICT, *, or_directories: bool = False
) -> list[Path]:
    """The files that match, in the order of the patterns; those of one pattern sorted by name.

    With `or_directories`, a pattern gives directories if it ends with a slash or matches no file.
    """
    files: dict[Path, Path] = {}
    literal: list[Path] = []
    for pattern in patterns:
        text = os.fspath(pattern)
        if _buckets.is_address(text):
            files |= {file: file for _, file in _buckets.find(text)}
            continue
        path = Path(text).expanduser()
        if path.is_dir() and not or_directories:
            raise UsageError(f"{text} is a directory", f"for each file in it, write '{text}/*'")
        found = [path]
        if path.is_file() or path.is_dir():
            literal.append(path)
        else:
            names = glob.glob(str(path), recursive=True)  # noqa: PTH207 (paths can be absolute)
            [matches] = policy.select([("pattern", [*map(Path, sorted(names))])])
            found = [match for match in matches if match.is_file()]
            if or_directories and (text.endswith("/") or not found):
                found = [match for match in matches if match.is_dir()] or found
        if not found:
            raise UsageError(f"no file matches '{text}'", f"the working directory is {Path.cwd()}")
        for file in found:
            files.setdefault(file.resolve(), file)
    left_out = {*literal} - {*policy.select([("named", literal)])[0]}
    return [file for file in files.values() if file not in left_out]


def named(files: Iterable[Path], preferred: dict[Path, str] | None = None) -> dict[str, Path]:
    """Files by name. Those with the same name get as much of their paths as is necessary."""
    files = list(files)
    by_name: dict[str, list[Path]] = {}
    for file in files:
        by_name.setdefault((preferred or {}).get(file) or file.name, []).append(file)
    result: dict[str, Path] = {}
    for name, namesakes in by_name.items():
        count = len(namesakes)
        if count > 1:
            same = [file.resolve() for file in namesakes]
            shared = os.path.commonpath([file.parent for file in same])
            long = {file: "_".join(file.relative_to(shared).parts) for file in same}
        for file in namesakes:
            own = name if count == 1 else long[file.resolve()]
            _check(own, file)
            if own in result:
                raise UsageError(f"{result[own]} and {file} have the name {own}", "rename one")
            result[own] = file
    places = {file: place for place, file in enumerate(files)}
    return dict(sorted(result.items(), key=lambda item: places[item[1]]))


def shared(patterns: Inputs, policy: InputPolicy = STRICT) -> dict[str, Path]:
    """Files that every task has, by path. A directory keeps its tree."""
    given = listed("inputs", patterns)
    addresses = [str(pattern) for pattern in given if _buckets.is_address(pattern)]
    local = [pattern for pattern in given if not _buckets.is_address(pattern)]
    directories = [path for path in map(Path, local) if path.is_dir()]
    found = named(matching([path for path in local if not Path(path).is_dir()], policy))
    for files in _trees(directories, policy).values():
        found |= files
    for address in addresses:
        for name, file in _buckets.find(address, is_input=True):
            if found.setdefault(name, file) != file:
                raise UsageError(f"two inputs have the name {name!r}", "rename one")
    return found


def check_free(directory: Path) -> None:
    """Checks that results can be written into a directory: it is new, empty or holds results."""
    if directory.exists() and not directory.is_dir():
        raise UsageError(f"{directory} is a file", "name a directory for the results")
    if directory.exists() and not (directory / ".polity").exists() and any(directory.iterdir()):
        raise UsageError(f"the directory {directory} has other files in it", "name another one")


def _check(name: str, file: Path) -> None:
    if name in _RESERVED:
        raise UsageError(f"{file}: Polity uses this name itself", "rename the file")
    if not name.isprintable() or len(name.encode("utf-8", "surrogateescape")) > 255:
        reason = "a name has at most 255 bytes of UTF-8 without control characters"
        raise UsageError(f"{file}: {reason}", "rename the file")


def store(node: Node, files: Iterable[Path]) -> dict[Path, str]:
    """Stores files on the node, and returns the CID of each."""
    distinct = list(dict.fromkeys(files))

    def upload(file: Path) -> str:
        if isinstance(file, _buckets.StoredFile):
            return file.cid
        try:
            content = file.open("rb")
        except OSError as error:
            raise UsageError(f"{file}: {error.strerror}") from error
        with content:
            return node.store(content)

    # Files that cannot be read are reported before anything is sent.
    for file in distinct:
        if not isinstance(file, _buckets.StoredFile) and not os.access(file, os.R_OK):
            raise UsageError(f"{file} cannot be read", f"see who may read it: ls -l '{file}'")
    with ThreadPoolExecutor(min(_UPLOADS, len(distinct) or 1)) as pool:
        return dict(zip(distinct, pool.map(upload, distinct), strict=True))
