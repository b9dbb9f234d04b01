"""A job: follow it, read its results, verify it."""

from __future__ import annotations

import asyncio
import atexit
import io
import json
import os
import shutil
import tempfile
import time
import warnings
from collections.abc import AsyncIterator, Generator, Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ._advice import Origin
from ._compilation import reporting_compilation
from ._errors import NodeError, PolityError, TaskError, UsageError, VerificationError
from ._node import LineStream, Node, command, failure
from ._notes import Notes
from ._order import Amount, _amount
from ._progress import Progress
from ._quantities import Seconds, milliseconds
from ._reports import Report, Reports
from ._result import Result, reason_text

if TYPE_CHECKING:
    import pandas as pd

# The exit codes of `polity verify` for success, and for a network that is not pinned here.
_VERIFIED, _UNPINNED = 0, 1
_PARQUET_ENDINGS = (".parquet", ".parq", ".pq")
# By the exit code of `polity witness`.
_WITNESS_ERRORS: dict[int, type[PolityError]] = {123: VerificationError, 125: UsageError}


class Verification:
    """The report of `polity verify`: what a receipt proves, and what it does not."""

    def __init__(
        self, text: str, *, pinned: bool, verdict: str | None = None, doubts: Iterable[str] = ()
    ) -> None:
        self.text = text
        self.pinned = pinned
        """Whether this machine knows the network of the receipt."""
        self.verdict = verdict
        """As in `polity verify --json`, such as "agreed" or "witnessed"."""
        self.doubts = list(doubts)

    def __repr__(self) -> str:
        return self.text


