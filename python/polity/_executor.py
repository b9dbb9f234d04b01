"""A pool of other people's machines for `concurrent.futures`."""

from __future__ import annotations

import atexit
import contextlib
import itertools
import os
import sys
import threading
import time
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent import futures
from concurrent.futures import Future
from concurrent.futures.process import BrokenProcessPool
from pathlib import Path
from typing import Any, ParamSpec, TypeVar

from . import _call, _files, _functions, _packages
from ._answers import AnswerReader
from ._call_task import CallTask, TaskFutures
from ._dispatch import SHORT_BYTES, Dispatcher
from ._environment import Environment
from ._errors import PolityError, UsageError
from ._files import FilePath
from ._functions import Message
from ._job import Job
from ._node import Node
from ._order import PYTHON, execution_fields
from ._packages import Requirements
from ._progress import Progress
from ._quantities import Count, Seconds, Size
from ._standing import StandingOrder

P = ParamSpec("P")
T = TypeVar("T")

# How long calls wait for a node that was stopped or lost its power, before they fail.
_RETRY_SECONDS = 30
# What one request adds at most. A table of tasks has at most 4 MiB.
_TASKS, _TASKS_BYTES = 1000, 2 << 20


class Executor(futures.Executor):
    """Runs functions on the machines of your network, as `ProcessPoolExecutor` does on yours.

    Functions travel as source text, with the imports, constants and functions that they use.
    So do the classes of arguments and results. Reading a result runs no code of other machines.
    """

    def __init__(
        self,
        max_workers: int | None = None,
        mp_context: object = None,
        initializer: Callable[..., object] | None = None,
        initargs: Iterable[Any] = (),
        *,
        max_tasks_per_child: int | None = None,
        verify: str | None = None,
        inputs: FilePath | Iterable[FilePath] | None = None,
        env: Mapping[str, object] | None = None,
        requirements: Requirements | None = None,
        memory: Size | None = None,
        output_limit: Size | None = None,
        fuel: Count | None = None,
        wall: Seconds | None = None,
        timeout: Seconds | None = None,
        seed: str | int | None = None,
        placement: str | None = None,
        priority: str | None = None,
        needs: Mapping[str, Any] | None = None,
        after: Job | str | Iterable[Job | str] | None = None,
        output: FilePath | None = None,
        progress: bool = False,
    ) -> None:
        """Opens a standing order. The options are those of `ProcessPoolExecutor` and `polity.run`.

        max_workers: how many of the oldest tasks count as running, and cannot be cancelled. The
            nodes decide how many really run at once.
        mp_context, max_tasks_per_child: without effect, since each task has its own interpreter.
        initializer: runs with `initargs` at the start of each task.
        inputs: files that every call finds in its working directory.
        env: the variables of every call's environment, which others can read. Calls get none of
            yours otherwise. None leaves a variable unset without a warning.
        timeout: the minimum seconds a call gets to finish. The default is half a day.
        output: a directory for the files that calls write.
        """
        _check_pool_options(initializer, max_tasks_per_child)
        if placement == "sealed":
            message = "the calls of an executor cannot have sealed placement"
            raise UsageError(message, "run a script with polity.run(placement='sealed')")
        directory = None if output is None else Path(output).expanduser().absolute()
        if directory is not None and directory.exists() and not directory.is_dir():
            raise UsageError(f"{output} is a file", "name a directory for the files of calls")
        variables = _variables(env)
        files = {} if inputs is None else _files.shared(inputs)
        wheels = [] if requirements is None else _packages.fetch(requirements)
        self._environment = Environment(_packages.modules(wheels), variables, files)
        files |= {f"{_call.PACKAGES_DIR}/{wheel.name}": wheel for wheel in wheels}
        settings = execution_fields(
            program=PYTHON,
            verify=verify,
            memory=memory,
            output_limit=output_limit,
            fuel=fuel,
            wall=wall,
            timeout=timeout,
            seed=seed,
            placement=placement,
            priority=priority,
            needs=needs,
        )
        if timeout is not None:
            # An order gets calls in the first half of its life.
            settings["timeout_ms"] *= 2
        earlier = [after] if isinstance(after, Job | str) else [*(after or ())]
        if earlier:
            settings["after"] = [job if isinstance(job, str) else job.id for job in earlier]
        start = None
        if initializer is not None:
            call = [initializer, list(initargs)]
            start = _functions.write(call, "the initializer", self._environment, is_shared=True)
            files = start.files | files
        self._node = Node(retry_seconds=_RETRY_SECONDS)
        given = {name: value for name, value in variables.items() if value is not None}
        self._dispatcher = Dispatcher(
            self._node, settings, files, given, None if start is None else start.content
        )
        on_broken = None if initializer is None else self._break
        self._reader = AnswerReader(self._environment, directory, on_broken)
        self._progress = Progress("calls", shown=progress)
        self._changed = threading.Condition()
        # The tasks that were not sent yet.
        self._pending: deque[CallTask] = deque()
        # All tasks for which somebody waits, in the order of their submission.
        self._open: dict[TaskFutures, None] = {}
        # Nodes take many tasks ahead, so nobody knows which ones run. As in a process pool, the
        # oldest ones count as running, and the others can be cancelled although they were sent.
        # Released versions accept any number, such as the 0 of `cpu_count() - 1`.
        self._max_running = max(max_workers or 0, 0) or os.cpu_count() or 1
        self._running: set[TaskFutures] = set()
        self._sent: dict[TaskFutures, None] = OrderedDict()
        # Unfinished tasks whose futures are done. The sender cancels their jobs when it can.
        self._unwanted: list[TaskFutures] = []
        self._has_job_to_cancel = False
        self._has_news = False
        self._submitted = self._ended = 0
        self._closed = False
        self._has_left = False
        self._broken: BrokenProcessPool | None = None
        self._sender = threading.Thread(target=self._send, name="polity-calls", daemon=True)
        self._sender.start()
        # Like other executors, this one completes its calls before Python ends.
        atexit.register(self.shutdown)

    @property
    def jobs(self) -> list[Job]:
        """The jobs with all calls: a new one begins after half a day, or after `timeout`."""
        return [Job(self._node, order.job, progress=False) for order in self._dispatcher.orders]

    @property
    def job(self) -> Job:
        """The job with the latest calls, for example to verify it after the shutdown."""
        return self.jobs[-1]

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Runs one call on other machines."""
        name = _name(fn)
        function = _functions.write(fn, name, self._environment, is_shared=True)
        task = self._task(function, name, [[list(args), kwargs]])
        self._enqueue([task])
        return task.futures.all[0]

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int = 1,
        buffersize: int | None = None,
    ) -> Iterator[T]:
        """Calls a function with each group of arguments, and gives the results in their order.

        `chunksize` calls run in one task, which pays for calls that take less than a second.
        With `buffersize`, only that many tasks are sent ahead of the results that were taken. An
        error, a timeout or the end of the iterator cancels the calls that are not running.
        """
        if chunksize < 1:
            raise ValueError("chunksize must be >= 1.")
        if buffersize is not None and not isinstance(buffersize, int):
            raise TypeError("buffersize must be an integer or None")
        if buffersize is not None and buffersize < 1:
            raise ValueError("buffersize must be None or > 0")
        end = None if timeout is None else time.monotonic() + timeout
        name = _name(fn)
        function = _functions.write(fn, name, self._environment, is_shared=True)
        groups = zip(*iterables, strict=False)

        def send(count: int | None) -> list[TaskFutures]:
            made: list[CallTask] = []
            while count is None or len(made) < count:
                calls = [[list(group), {}] for group in itertools.islice(groups, chunksize)]
                if not calls:
                    break
                made.append(self._task(function, name, calls))
            if made:
                self._enqueue(made)
            return [task.futures for task in made]

        return _results(deque(send(buffersize)), None if buffersize is None else send, end)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Takes no further calls. Waits for the results of the others, if `wait` is true.

        `cancel_futures` cancels the calls that are not running.
        """
        with self._changed:
            self._closed = True
            waiting = list(self._open) if cancel_futures else []
            self._wake()
        # The last ones first, so that no further ones begin to count as running.
        for futures_of_task in reversed(waiting):
            futures_of_task.cancel()
        if wait:
            self._sender.join()
            atexit.unregister(self.shutdown)

    def terminate_workers(self) -> None:
        """Ends all calls, also those that are running, and takes no further ones."""
        self.shutdown(wait=False, cancel_futures=True)
        self._fail_all(BrokenProcessPool("the executor was terminated while the call was running"))

    kill_workers = terminate_workers

    def __exit__(self, *error: Any) -> bool | None:
        """Waits for all results. After Ctrl-C it does not, and says how to come back to them."""
        if error[0] is None or not issubclass(error[0], KeyboardInterrupt):
            self.shutdown()
            return None
        for order in self.leave():
            advice = f"Come back to them with: polity.job('{order.job}')"
            print(f"The calls that were sent go on. {advice}", file=sys.stderr)
        return None

    def leave(self) -> list[StandingOrder]:
        """Waits for no call, and takes no further ones. Returns the orders whose calls go on."""
        with self._changed:
            self._has_left = True
            unsent = list(self._pending)
        self.shutdown(wait=False)
        for task in unsent:
            task.futures.cancel()
        atexit.unregister(self.shutdown)
        left = [order for order in self._dispatcher.orders if not order.is_finished]
        for order in left:
            order.close()
        return left

    def _task(self, function: Message, name: str, calls: list[Any]) -> CallTask:
        message = _functions.write(calls, f"an argument of {name}", self._environment)
        return CallTask(function, message, TaskFutures(len(calls), self._end), self._reader)

    def _enqueue(self, tasks: list[CallTask]) -> None:
        with self._changed:
            if self._broken is not None:
                raise BrokenProcessPool(*self._broken.args) from self._broken.__cause__
            if self._closed:
                raise RuntimeError("cannot schedule new futures after shutdown")
            self._pending.extend(tasks)
            self._open.update((task.futures, None) for task in tasks)
            self._submitted += sum(len(task.futures.all) for task in tasks)
            self._wake()

    def _wake(self) -> None:
        self._has_news = True
        self._changed.notify_all()

    def _end(self, ended: TaskFutures) -> None:
        """Notes that all futures of a task are done."""
        with self._changed:
            del self._open[ended]
            self._sent.pop(ended, None)
            self._running.discard(ended)
            self._start_oldest()
            self._ended += len(ended.all)
            self._progress.update(self._ended, self._submitted, 0)
            if not ended.has_result:
                self._unwanted.append(ended)
                self._has_job_to_cancel = True
            if self._has_job_to_cancel or (self._closed and not self._open):
                self._wake()

    def _start_oldest(self) -> None:
        while self._sent and len(self._running) < self._max_running:
            oldest = next(iter(self._sent))
            del self._sent[oldest]
            self._running.add(oldest)
            oldest.start()

    def _break(self, error: BrokenProcessPool) -> None:
        """Fails all calls, as a process pool does when its initializer has failed."""
        with self._changed:
            self._broken = error
        self._fail_all(error)

    def _fail_all(self, error: BaseException) -> None:
        with self._changed:
            waiting = list(self._open)
        for futures_of_task in waiting:
            futures_of_task.fail(error)

    def _send(self) -> None:
        """Sends waiting calls, all that wait at the same time in one request, and cancels jobs."""
        # This takes a while. If it fails, the first calls try it again, and get the error.
        with contextlib.suppress(PolityError):
            self._dispatcher.prepare()
        is_last = cancels_later = False
        while not is_last:
            with self._changed:
                while not self._has_news and not self._pending:
                    self._changed.wait()
                self._has_news = False
                is_last = self._closed and not self._open
                batch = self._next_batch()
                self._sent.update((task.futures, None) for task in batch)
                self._start_oldest()
                unwanted, self._unwanted = self._unwanted, []
            if (unwanted or cancels_later) and not self._has_left:
                cancels_later = self._dispatcher.abandon(unwanted)
                with self._changed:
                    self._has_job_to_cancel = cancels_later or bool(self._unwanted)
            if batch:
                try:
                    self._dispatcher.add(batch)
                except Exception as error:
                    for task in batch:
                        task.futures.fail(error)
        self._dispatcher.close()
        self._progress.note(f"{self._ended} call{'s' * (self._ended != 1)} ended")

    def _next_batch(self) -> list[CallTask]:
        """The next tasks that are still wanted, as far as they have the same own modules."""
        batch: list[CallTask] = []
        size = 0
        while self._pending and len(batch) < _TASKS and size < _TASKS_BYTES:
            if batch and self._pending[0].files != batch[0].files:
                break
            task = self._pending.popleft()
            if not task.futures.are_done:
                size += min(len(task.calls), SHORT_BYTES)
                batch.append(task)
        return batch


