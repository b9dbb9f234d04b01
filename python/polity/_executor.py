"""A pool of other people's machines for `concurrent.futures`."""

from __future__ import annotations

import atexit
import itertools
import operator
import os
import sys
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent import futures
from concurrent.futures import Future
from concurrent.futures.process import BrokenProcessPool
from pathlib import Path
from typing import Any, ParamSpec, TypeVar

from . import _call, _files, _functions, _limits, _packages
from ._answers import AnswerReader
from ._call_task import Call
from ._dispatch import Dispatcher
from ._earlier import InputPolicy
from ._environment import Environment
from ._errors import UsageError
from ._files import FilePath, Inputs
from ._job import Job
from ._node import Node
from ._order import PYTHON, Amount, execution_fields
from ._packages import Requirements
from ._progress import Progress
from ._quantities import Count, Seconds, Size
from ._scheduler import Scheduler
from ._standing import StandingOrder

P = ParamSpec("P")
T = TypeVar("T")
_Arguments = tuple[Iterable[Any], dict[str, Any]]

# How long calls wait for a node that was stopped or lost its power, before they fail.
_RETRY_SECONDS = 30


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
        inputs: Inputs | None = None,
        skip_failed: bool = False,
        allow_unverified: bool = False,
        env: Mapping[str, object] | None = None,
        requirements: Requirements | None = None,
        memory: Size | None = None,
        output_limit: Size | None = None,
        time: Seconds | None = None,
        fuel: Count | None = None,
        wall: Seconds | None = None,
        timeout: Seconds | None = None,
        seed: str | int | None = None,
        placement: str | None = None,
        priority: str | None = None,
        needs: Mapping[str, Any] | None = None,
        min_trust: int | None = None,
        measured_boot: bool = False,
        price: Amount | None = None,
        after: Job | str | Iterable[Job | str] | None = None,
        output: FilePath | None = None,
        progress: bool = False,
        network: str | None = None,
    ) -> None:
        """Opens a standing order. The options are those of `ProcessPoolExecutor` and `polity.run`.

        max_workers: how many of the oldest tasks count as running, and cannot be cancelled. The
            nodes decide how many really run at once.
        mp_context: ignored.
        max_tasks_per_child: any number turns off automatic groups, so calls share no state.
        initializer: runs with `initargs` at the start of each task.
        inputs: files that every call finds in its working directory.
        env: the variables of every call's environment, which others can read. Calls get none of
            yours otherwise. None leaves a variable unset without a warning.
        timeout: the minimum seconds a call gets to finish. Default: half a day or more.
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
        policy = InputPolicy(skip_failed, allow_unverified)
        files = {} if inputs is None else _files.shared(inputs, policy)
        wheels = [] if requirements is None else _packages.fetch(requirements)
        self._environment = Environment(_packages.modules(wheels), variables, files)
        files |= {f"{_call.PACKAGES_DIR}/{wheel.name}": wheel for wheel in wheels}
        settings = execution_fields(
            program=PYTHON,
            verify=verify,
            memory=memory,
            output_limit=output_limit,
            time=time,
            fuel=fuel,
            wall=wall,
            timeout=timeout,
            seed=seed,
            placement=placement,
            priority=priority,
            needs=needs,
            min_trust=min_trust,
            measured_boot=measured_boot,
            price=price,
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
        self._node = Node(retry_seconds=_RETRY_SECONDS, network=network)
        given = {name: value for name, value in variables.items() if value is not None}
        _limits.check(self._node, settings, files.values(), {})
        self._dispatcher = Dispatcher(
            self._node, settings, files, given, None if start is None else start.content
        )
        reader = AnswerReader(self._environment, directory, has_initializer=start is not None)
        # Released versions accept any number, such as the 0 of `cpu_count() - 1`.
        max_running = max(max_workers or 0, 0) or os.cpu_count() or 1
        self._default_chunksize = None if max_tasks_per_child is None else 1
        self._scheduler = Scheduler(
            self._dispatcher, reader, Progress("calls", shown=progress), max_running
        )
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
        """Runs one call on other machines. Short calls that wait together share a task."""
        return self._submitter(fn, None)([(args, kwargs)])[0]

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int | None = None,
        buffersize: int | None = None,
    ) -> Iterator[T]:
        """Calls a function with each group of arguments, and yields the results in order.

        Short calls share tasks, and `chunksize` sets how many do. With `buffersize`, only that
        many calls or chunks are sent ahead of the results that were taken. An error, a timeout or
        the end of the iterator cancels the calls that are not running.
        """
        if chunksize is not None and operator.index(chunksize) < 1:
            raise ValueError("chunksize must be >= 1.")
        if buffersize is not None and not isinstance(buffersize, int):
            raise TypeError("buffersize must be an integer or None")
        if buffersize is not None and buffersize < 1:
            raise ValueError("buffersize must be None or > 0")
        end = None if timeout is None else time.monotonic() + timeout
        submit, step = self._submitter(fn, chunksize), chunksize or 1
        calls: Iterator[_Arguments] = ((group, {}) for group in zip(*iterables, strict=False))
        first = submit(calls if buffersize is None else itertools.islice(calls, buffersize * step))
        more = None if buffersize is None else lambda: submit(itertools.islice(calls, step))
        return _results(deque(first), more, step, end)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Stops accepting calls. Waits for the pending ones, if `wait` is true.

        `cancel_futures` cancels the calls that are not running.
        """
        self._scheduler.close(wait=wait, cancel=cancel_futures)
        if wait:
            atexit.unregister(self.shutdown)

    def terminate_workers(self) -> None:
        """Ends all calls, including running ones, and stops accepting new ones."""
        self.shutdown(wait=False, cancel_futures=True)
        error = BrokenProcessPool("the executor was terminated while the call was running")
        self._scheduler.fail_all(error)
        self._dispatcher.give_up()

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
        """Stops accepting calls without waiting. Returns the orders whose calls keep running."""
        atexit.unregister(self.shutdown)
        self._scheduler.leave()
        left = [order for order in self._dispatcher.orders if not order.is_finished]
        for order in left:
            order.close()
        return left

    def _submitter(
        self, fn: Callable[..., T], chunksize: int | None
    ) -> Callable[[Iterable[_Arguments]], list[Future[T]]]:
        """Writes a function with its current variables, and returns a submitter for it."""
        name = _name(fn)
        function = _functions.write(fn, name, self._environment, is_shared=True)
        what, chunksize = f"an argument of {name}", chunksize or self._default_chunksize

        def submit(arguments: Iterable[_Arguments]) -> list[Future[T]]:
            calls = [
                Call(_functions.write_arguments(tuple(args), kwargs, what, self._environment))
                for args, kwargs in arguments
            ]
            if calls:
                self._scheduler.add(function, calls, chunksize)
            return [call.future for call in calls]

        return submit


