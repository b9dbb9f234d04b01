"""Reads the results, errors, output, files and notes of a task that ran calls."""

from __future__ import annotations

import builtins
import contextlib
import errno
import itertools
import math
import os
import sys
import threading
import warnings
from concurrent.futures.process import BrokenProcessPool
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Any

from . import _call, _instances, _values
from ._call_task import CallTask
from ._environment import Environment
from ._errors import PolityError, TaskError, UsageError
from ._notes import escape, shortened
from ._parts import NONE, checked, fields, items
from ._result import Result, has_failed_alone, may_need_more_time

# The maximum number of files that a warning names.
_NAMED_FILES = 5
# The maximum number of an executor's warnings whose text comes from tasks.
_MAX_TASK_WARNINGS = 16
# The extensions of files that Python runs when it starts or imports a module.
_CODE = (".py", ".pyc", ".pyw", ".pyd", ".so", ".pth")
# How many notes, paths and seeds an executor remembers. It can stay open for days.
_MAX_REMEMBERED = 100_000
# The number of parts into which a failed group is split.
_PARTS = 8
# An earlier call of the group may have caused these: it left a directory, or removed an input.
_FILE_CONFLICTS = (FileExistsError, FileNotFoundError)
_UNREADABLE = (ValueError, TypeError, AttributeError, ImportError)


@dataclass(frozen=True)
class Cost:
    """What the calls of a group needed, with times by the clock of their task."""

    calls: int
    setup_seconds: float
    seconds: float
    size_bytes: int
    needs_own_task: bool
    """Whether a call wrote files, or an import set a global random generator."""


@dataclass
class Report:
    """What a task means for its calls."""

    answers: list[Any]
    """For its first calls: a tuple with the value, or an error. The others have to run again."""
    retry_size: int = 1
    """How many of those may share a task."""
    cost: Cost | None = None
    ends_job: bool = False
    """Whether the job was cancelled, has expired or is out of reach."""


class RemoteError(Exception):
    """The traceback of an error on another machine."""

    def __init__(self, traceback: str) -> None:
        super().__init__(traceback)
        self.traceback = traceback

    def __str__(self) -> str:
        return f"\n{self.traceback}"


