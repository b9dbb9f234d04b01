"""What one task of a job printed and wrote."""

from __future__ import annotations

import filecmp
import itertools
import os
import warnings
from collections.abc import Sequence
from functools import cached_property
from pathlib import Path, PurePosixPath
from typing import Any

from ._advice import Origin
from ._errors import TaskError, VerificationError
from ._node import Node
from ._notes import notes_in
from ._reports import Report, split

# The CID of an empty file.
_EMPTY = "bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku"
# The option that raises each limit.
_LIMITS = {
    "out_of_fuel": ("it reached its limit of work", "raise time= or fuel=, for example: time='3h'"),
    "out_of_memory": ("it needs more memory", "raise the limit with memory="),
    "output_limit": ("it wrote too much", "raise the limit with output_limit="),
}

# Why nodes did not agree on a result, by the names in the API.
_REASONS = {
    "dissent": "nodes gave different results, and there is no verdict",
    "undecided": "nodes gave different results, and the validators could not decide",
    "refuted": "the validators found that its nodes gave a wrong result",
    "expired": "the job ran out of time",
    "no_candidates": "too few nodes could run it",
    "cancelled": "it was cancelled",
    "refused_by_ledger": "the ledger refused the result, or the job ran out of time first",
    "poison": "every node that tried it failed, so no other node was asked",
    "unfinished": "its last segment ended at a checkpoint",
    "over_budget": "the job reached its budget",
    "after": "a job that it waited for did not succeed",
}


def reason_text(why: str | dict[str, Any]) -> str:
    """Why a task has no result, from the reason in an event."""
    name = why if isinstance(why, str) else next(iter(why))
    return _REASONS.get(name, name.replace("_", " "))


def _end(outcome: dict[str, Any] | None) -> tuple[str, str | None]:
    """What ended the program and what to do next; nothing if it has an exit code."""
    end = outcome["end"] if outcome else {"exit": 0}
    if isinstance(end, str):
        return _LIMITS.get(end, (end, None))
    return (f"it crashed ({end['trap']})" if "trap" in end else "", None)


class File:
    """A file that a task wrote. Its content stays on the node until it is read."""

    def __init__(self, node: Node, path: str, cid: str, size_bytes: int) -> None:
        self._node = node
        self.path = path
        self.cid = cid
        self.size_bytes = size_bytes

    def read(self) -> bytes:
        """The content."""
        return _content(self._node, self.cid)

    def text(self, encoding: str = "utf-8") -> str:
        """The content as text."""
        return self.read().decode(encoding)

    def save(self, directory: str | os.PathLike[str] = ".") -> Path:
        """Writes the file into a directory, under its path there, and returns the whole path."""
        below = PurePosixPath(self.path)
        # The path comes from another machine.
        if below.is_absolute() or ".." in below.parts or "\0" in self.path or not below.parts:
            raise VerificationError(f"a task wrote a file with the path {self.path!r}")
        path = Path(directory) / below
        path.parent.mkdir(parents=True, exist_ok=True)
        partial = path.with_name(f".{path.name}.partial")
        with partial.open("wb") as file:
            self._node.copy(f"{self._node.files_path}/{self.cid}", file)
        _keep_signed_file(path, partial)
        return partial.replace(path)

    def __repr__(self) -> str:
        return f"<File {self.path!r}, {self.size_bytes} bytes>"


