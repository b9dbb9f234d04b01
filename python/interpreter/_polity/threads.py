"""Runs the threads of `threading` one after the other, as `waiting` describes."""

import contextlib
import contextvars
import math
import queue
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any

from . import waiting
from .builtin_types import set_attribute
from .callers import called_by_script
from .imports import after_import
from .notes import note

_threading: Any = threading
_LOCK = type(threading.Lock())
_try_to_acquire = _LOCK.acquire


@contextlib.contextmanager
def outside_event_loop() -> Iterator[None]:
    """Another thread or process does not see the event loop of its starter."""
    asyncio: Any = sys.modules.get("asyncio")
    loop = asyncio and asyncio._get_running_loop()
    if loop is None:
        yield
        return
    task = asyncio.tasks._swap_current_task(loop, None)
    asyncio._set_running_loop(None)
    try:
        yield
    finally:
        asyncio._set_running_loop(loop)
        asyncio.tasks._swap_current_task(loop, task)


def _start(thread: Any) -> None:
    if not thread._initialized:
        raise RuntimeError("thread.__init__() not called")
    if thread._started.is_set():
        raise RuntimeError("threads can only be started once")
    if called_by_script():
        note("a task runs threads one after the other, each to its end")
    thread._ident = id(thread)
    thread._started.set()
    thread._has_ended = False
    work = waiting.Deferred(thread.name, lambda: _run(thread), thread.daemon)
    thread._work = work
    waiting.defer(work)
    if isinstance(thread, threading.Timer):
        work.due = time.monotonic() + thread.interval
    elif thread.daemon:
        # It may be an endless loop in the background, so only a wait without a timeout runs it.
        work.due = math.inf
    elif not _has_empty_queue(thread):
        waiting.run(work)


def _has_empty_queue(thread: Any) -> bool:
    """Whether the thread probably waits for what its starter has yet to put into a queue."""
    function = thread._target or thread.run
    names = function.__code__.co_names if hasattr(function, "__code__") else ()
    if "get" not in names:
        return False
    given = [*thread._args, *thread._kwargs.values(), *vars(thread).values()]
    given += [function.__globals__.get(name) for name in names]
    return any(isinstance(it, queue.Queue | queue.SimpleQueue) and not it.qsize() for it in given)


def _run(thread: Any) -> None:
    active, ident = _threading._active, threading.get_ident()
    starter, active[ident] = active[ident], thread
    due = thread._work.due
    if isinstance(thread, threading.Timer):
        thread.interval = max(due - time.monotonic(), 0)
    try:
        with outside_event_loop():
            (thread._context or contextvars.Context()).run(thread.run)
    except waiting.DeadlockError:
        raise
    except BaseException:
        thread._invoke_excepthook(thread)
    finally:
        active[ident] = starter
    thread._has_ended = True


def _join(thread: Any, timeout: float | None = None) -> None:
    if not thread._started.is_set():
        raise RuntimeError("cannot join thread before it is started")
    if thread is threading.current_thread():
        raise RuntimeError("cannot join current thread")
    if thread is not threading.main_thread():
        waiting.run(thread._work)
    waiting.wait(lambda: getattr(thread, "_has_ended", False), timeout)


def _is_alive(thread: Any) -> bool:
    waiting.poll()
    return thread._started.is_set() and not getattr(thread, "_has_ended", False)


class _Waiter:
    """Takes the place of the lock on which `Condition.wait` blocks."""

    is_notified = False
    is_abandoned = False

    def release(self) -> None:
        if self.is_abandoned:
            # A daemon would go on now, but its stack is gone.
            raise waiting.DeadlockError
        self.is_notified = True


def _wait(condition: Any, timeout: float | None = None) -> bool:
    if not condition._is_owned():
        raise RuntimeError("cannot wait on un-acquired lock")
    waiter = _Waiter()
    condition._waiters.append(waiter)
    state = condition._release_save()
    try:
        return waiting.wait(lambda: waiter.is_notified, timeout)
    except waiting.DeadlockError:
        waiter.is_abandoned = True
        raise
    finally:
        condition._acquire_restore(state)
        if not (waiter.is_notified or waiter.is_abandoned):
            condition._waiters.remove(waiter)


def _acquire(lock: Any, blocking: bool = True, timeout: float = -1) -> bool:
    """The original aborts the interpreter if it has to wait."""
    if _try_to_acquire(lock, False):
        return True
    limit = None if timeout is None or timeout < 0 else timeout
    is_free = blocking and waiting.wait(lambda: not lock.locked(), limit)
    return bool(is_free and _try_to_acquire(lock, False))


@after_import("tqdm.std")
def _without_monitor(module: Any) -> None:
    """The monitor is a thread that redraws slow bars."""
    module.tqdm.monitor_interval = 0


@after_import("scipy.stats._qmc")
def _without_workers(module: Any) -> None:
    """Compiled code cannot start threads, and `discrepancy` would omit the workers' sums."""
    validate = module._validate_workers
    module._validate_workers = lambda workers=1: min(validate(workers), 1)


_threading.Thread.start = _start
_threading.Thread.join = _join
_threading.Thread.is_alive = _is_alive
_threading.Condition.wait = _wait
set_attribute(_LOCK, "acquire", _acquire)
set_attribute(_LOCK, "__enter__", _acquire)
# The one in C blocks without a condition.
vars(queue)["SimpleQueue"] = vars(queue)["_PySimpleQueue"]