class AnswerReader:
    """Reads the tasks of one executor, and says once where they differ from local processes."""

    def __init__(
        self, environment: Environment, output: Path | None, *, has_initializer: bool
    ) -> None:
        """`output` gets the files that calls write."""
        self._environment = environment
        self._output = output
        self._has_initializer = has_initializer
        self._lock = threading.Lock()
        self._seen: set[tuple[str, str]] = set()
        self._task_warnings: set[str] = set()
        # Each order has a thread that reads, and two tasks can have files with the same name.
        self._saving = threading.Lock()

    def read(self, result: Result, task: CallTask) -> Report:
        """Reads a task. One whose calls have to run again prints and saves nothing."""
        try:
            return self._read(result, task)
        except Exception as error:
            return Report([error] * len(task.calls), ends_job=not has_failed_alone(result))

    def _read(self, result: Result, task: CallTask) -> Report:
        count = len(task.calls)
        split = Report([], math.ceil(count / _PARTS))
        if count > 1 and not (result.ok and _call.RESULT in result.files):
            # An automatic group stops in time, so one call is too long. Each try of it is costly.
            if task.is_automatic and may_need_more_time(result):
                return Report([])
            if has_failed_alone(result):
                return split
        file = result.check().files.get(_call.RESULT)
        if file is None:
            raise TaskError(f"{result.name} ended before its function returned")
        try:
            encoded, cost = _unpack(file.read(), count, result)
            notes = _notes(result)
        except _UNREADABLE as error:
            raise _unreadable(result, error) from error
        if task.is_automatic and len(encoded) > 1 and _written_files(result):
            # One call may have replaced the file of another.
            return Report([], cost=cost)
        has_cancelled = any(call.future.cancelled() for call in task.calls[: len(encoded)])
        if has_cancelled and task.is_automatic and (result.stdout or result.stderr):
            # Nobody knows which lines the cancelled calls printed.
            return Report([], count, cost)
        kinds, answers = zip(*(self._answer(one, result) for one in encoded), strict=True)
        lacks_memory = any(isinstance(answer, MemoryError) for answer in answers)
        if count > 1 and (lacks_memory or "unprepared" in kinds):
            return split
        if task.is_automatic and any(isinstance(one, _FILE_CONFLICTS) for one in answers[1:]):
            return Report([])
        self._print(result)
        self._save(result)
        for kind, text in notes:
            self._note(kind, text)
        return Report(list(answers), len(answers), None if "unprepared" in kinds else cost)

    def _answer(self, content: bytes, result: Result) -> tuple[str, Any]:
        """The kind of one call's answer, and the answer."""

        def read(tag: str, parts: Any) -> Any:
            return _instances.read(tag, parts, self._environment.find_class)

        try:
            ((kind, *parts),) = fields(_values.decode(content, read), list)
            if checked(kind, str) == "result":
                return kind, tuple(fields(parts, object))
            error = self._error(*fields(parts, str, list, str, (list, NONE)))
        except _UNREADABLE as cause:
            return "error", _unreadable(result, cause)
        if kind == "broken" and self._has_initializer:
            broken = BrokenProcessPool(f"the initializer failed with {type(error).__name__}")
            broken.__cause__ = error
            return kind, broken
        return kind, error

    def _error(self, name: str, arguments: list[Any], traceback: str, parts: Any) -> Exception:
        """The error of a function, with its traceback as the cause.

        `parts` are those of an error that is not built in, if its class may be here.
        """
        kind, find_class = vars(builtins).get(name), self._environment.find_class
        if not (isinstance(kind, type) and issubclass(kind, Exception)):
            raise ValueError(f"{name} is not an exception class")
        own = parts is not None and find_class(*fields(parts, str, str, list, dict)[:2])
        given = parts[2] if own else arguments
        code = given[0] if given and type(given[0]) is str else None
        if issubclass(kind, OSError) and code in errno.errorcode.values():
            given[0] = getattr(errno, str(code))
        _instances.check_error_arguments(kind, given)
        try:
            made = _instances.make(find_class, *parts) if own else kind(*given)
        except (TypeError, LookupError, ArithmeticError):
            made = None
        if not isinstance(made, Exception) or isinstance(made, BrokenProcessPool):
            texts = [argument for argument in arguments if type(argument) is str]
            made = RuntimeError(": ".join([name, *texts]))
        made.__cause__ = RemoteError(traceback)
        if isinstance(made, FileNotFoundError):
            advice = "A call finds only the files of polity.Executor(inputs=…), by their names."
            vars(made).setdefault("__notes__", [advice])
        return made

    def _print(self, result: Result) -> None:
        """Prints the calls' output here, as a pool of local processes would."""
        # Every task repeats the notes of the interpreter.
        lines = [
            line
            for line in result.stderr.splitlines(keepends=True)
            if not line.startswith("polity: ") or self._is_new("line", line)
        ]
        # A closed stream must not cost a result.
        with contextlib.suppress(OSError, ValueError):
            sys.stdout.write(result.stdout)
            sys.stderr.write("".join(lines))

    def _save(self, result: Result) -> None:
        """Saves the files that calls wrote. Strangers choose their names, so only on request."""
        names = _written_files(result)
        if self._output is None:
            if names:
                more = " and more" if len(names) > _NAMED_FILES else ""
                self._warn(
                    "files",
                    f"a call wrote {', '.join(names[:_NAMED_FILES])}{more}. Such files stay in "
                    "the job: get them with pool.job.save(DIRECTORY) after the shutdown, or at "
                    "once with polity.Executor(output=DIRECTORY)",
                )
            return
        for name in names:
            if _may_run(name):
                self._warn(
                    "code",
                    f"a call wrote {name!r}. Modules and hidden files of other machines could run "
                    "here, so they stay in the job: get them with pool.job.save(DIRECTORY)",
                )
                continue
            with self._saving:
                result.files[name].save(self._output)
            if not self._is_new("file", name):
                self._warn(
                    "replaced",
                    f"several tasks wrote {name}, and {self._output} has only the last one. Give "
                    "each call its own file, or get all with pool.job.save(DIRECTORY)",
                )

    def _note(self, kind: str, text: str) -> None:
        if kind == "attribute":
            self._warn_for_task(shortened(text))
        elif kind == "seed":
            if not self._is_new(kind, text):
                module = shortened(text.partition(" ")[0])
                self._warn(
                    kind,
                    f"the initializer gives {module} the same seed in every task, "
                    "but each call gets its own. Use polity.Executor(seed=…) instead",
                )
        elif text == _call.ALL_VARIABLES:
            self._warn(
                text,
                "a call read its whole environment, which has none of your variables. Name those "
                "that calls need and that others may read: polity.Executor(env={…})",
            )
        elif text.isprintable() and text in os.environ and text not in self._environment.variables:
            self._warn(
                f"${text}",
                f"a call read the environment variable {text}, and did not get your value. If "
                f"others may read it: polity.Executor(env={{'{text}': os.environ['{text}']}}). "
                f"To leave it unset: env={{'{text}': None}}",
            )

    def _warn_for_task(self, text: str) -> None:
        """Any task can write any text, so the warning says where it is from."""
        with self._lock:
            if len(self._task_warnings) < _MAX_TASK_WARNINGS:
                self._task_warnings.add(text)
        if text in self._task_warnings:
            self._warn(f"task: {text}", f"a task reports: {text}")
        else:
            self._warn("more", "tasks report more warnings, which are not shown")

    def _warn(self, subject: str, text: str) -> None:
        if ("warning", subject) not in self._seen:
            # If warnings are errors, each task that has this one fails with it.
            warnings.warn(escape(text), RuntimeWarning, stacklevel=1)
            self._is_new("warning", subject)

    def _is_new(self, kind: str, text: str) -> bool:
        with self._lock:
            if (kind, text) in self._seen:
                return False
            if len(self._seen) >= _MAX_REMEMBERED:
                self._seen.clear()
            self._seen.add((kind, text))
            return True


