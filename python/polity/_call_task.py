"""Tasks with calls, and the futures that get their answers."""

from __future__ import annotations

import contextlib
import itertools
import threading
from collections.abc import Callable
from concurrent.futures import Future, InvalidStateError
from typing import Any

from ._answers import AnswerReader
from ._functions import Message
from ._result import Result

# A task's random numbers follow from its number. All executors of a process count together, so
# each gets new random numbers, and the next run of the program gets the same ones again.
_numbers = itertools.count()


class TaskFutures:
    """The futures of the calls in one task. They can be cancelled until they count as running."""

    def __init__(self, count: int, on_end: Callable[[TaskFutures], None]) -> None:
        """`on_end` is called once, when all futures are done."""
        self.all: list[Future[Any]] = [Future() for _ in range(count)]
        self.has_result = False
        """Whether the task has ended on the network, too."""
        self._on_end = on_end
        self._lock = threading.Lock()
        self._not_started = set(self.all)
        self._left = count
        for future in self.all:
            future.add_done_callback(self._count)

    @property
    def are_done(self) -> bool:
        """Whether nobody waits for the task."""
        return not self._left

    def start(self) -> None:
        """Marks the calls as running."""
        with self._lock:
            while self._not_started:
                self._not_started.pop().set_running_or_notify_cancel()

    def cancel(self) -> None:
        """Cancels the calls, unless they are running."""
        for future in self.all:
            future.cancel()

    def finish(self, answers: list[Any]) -> None:
        """Gives each future its answer: an error, or a tuple with the result."""
        self.start()
        for future, answer in zip(self.all, answers, strict=True):
            # It was cancelled, or the executor has given up its calls.
            with contextlib.suppress(InvalidStateError):
                if isinstance(answer, BaseException):
                    future.set_exception(answer)
                else:
                    future.set_result(answer[0])

    def fail(self, error: BaseException) -> None:
        """Gives each future the same error."""
        self.finish([error] * len(self.all))

    def _count(self, future: Future[Any]) -> None:
        with self._lock:
            if future in self._not_started:
                # `wait` and `as_completed` learn of a cancellation only in this way.
                self._not_started.remove(future)
                future.set_running_or_notify_cancel()
            self._left -= 1
            is_last = not self._left
        if is_last:
            self._on_end(self)


class CallTask:
    """Calls that run one after the other in one task."""

    def __init__(
        self, function: Message, calls: Message, futures: TaskFutures, reader: AnswerReader
    ) -> None:
        """`calls` has the arguments of each call."""
        self.function = function.content
        self.calls = calls.content
        self.files = function.files | calls.files if calls.files else function.files
        """The caller's own modules that the task needs."""
        self.futures = futures
        self.number = next(_numbers)
        self._reader = reader

    def complete(self, result: Result) -> None:
        """Gives each future its result or error."""
        self.futures.has_result = True
        self.futures.start()
        if self.futures.are_done:
            return
        try:
            answers = self._reader.read(result, len(self.futures.all))
        except Exception as error:
            self.futures.fail(error)
        else:
            self.futures.finish(answers)