class Job:
    """A job on a node. Iterate to get the result of each task as soon as it is final."""

    def __init__(
        self,
        node: Node,
        id: str,  # noqa: A002
        names: list[str] | None = None,
        *,
        label: str = "",
        output: Path | None = None,
        progress: bool = True,
        origin: Origin | None = None,
        witness: dict[str, Any] | None = None,
    ) -> None:
        self._node = node
        self._names = names
        self._label = label or f"job …{id[-8:]}"
        self._output = output
        self._copy: Path | None = None
        self._witness = witness
        self._witness_error: PolityError | None = None
        self._progress = progress
        self._origin = origin or Origin()
        self._began = time.monotonic()
        self._results: dict[int, Result] = {}
        self._checkpoints: dict[int, dict[int, dict[str, Any]]] = {}
        self._finished = False
        self.id = id

    def __iter__(self) -> Iterator[Result]:
        """Waits for the results, in the order in which they become final."""
        if self._finished:
            return iter(list(self._results.values()))
        return self._follow(self._events())

    async def __aiter__(self) -> AsyncIterator[Result]:
        """The same for `async for`."""
        if self._finished:
            for known in list(self._results.values()):
                yield known
            return
        events = await asyncio.to_thread(self._events)
        results = self._follow(events)
        try:
            while True:
                result: Result | None = await asyncio.to_thread(_next, results)
                if result is None:
                    return
                yield result
        finally:
            # If this coroutine was cancelled, a thread still waits for an event.
            events.close()

    def __await__(self) -> Generator[Any, None, Job]:
        """Waits until the job is finished."""

        async def wait() -> Job:
            async for _ in self:
                pass
            return self.wait()

        return wait().__await__()

    def wait(self) -> Job:
        """Waits until the job is finished, and returns it. Raises if witnessing has failed."""
        self._finish()
        if self._witness_error is not None:
            raise self._witness_error
        return self

    def _finish(self) -> None:
        for _ in self:
            pass

    def results(self) -> list[Result]:
        """Waits for all results, in the order of the tasks."""
        self._finish()
        return [self._results[task] for task in sorted(self._results)]

    def explain(self) -> str:
        """Why the job waits, runs or failed, and what helps: the text of `polity job explain`."""
        done = self._node.command("job", "explain", self.id)
        if done.returncode != 0:
            raise PolityError(failure(done))
        return done.stdout.strip()

    def cancel(self) -> None:
        """Ends every task that is not final."""
        self._node.request("DELETE", f"/v1/jobs/{self.id}")

    def forget(self) -> list[str]:
        """Deletes the inputs, results and receipt of a finished private job from your nodes.

        Returns the nodes that did not answer. They delete their copies when they return.
        A job in segments can be deleted too, with its states.
        """
        return list(self._node.request("DELETE", f"/v1/jobs/{self.id}/files"))

    def save(self, directory: str | os.PathLike[str], *, keep_states: bool = False) -> Path:
        """Writes all results and the receipt into a directory, as `polity run -o` does."""
        self._finish()
        options = ["--keep-states"] if keep_states else []
        done = self._node.command("job", "get", self.id, "--output", os.fspath(directory), *options)
        # The exit code also says how the tasks ended, and the directory can have older results.
        if not self._is_saved_in(Path(directory)):
            raise PolityError(failure(done))
        return Path(directory)

    def _is_saved_in(self, directory: Path) -> bool:
        about, receipt = (directory / name for name in (".polity/job", "receipt.polity"))
        return receipt.is_file() and about.is_file() and about.read_text().strip() == self.id

    def _as_input(self) -> Path:
        """Waits for the results, and returns a directory from which another job can take them."""
        self.wait()
        if self._output is not None:
            if not self._is_saved_in(self._output):
                message = f"{self._output} no longer has the results of {self._label}"
                raise UsageError(message, "pass a new copy: job.save(DIRECTORY)")
            return self._output
        if self._copy is None:
            # An executor may read its inputs after this object is gone.
            temporary = tempfile.mkdtemp(prefix="polity-")
            atexit.register(shutil.rmtree, temporary, ignore_errors=True)
            self._copy = self.save(Path(temporary) / "results")
        return self._copy

    def verify(self) -> Verification:
        """Checks the receipt and all results as a stranger would, without the node.

        Raises VerificationError if anything is wrong.
        """
        if self._output is not None:
            self._finish()
            return verify(self._output)
        with tempfile.TemporaryDirectory(prefix="polity-") as directory:
            results = self.save(Path(directory) / "results")
            try:
                return verify(results)
            except VerificationError:
                # An idle executor leaves jobs without tasks, in which nothing can be final.
                report = json.loads(command("verify", "--json", os.fspath(results)).stdout or "{}")
                if any(report.get(tasks) != [] for tasks in ("tasks", "agreed", "unsettled")):
                    raise
                text = "The job has no tasks, so there are no results to verify."
                return Verification(text, pinned=report["pinned_by"] is not None)

    def witness(
        self,
        directory: str | os.PathLike[str] | None = None,
        *,
        timeout: Seconds | None = None,
        price: Amount | None = None,
        budget: Amount | None = None,
    ) -> Verification:
        """Has the owners of most validators repeat every task, as `polity witness` does.

        Their receipts go into `directory` with the results; the default is the job's `output`.
        Raises VerificationError if they get different results, and PolityError if too few answer.
        """
        results = self._output if directory is None else self.save(directory)
        if results is None:
            raise UsageError("the job has no directory of results", "name one: job.witness('out')")
        self._finish()
        options = {
            "timeout": None if timeout is None else f"{milliseconds('timeout', timeout)}ms",
            "price": _amount("price", price),
            "budget": _amount("budget", budget),
        }
        args = [f"--{name}={value}" for name, value in options.items() if value is not None]
        done = self._node.command("witness", os.fspath(results.absolute()), *args)
        if done.returncode != 0:
            raise _WITNESS_ERRORS.get(done.returncode, PolityError)(failure(done))
        self._witness_error = None
        return verify_witnessed(results)

    def table(
        self, path: str | None = None, *, skip_failed: bool = False, **options: Any
    ) -> pd.DataFrame:
        """The CSV or Parquet files of all tasks as one table, whose column `task` names the task.

        `path` chooses the file if tasks write several, and `skip_failed` leaves out tasks that
        failed. The other options are those of `pandas.read_csv` or `pandas.read_parquet`.
        """
        try:
            import pandas as pd
        except ImportError as error:
            message = "a table needs pandas, which is not installed"
            raise UsageError(message, "run: pip install pandas") from error
        tables = []
        for result in self.results():
            problem = result.error()
            if problem is not None:
                if skip_failed:
                    continue
                problem.next = problem.next or "leave out what failed: job.table(skip_failed=True)"
                raise problem
            files = result.files
            chosen = [name for name in files if name == path]
            for endings in () if path else (".csv", _PARQUET_ENDINGS):
                chosen = chosen or [name for name in files if name.endswith(endings)]
            if len(chosen) != 1:
                wrote = ", ".join(files) or "no file"
                message = f"{result.name} wrote {wrote}"
                raise TaskError(message, "name the file of each task: job.table('result.csv')")
            table = _read_table(chosen[0], files[chosen[0]].read(), result.name, options)
            if "task" in table:
                table = table.rename(columns={"task": "task_"})
            table.insert(0, "task", result.name)
            tables.append(table)
        if not tables:
            raise TaskError("all tasks failed", "see why: job.results()[0].check()")
        return pd.concat(tables, ignore_index=True)

    def _events(self) -> LineStream:
        return self._node.stream(f"/v1/jobs/{self.id}/events")

    def _follow(self, events: LineStream) -> Iterator[Result]:
        progress = Progress(self._label, shown=self._progress)
        with reporting_compilation(self._node, self.id, progress.note):
            yield from self._read_events(events, progress)

    def _read_events(self, events: LineStream, progress: Progress) -> Iterator[Result]:
        notes, reports = Notes(), Reports(self._origin, self._output)
        outcomes: dict[int, dict[str, Any]] = {}
        running: set[int] = set()
        results: dict[int, Result] = {}
        total, failed, finished = 0, 0, False
        try:
            for event in events:
                kind = event["event"]
                new: list[Result] = []
                if kind == "admitted":
                    total = event["tasks"]
                elif kind == "added":
                    total = event["first"] + event["tasks"]
                elif kind == "started":
                    running.add(event["task"])
                elif kind == "agreed":
                    outcomes[event["outcome"]["task"]] = event["outcome"]
                elif kind == "checkpoint":
                    state = event["outcome"]
                    self._checkpoints.setdefault(state["task"], {})[event["segment"]] = state
                elif kind == "final":
                    new = [self._result(task, outcomes.pop(task)) for task in event["tasks"]]
                elif kind == "unsettled":
                    new = [self._result(event["task"], None, reason_text(event["why"]))]
                elif kind == "unsettled_range":
                    tasks = range(event["from"], event["from"] + event["count"])
                    new = [self._result(task, None, reason_text(event["why"])) for task in tasks]
                for result in new:
                    running.discard(result.task)
                    results[result.task] = result
                    own_notes, report = _remarks_of(result)
                    notes.add(result.name, own_notes)
                    reports.add(report)
                    if not result.ok:
                        failed += 1
                        if failed == 1:
                            progress.note(str(result.error()))
                progress.update(len(results), total, len(running))
                finished = kind == "finished"
                if finished:
                    self._results, self._finished = results, True
                    progress.warn([*notes.lines(), *reports.lines(len(results))])
                    self._conclude(progress, failed)
                yield from new
                if finished:
                    return
            raise PolityError("the node stopped answering; the job goes on", self._advice())
        finally:
            if not finished:
                progress.warn(notes.lines())
                progress.note(f"The job goes on. {self._advice()}")
            events.close()

    def _advice(self) -> str:
        network = f", network={self._node.network!r}" if self._node.network else ""
        return f"Come back to it with: polity.job('{self.id}'{network})"

    def _conclude(self, progress: Progress, failed: int) -> None:
        if self._output is not None:
            self.save(self._output)
        tasks = len(self._results)
        line = f"{tasks} task{'s' * (tasks != 1)} in {time.monotonic() - self._began:.1f} s"
        progress.note(f"{line}, {failed} failed" if failed else line)
        if self._witness is not None and failed:
            progress.warn(["No witnesses were asked, because the job did not succeed."])
        elif self._witness is not None:
            progress.note("waiting for witnesses")
            try:
                self.witness(**self._witness)
            except PolityError as error:
                self._witness_error = error
                raise

    def _result(self, task: int, outcome: dict[str, Any] | None, why: str = "") -> Result:
        name = self._name(task)
        below = name if len(self._names or ()) > 1 else ""
        earlier = [state for _, state in sorted(self._checkpoints.get(task, {}).items())]
        return Result(
            self._node, task, name, outcome, why, below=below, origin=self._origin, earlier=earlier
        )

    def _name(self, task: int) -> str:
        if self._names is None or task >= len(self._names):
            names: list[str] = []
            while True:
                detail = self._node.request("GET", f"/v1/jobs/{self.id}?from={len(names)}")
                names += [task["name"] for task in detail["tasks"]]
                if not detail["tasks"] or len(names) >= detail["summary"]["tasks"]:
                    break
            self._names = names
        return self._names[task]

    def __repr__(self) -> str:
        return f"polity.job({self.id!r})"