def _unpack(content: bytes, count: int, result: Result) -> tuple[list[bytes], Cost]:
    """The answers of a group of `count` calls, as `_runner.py` writes them."""
    parts = fields(_values.decode(content), float, float, bool, list, bytes)
    setup, seconds, is_alone, sizes, joined = parts
    if not 0 < len(items(sizes, int)) <= count or min(sizes) < 1 or sum(sizes) != len(joined):
        raise ValueError("it has the wrong number of results")
    if not math.isfinite(setup + seconds):
        raise ValueError("its times are not finite")
    bounds = itertools.pairwise(itertools.accumulate(sizes, initial=0))
    cost = Cost(len(sizes), setup, seconds, len(joined), is_alone or bool(_written_files(result)))
    return [joined[start:end] for start, end in bounds], cost


def _unreadable(result: Result, cause: Exception) -> PolityError:
    error = PolityError(f"{result.name} has an answer that cannot be read: {cause}")
    if isinstance(cause, ImportError):
        message = f"the result of {result.name} needs the module {cause.name}"
        error = UsageError(message, "install it here, or return plain values")
    error.__cause__ = cause
    return error


def _written_files(result: Result) -> list[str]:
    return [name for name in result.files if name not in (_call.RESULT, _call.NOTES)]


def _may_run(name: str) -> bool:
    """Whether a program could run a file unasked, such as `numpy.py` or `.bashrc`."""
    is_hidden = any(part.startswith(".") for part in PurePosixPath(name).parts)
    return is_hidden or PurePosixPath(name).suffix.lower() in _CODE


def _notes(result: Result) -> list[list[str]]:
    file = result.files.get(_call.NOTES)
    notes = [] if file is None else _values.decode(file.read())
    return [fields(note, str, str) for note in items(notes, list)]
