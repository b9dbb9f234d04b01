"""Decides when threads and processes run. The interpreter has one stack, so none can be suspended.

Most run to their end when they are started. Those that probably wait for their starter are deferred
until somebody waits. A wait that nothing can end raises an error.
"""

import functools
import math
import time
from collections.abc import Callable
from dataclasses import dataclass

from .builtin_functions import set_functions
from .notes import note

# A thread that sleeps or times out this often is taken to wait for its starter in a loop.
_MAX_PAUSES = 100_000
# Each daemon that waits runs the next one on top of its own stack.
_MAX_NESTED_DAEMONS = 8

_sleep = time.sleep


class DeadlockError(BaseException):
    """Ends the script. A loop that catches `Exception` and waits again would never end."""

    def __init__(self) -> None:
        super().__init__(
            "a task runs threads and processes one after the other, so they cannot wait for each "
            "other in turns; fill queues first, or use the map of a pool or an executor"
        )


@dataclass(eq=False)
class Deferred:
    """A thread or process that has been started and has not run yet."""

    name: str
    run: Callable[[], None]
    is_daemon: bool
    due: float = 0
    """The `time.monotonic` time at which it is due. A wait that lasts until then runs it."""
    pauses: int = 0


_deferred: list[Deferred] = []
# The threads and processes that are running, each within a wait of the one before.
_running: list[Deferred] = []
# For each of these waits, whether it is over.
_waits: list[Callable[[], object]] = []
_has_daemon_run = False


def defer(work: Deferred) -> None:
    """Keeps a thread or process until somebody waits."""
    _deferred.append(work)


def cancel(work: Deferred) -> bool:
    """Returns false if it has begun already."""
    if work not in _deferred:
        return False
    _deferred.remove(work)
    return True


def run(work: Deferred) -> None:
    """Runs a deferred thread or process, unless it has begun already."""
    global _has_daemon_run
    if cancel(work):
        _has_daemon_run |= work.is_daemon
        _running.append(work)
        try:
            work.run()
        except DeadlockError:
            # A daemon may wait for ever, like a worker whose queue is empty.
            if not work.is_daemon:
                raise
        finally:
            _running.pop()


def wait(is_over: Callable[[], object], timeout: float | None) -> bool:
    """Runs deferred work until `is_over` is true. Returns false if the timeout came first."""
    deadline = math.inf if timeout is None else time.monotonic() + timeout
    while not is_over():
        if timeout != 0 and _running and _running[-1].is_daemon and any(it() for it in _waits):
            # The daemon has done what somebody waits for.
            raise DeadlockError
        ready = [work for work in _deferred if work.due <= deadline]
        if len(_running) >= _MAX_NESTED_DAEMONS:
            ready = [work for work in ready if not work.is_daemon]
        if ready:
            _waits.append(is_over)
            try:
                run(min(ready, key=lambda work: work.due))
            finally:
                _waits.pop()
        elif timeout is None:
            raise DeadlockError
        else:
            _pause(max(deadline - time.monotonic(), 0))
            return False
    return True


def poll() -> None:
    """Runs what is due, for a script that asks in a loop instead of waiting."""
    if _deferred and not _running:
        wait(lambda: False, 0)


def finish() -> None:
    """Runs what Python waits for at its end."""
    while work := next((work for work in _deferred if not work.is_daemon), None):
        run(work)
    # Of several workers on one queue, the first one does everything.
    for work in _deferred[:1]:
        if not _has_daemon_run:
            note(
                f"the daemon {work.name} never ran, because nothing waited for it; call its join()"
            )


@functools.wraps(_sleep)
def _sleep_or_run(seconds: float, /) -> None:
    # A thread that sleeps may hold a lock that the next one needs.
    if _deferred and not _running and seconds >= 0:
        wait(lambda: False, seconds)
    else:
        _pause(seconds)


def _pause(seconds: float) -> None:
    if _running:
        _running[-1].pauses += 1
        if _running[-1].pauses > _MAX_PAUSES:
            raise DeadlockError
    _sleep(seconds)


set_functions(time, sleep=_sleep_or_run)