def _results(
    tasks: deque[TaskFutures], send: Callable[[int], list[TaskFutures]] | None, end: float | None
) -> Iterator[Any]:
    """The results of a map. `send` adds further tasks, if they are not all sent at once."""
    try:
        while tasks:
            for future in tasks[0].all:
                yield future.result(None if end is None else end - time.monotonic())
            tasks.popleft()
            if send is not None:
                tasks.extend(send(1))
    except KeyboardInterrupt:
        # Ctrl-C ends the waiting, not the job.
        tasks.clear()
        raise
    finally:
        for task in reversed(tasks):
            task.cancel()


def _check_pool_options(initializer: Any, max_tasks_per_child: Any) -> None:
    """Refuses what `ProcessPoolExecutor` refuses, with the same classes of errors."""
    if initializer is not None and not callable(initializer):
        raise TypeError(f"initializer={initializer!r} is not a function")
    if max_tasks_per_child is not None and not isinstance(max_tasks_per_child, int):
        raise TypeError(f"max_tasks_per_child={max_tasks_per_child!r} is not an integer")
    if max_tasks_per_child is not None and max_tasks_per_child < 1:
        raise UsageError(f"max_tasks_per_child={max_tasks_per_child} is below 1", "leave it out")


def _variables(env: Mapping[str, object] | None) -> dict[str, str | None]:
    if env is not None and not isinstance(env, Mapping):
        raise UsageError(f"env={env!r} has no names", "write env={'x': 1}")
    for name in env or ():
        if name in (_call.VARIABLE, _call.NUMBER):
            raise UsageError(f"an executor uses the variable {name} itself", "choose another name")
        if not (isinstance(name, str) and name.isascii() and name.isidentifier()):
            raise UsageError(f"{name!r} is not a valid variable name", "use letters, digits and _")
    return {name: None if value is None else str(value) for name, value in (env or {}).items()}


def _name(function: Any) -> str:
    if not callable(function):
        raise UsageError(f"{function!r} is no function")
    return str(getattr(function, "__qualname__", None) or type(function).__qualname__)
