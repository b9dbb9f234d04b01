"""Section "Checks of a publication": from a zip file and a network's hash to the verdict."""

from pathlib import Path

from .archive import Archive
from .links import Links
from .paths import is_within
from .step import EMPTY_CID, File, Step
from .verdict import Verdict, checking, require


def verify(zip_path: Path, trusted_hash: str) -> Verdict:
    """Returns the weakest verdict behind the results, or raises a `RefusalError`."""
    archive = Archive(zip_path)
    steps = []
    for directory in sorted(archive.steps):
        with checking(directory):
            steps.append(Step(archive, directory, trusted_hash))
    links = Links(archive, steps)
    tasks = _tasks_behind(_final_files(archive, links), links)
    if not tasks:
        return min(min(step.verdicts.values()) for step in steps)
    return min(step.verdicts[task] for step, task in tasks)


def _final_files(archive: Archive, links: Links) -> list[File]:
    if not archive.results:
        origins = {need.origin for need in links.needs}
        return [file for file in links.made if file not in origins]
    final_files = []
    for result in archive.results:
        copied = set()
        for file in links.raw:
            if is_within(file.path, result) and file not in links.read and file.cid != EMPTY_CID:
                copied.add(file.cid)
        files = [file for file in links.made if is_within(file.path, result) or file.cid in copied]
        require(files, f"no step made the result {result!r}")
        final_files += files
    return final_files


def _tasks_behind(files: list[File], links: Links) -> set[tuple[Step, str]]:
    tasks: set[tuple[Step, str]] = set()
    pending = list(files)
    while pending:
        file = pending.pop()
        if file.step is None or (file.step, file.task) in tasks:
            continue
        tasks.add((file.step, file.task))
        for need in links.needs:
            if need.step is file.step and file.task in need.tasks and need.origin:
                pending.append(need.origin)
    return tasks