class Result:
    """The result of one task."""

    def __init__(
        self,
        node: Node,
        task: int,
        name: str,
        outcome: dict[str, Any] | None,
        why: str = "",
        *,
        below: str = "",
        origin: Origin | None = None,
        earlier: Sequence[dict[str, Any]] = (),
    ) -> None:
        self._node = node
        self._outcome = outcome
        self._segments = [*earlier, *([outcome] if outcome else [])]
        self._below = below
        self._origin = origin
        self.task = task
        """Its number in the job, from 0."""
        self.name = name
        self.why = why or _end(outcome)[0]
        """Why the program did not end by itself, or why nodes did not agree on a result."""
        outputs = outcome["outputs"] if outcome else []
        self.files: dict[str, File] = {
            file["path"]: File(node, file["path"], file["cid"], file["size_bytes"])
            for file in outputs
        }
        """The files that it wrote, by path."""

    @property
    def ok(self) -> bool:
        """Whether the program ended with exit code 0."""
        return self.exit_code == 0

    @property
    def exit_code(self) -> int | None:
        """The program's exit code; None if it ended otherwise."""
        end = self._outcome["end"] if self._outcome else None
        return end["exit"] if isinstance(end, dict) and "exit" in end else None

    @cached_property
    def stdout(self) -> str:
        """What the program printed."""
        return "".join(self._printed("stdout"))

    @cached_property
    def stderr(self) -> str:
        """What the program printed on stderr, such as the traceback of an error."""
        return "".join(split(printed)[0] for printed in self._printed("stderr"))

    @property
    def notes(self) -> list[str]:
        """What the interpreter tells you on stderr, such as which file is not a result."""
        return self._remarks[0]

    @cached_property
    def _remarks(self) -> tuple[list[str], Report]:
        """The notes and the report, without the rest of stderr, which can be large."""
        printed, report = split("".join(self._printed("stderr", first=-1)))
        # After a failed write, an earlier result must not be offered as an input.
        if "polity: the task has no directory " in printed:
            report.pop("paths", None)
        return notes_in(printed), report

    def _printed(self, stream: str, first: int = 0) -> list[str]:
        """What each segment printed."""
        cids = [segment[stream] for segment in self._segments[first:] if segment[stream] != _EMPTY]
        return [_content(self._node, cid).decode(errors="replace") for cid in cids]

    def save(self, directory: str | os.PathLike[str] = ".") -> list[Path]:
        """Writes all files into a directory, below the task's name if the job has several tasks."""
        below = Path(directory) / self._below
        return [file.save(below) for file in self.files.values()]

    def error(self) -> TaskError | None:
        """Why the task failed, with what it printed on stderr; None if it is ok."""
        if self._outcome is None:
            advice = None
            if self.why == _REASONS["expired"]:
                advice = "give it more time with timeout="
            elif may_need_more_time(self):
                advice = "if it ran out of time, raise time=; see why with: polity job explain"
            return TaskError(f"{self.name} has no result: {self.why}", advice)
        if self.ok:
            return None
        what, advice = _end(self._outcome)
        what = what or f"it ended with exit code {self.exit_code}"
        printed = self.stderr.strip()
        if self._origin and not advice:
            advice = self._origin.advice(printed)
        return TaskError(
            f"{self.name} failed: {what}" + (f"\n\n{printed}" if printed else ""), advice
        )

    def check(self) -> Result:
        """This result, if the task is ok. Otherwise raises its error."""
        error = self.error()
        if error is not None:
            raise error
        return self

    def __repr__(self) -> str:
        end = "ok" if self.ok else self.why or f"exit code {self.exit_code}"
        files = f"{len(self.files)} file{'s' * (len(self.files) != 1)}"
        return f"<Result {self.name!r}: {end}, {files}>"


def may_need_more_time(result: Result) -> bool:
    """Whether a task ran out of fuel, or nodes gave it up, as they do after its wall time."""
    return result.why in (_LIMITS["out_of_fuel"][0], _REASONS["no_candidates"], _REASONS["poison"])


def has_failed_alone(result: Result) -> bool:
    """Whether a task's failure leaves its job able to run others."""
    disputed = (_REASONS[name] for name in ("dissent", "undecided", "refuted"))
    return result._outcome is not None or may_need_more_time(result) or result.why in disputed


def _keep_signed_file(path: Path, new: Path) -> None:
    """Renames a file in a directory of results, before different content takes its place."""
    marks = ("receipt.polity", ".polity/run")
    if not path.is_file() or not any((up / it).exists() for up in path.parents for it in marks):
        return
    if not filecmp.cmp(path, new, shallow=False):
        endings = itertools.chain([".before"], (f".before-{n}" for n in itertools.count(2)))
        kept = path.rename(next(it for end in endings if not (it := Path(f"{path}{end}")).exists()))
        message = f"{path} belonged to another run, and is now {kept}"
        warnings.warn(message, RuntimeWarning, stacklevel=3)


def _content(node: Node, cid: str) -> bytes:
    content = node.request("GET", f"{node.files_path}/{cid}")
    assert isinstance(content, bytes), "files are sent as plain bytes"
    return content