def _remarks_of(result: Result) -> tuple[list[str], Report]:
    """The results of a job are worth having even if the node cannot deliver one task's stderr."""
    try:
        return result._remarks
    except NodeError as error:
        return [f"what it printed on stderr cannot be read: {error.message}"], {}


def _next(results: Iterator[Result]) -> Result | None:
    return next(results, None)


def verify(results: str | os.PathLike[str]) -> Verification:
    """Checks a directory of results with its receipt, as `polity verify` does."""
    done = command("verify", os.fspath(results))
    if done.returncode not in (_VERIFIED, _UNPINNED):
        raise VerificationError(f"{done.stdout.strip()}\n{failure(done)}".strip())
    summary = json.loads(command("verify", "--json", os.fspath(results)).stdout).get("summary", {})
    verdict = {key: summary[key] for key in ("verdict", "doubts") if key in summary}
    return Verification(done.stdout.strip(), pinned=done.returncode == _VERIFIED, **verdict)


def verify_witnessed(results: str | os.PathLike[str]) -> Verification:
    """Also warns if the witnesses do not count, as when one owner chose all validators."""
    report = verify(results)
    if report.verdict != "witnessed":
        warnings.warn(f"the results are not witnessed. {' '.join(report.doubts)}", stacklevel=3)
    return report


def _read_table(name: str, content: bytes, task: str, options: dict[str, Any]) -> pd.DataFrame:
    import pandas as pd

    problem = f"{name} of {task} is not a table"
    if not name.endswith(_PARQUET_ENDINGS):
        try:
            return pd.read_csv(io.BytesIO(content), **options)
        except ValueError as error:
            advice = "options of pandas.read_csv can help: sep=';'"
            raise TaskError(f"{problem}: {error}", advice) from error
    try:
        table = pd.read_parquet(io.BytesIO(content), **options)
    except ImportError as error:
        message = "a table of Parquet files needs pyarrow, which is not installed"
        raise UsageError(message, "run: pip install pyarrow") from error
    except (ValueError, OSError) as error:
        raise TaskError(f"{problem}: {error}", "write it with DataFrame.to_parquet") from error
    # The joined table numbers its rows anew, so an index with a meaning becomes columns.
    is_numbered = table.index.names == [None] and table.index.dtype.kind == "i"
    return table.reset_index(drop=is_numbered, allow_duplicates=True)
