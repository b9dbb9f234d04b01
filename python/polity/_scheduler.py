"""Follows calls from submission to answer: groups and sends them, and runs failed groups again."""

from __future__ import annotations

import contextlib
import math
import threading
import time
from collections import OrderedDict, deque
from collections.abc import Hashable
from concurrent.futures import Future, InvalidStateError
from concurrent.futures.process import BrokenProcessPool
from typing import Any

from ._answers import AnswerReader, Report
from ._backlog import PATIENCE_SECONDS, Backlog, Timings
from ._call_task import Call, CallTask
from ._dispatch import SHORT_BYTES, Dispatcher
from ._errors import PolityError
from ._functions import Message
from ._progress import Progress
from ._result import Result

# The maximum that one request adds. A table of tasks has at most 4 MiB.
_TASKS, _TASKS_BYTES = 1000, 2 << 20
# What a group needs for a call besides its arguments.
_CALL_BYTES = 42
# The assumed minimum of cores in a network, and how long their count is used.
_MIN_CORES, _RECOUNT_SECONDS = 4, 600
_REMEMBERED_BACKLOGS = 256


class Scheduler:
    """The unfinished calls of one executor, and the thread that sends them."""

    def __init__(
        self, dispatcher: Dispatcher, reader: AnswerReader, progress: Progress, max_running: int
    ) -> None:
        self._dispatcher = dispatcher
        self._reader = reader
        self._progress = progress
        self._changed = threading.Condition()
        # All calls for which somebody waits, in the order of their submission.
        self._open: dict[Future[Any], Call] = {}
        # The task of each call, or the key of the backlog in which it waits.
        self._places: dict[Call, Hashable] = {}
        self._backlogs: dict[Hashable, Backlog] = {}
        # The measurements of the latest backlogs that have emptied.
        self._timings: dict[Hashable, Timings] = {}
        # The backlogs with waiting calls.
        self._held: dict[Hashable, Backlog] = {}
        # All unfinished tasks, each with the key of its backlog if it has one.
        self._tasks: dict[CallTask, Hashable] = {}
        self._unsent: deque[CallTask] = deque()
        # Nodes take many tasks ahead, so nobody knows which ones run. As in a process pool, the
        # oldest ones count as running, and the others can be cancelled although they were sent.
        self._max_running = max_running
        self._running: set[CallTask] = set()
        self._sent: dict[CallTask, None] = OrderedDict()
        # Unfinished tasks whose futures are done. The sender cancels their jobs when it can.
        self._unwanted: list[CallTask] = []
        self._cores, self._recount_at = _MIN_CORES, -math.inf
        self._submitted = self._ended = 0
        self._has_job_to_cancel = self._needs_attention = self._is_sending = False
        self._closed = self._is_leaving = self._has_left = False
        self._broken: BrokenProcessPool | None = None
        self._sender = threading.Thread(target=self._send, name="polity-calls", daemon=True)
        self._sender.start()

    def add(self, function: Message, calls: list[Call], chunksize: int | None) -> None:
        """Takes calls of one function. Without `chunksize` it chooses the groups."""
        with self._changed:
            if self._broken is not None:
                raise BrokenProcessPool(*self._broken.args) from self._broken.__cause__
            if self._closed:
                raise RuntimeError("cannot schedule new futures after shutdown")
            self._submitted += len(calls)
            for call in calls:
                self._open[call.future] = call
                call.future.add_done_callback(self._end)
            if chunksize is None:
                self._hold(function, calls)
            else:
                self._queue_in_parts(function, calls, chunksize, None)

    def close(self, *, wait: bool, cancel: bool) -> None:
        """Stops accepting calls."""
        with self._changed:
            self._closed = True
            futures = list(self._open) if cancel else []
            self._wake()
        # The last ones first, so that no further ones begin to count as running.
        for future in reversed(futures):
            future.cancel()
        if wait:
            self._sender.join()

    def leave(self) -> None:
        """Sends the waiting calls if the job has begun, and nothing after them."""
        with self._changed:
            self._closed = self._is_leaving = True
            self._wake()
            try:
                if self._dispatcher.is_prepared:
                    self._changed.wait_for(
                        lambda: not (self._held or self._unsent or self._is_sending)
                    )
            finally:
                self._has_left = True
            unsent = [call for task in self._unsent for call in task.calls]
            unsent += [call for backlog in self._held.values() for call in backlog.waiting]
        for call in unsent:
            call.future.cancel()

    def fail_all(self, error: BaseException) -> None:
        """Ends all calls with an error."""
        with self._changed:
            calls = list(self._open.values())
        self._finish(calls, [error] * len(calls))

    def _wake(self) -> None:
        self._needs_attention = True
        self._changed.notify_all()

    def _hold(self, function: Message, calls: list[Call]) -> None:
        now = time.monotonic()
        of_function = function.digest()
        for call in calls:
            key = (of_function, call.arguments.state)
            if key not in self._backlogs:
                self._backlogs[key] = Backlog(
                    function, self._dispatcher.max_group_seconds, now, self._timings.pop(key, None)
                )
            backlog = self._backlogs[key]
            # Otherwise the next result wakes the sender.
            if key not in self._held:
                self._held[key] = backlog
                self._wake()
            backlog.waiting[call] = None
            self._places[call] = key

    def _queue(self, task: CallTask, key: Hashable) -> None:
        self._tasks[task] = key
        self._places.update(dict.fromkeys(task.calls, task))
        self._unsent.append(task)

    def _queue_in_parts(
        self, function: Message, calls: list[Call], size: int, max_seconds: float | None
    ) -> None:
        for first in range(0, len(calls), size):
            part = calls[first : first + size]
            self._queue(CallTask(function, part, max_seconds), None)
        self._wake()

    def _review(self, key: Hashable) -> None:
        """Updates `_held` after a backlog changes, and keeps only the timings of an empty one."""
        backlog = self._backlogs[key]
        if backlog.waiting:
            self._held[key] = backlog
        else:
            self._held.pop(key, None)
        if backlog.is_empty:
            self._timings[key] = self._backlogs.pop(key).timings
            if len(self._timings) > _REMEMBERED_BACKLOGS:
                del self._timings[next(iter(self._timings))]

    def _retire(self, task: CallTask) -> None:
        """Forgets a task that has ended, or for which nobody waits."""
        key = self._tasks.pop(task)
        self._sent.pop(task, None)
        self._running.discard(task)
        self._start_oldest()
        if key is not None:
            self._backlogs[key].end(task, time.monotonic())
            self._review(key)
        if key in self._held or self._has_job_to_cancel:
            self._wake()

    def _start_oldest(self) -> None:
        while self._sent and len(self._running) < self._max_running:
            oldest = next(iter(self._sent))
            del self._sent[oldest]
            self._running.add(oldest)
            # An automatic group may stop after its first call.
            for call in oldest.calls[:1] if oldest.is_automatic else oldest.calls:
                call.start()

    def _end(self, future: Future[Any]) -> None:
        """Notes that a future has its answer, or was cancelled."""
        with self._changed:
            call = self._open.pop(future)
            call.start()
            place = self._places.pop(call)
            if isinstance(place, CallTask):
                place.wanted -= 1
                if not place.wanted and place in self._tasks:
                    self._unwanted.append(place)
                    self._has_job_to_cancel = True
                    self._retire(place)
            else:
                del self._backlogs[place].waiting[call]
                self._review(place)
            self._ended += 1
            self._progress.update(self._ended, self._submitted, 0)
            if self._closed and not self._open:
                self._wake()

    def _finish(self, calls: list[Call], answers: list[Any]) -> None:
        """Gives each future its answer: an error, or a tuple with the result."""
        with self._changed:
            for call in calls:
                call.start()
        for call, answer in zip(calls, answers, strict=True):
            # It was cancelled, or the executor has given up its calls.
            with contextlib.suppress(InvalidStateError):
                if isinstance(answer, BaseException):
                    call.future.set_exception(answer)
                else:
                    call.future.set_result(answer[0])

    def _fail_with_backlog(self, task: CallTask, error: BaseException) -> None:
        """Fails a task and the calls that wait behind it, as if all had been sent together."""
        with self._changed:
            if task not in self._tasks:
                return
            calls = list(task.calls)
            if (key := self._tasks[task]) is not None:
                calls += self._backlogs[key].waiting
                self._backlogs[key].waiting.clear()
                self._places.update((call, task) for call in calls if call in self._places)
            self._retire(task)
        self._finish(calls, [error] * len(calls))

    def _complete(self, task: CallTask, result: Result) -> None:
        """Answers the calls of a task that has ended, and queues those that have to run again."""
        if not task.wanted:
            return
        report = self._reader.read(result, task)
        if report.ends_job:
            self._fail_with_backlog(task, report.answers[0])
            return
        if report.answers and isinstance(broken := report.answers[0], BrokenProcessPool):
            with self._changed:
                self._broken = broken
            self.fail_all(broken)
            return
        with self._changed:
            if task not in self._tasks:
                return
            if self._has_left:
                error = PolityError("the call has no result after Ctrl-C", "submit it again")
                report.answers += [error] * (len(task.calls) - len(report.answers))
            self._queue_rest(task, report)
            self._retire(task)
        self._finish(task.calls[: len(report.answers)], report.answers)

    def _queue_rest(self, task: CallTask, report: Report) -> None:
        key = self._tasks[task]
        backlog = self._backlogs.get(key)
        if backlog and report.cost:
            backlog.measure(report.cost)
        elif backlog and not report.answers:
            backlog.shrink(task)
        rest = [call for call in task.calls[len(report.answers) :] if call in self._places]
        if backlog and report.answers:
            backlog.put_back(rest)
            self._places.update(dict.fromkeys(rest, key))
        elif rest:
            self._queue_in_parts(task.function, rest, report.retry_size, task.max_seconds)

    def _send(self) -> None:
        """Sends tasks, all that are ready at the same time in one request, and cancels jobs."""
        # This takes a while. If it fails, the first calls try it again, and get the error.
        with contextlib.suppress(PolityError):
            self._dispatcher.prepare()
        is_last = cancels_later = False
        while not is_last:
            with self._changed:
                self._is_sending = False
                self._changed.notify_all()
                if not self._needs_attention and not self._unsent:
                    self._changed.wait(PATIENCE_SECONDS if self._held else None)
                self._needs_attention = False
                is_last = self._closed and not self._open
                self._form_groups()
                batch = self._next_batch()
                self._is_sending = bool(batch)
                self._sent.update(dict.fromkeys(batch))
                self._start_oldest()
                unwanted, self._unwanted = self._unwanted, []
            if (unwanted or cancels_later) and not self._is_leaving:
                cancels_later = self._dispatcher.abandon(unwanted)
                with self._changed:
                    self._has_job_to_cancel = cancels_later or bool(self._unwanted)
            if batch:
                try:
                    self._dispatcher.add(batch, self._complete)
                except Exception as error:
                    for task in batch:
                        self._fail_with_backlog(task, error)
            self._count_cores()
        with self._changed:
            # `leave` may be waiting.
            self._changed.notify_all()
        self._dispatcher.close()
        self._progress.note(f"{self._ended} call{'s' * (self._ended != 1)} ended")

    def _count_cores(self) -> None:
        """Asks for the size of the network, but only when it holds calls back."""
        if self._held and time.monotonic() >= self._recount_at:
            self._recount_at = time.monotonic() + _RECOUNT_SECONDS
            # The count is a hint: a backlog sends more tasks by itself while results are slow.
            with contextlib.suppress(PolityError):
                self._cores = max(self._dispatcher.count_cores(), _MIN_CORES)
            self._needs_attention = True

    def _form_groups(self) -> None:
        now = time.monotonic()
        for key, backlog in list(self._held.items()):
            while backlog.waiting and (self._is_leaving or backlog.has_room(self._cores, now)):
                task = backlog.take(self._cores)
                # After Ctrl-C nobody would send the rest of a group that stops early.
                self._queue(CallTask(task.function, task.calls) if self._is_leaving else task, key)
            self._review(key)

    def _next_batch(self) -> list[CallTask]:
        """The next tasks that are still wanted, as far as they have the same own modules."""
        batch: list[CallTask] = []
        size = 0
        while self._unsent and len(batch) < _TASKS and size < _TASKS_BYTES:
            if batch and self._unsent[0].files != batch[0].files:
                break
            task = self._unsent.popleft()
            if task.wanted:
                sizes = (len(call.arguments.content) + _CALL_BYTES for call in task.calls)
                size += min(sum(sizes), SHORT_BYTES)
                batch.append(task)
        return batch