def _results(
    waiting: deque[Future[T]],
    more: Callable[[], list[Future[T]]] | None,
    step: int,
    end: float | None,
) -> Iterator[T]:
    """The results of a map. `more` submits `step` further calls, unless all were sent at once."""
    taken = 0
    try:
        while waiting:
            yield waiting[0].result(None if end is None else end - time.monotonic())
            waiting.popleft()
            taken += 1
            if more is not None and taken % step == 0:
                waiting.extend(more())
    except KeyboardInterrupt:
        # Ctrl-C ends the waiting, not the job.
        waiting.clear()
        raise
    finally:
        for future in reversed(waiting):
            future.cancel()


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
        raise UsageError(f"env={env!r} is not a mapping", "write env={'x': 1}")
    for name in env or ():
        if name in (_call.VARIABLE, _call.NUMBER):
            raise UsageError(f"an executor uses the variable {name} itself", "choose another name")
        if not (isinstance(name, str) and name.isascii() and name.isidentifier()):
            raise UsageError(f"{name!r} is not a valid variable name", "use letters, digits and _")
    return {name: None if value is None else str(value) for name, value in (env or {}).items()}


def _name(function: Any) -> str:
    if not callable(function):
        raise UsageError(f"{function!r} is not a function")
    return str(getattr(function, "__qualname__", None) or type(function).__qualname__)
