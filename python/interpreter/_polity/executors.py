"""Makes the executors of `concurrent.futures` run each call when it is submitted."""

import logging
from concurrent.futures import Future
from typing import Any

from .waiting import DeadlockError


def change_thread_executor(executor: Any) -> None:
    """Changes `ThreadPoolExecutor`."""
    init = executor.__init__

    def init_threads(
        self: Any,
        max_workers: int | None = None,
        thread_name_prefix: str = "",
        initializer: Any = None,
        initargs: Any = (),
        **options: Any,
    ) -> None:
        from .workers import ThreadWorker

        init(self, max_workers, thread_name_prefix, initializer, initargs, **options)
        _prepare(self, ThreadWorker(), initializer, initargs)

    executor.__init__, executor.submit, executor.shutdown = init_threads, _submit, _shutdown


def change_process_executor(executor: Any, broken_error: type) -> None:
    """Changes `ProcessPoolExecutor`."""

    def init_processes(
        self: Any,
        max_workers: int | None = None,
        mp_context: Any = None,
        initializer: Any = None,
        initargs: Any = (),
        *,
        max_tasks_per_child: int | None = None,
    ) -> None:
        from .workers import pool_process

        if max_workers is not None and max_workers <= 0:
            raise ValueError("max_workers must be greater than 0")
        if initializer is not None and not callable(initializer):
            raise TypeError("initializer must be a callable")
        self._max_workers = max_workers or 1
        _prepare(self, pool_process(), initializer, initargs)

    executor.__init__, executor.submit, executor.shutdown = init_processes, _submit, _shutdown
    executor.terminate_workers = executor.kill_workers = _shutdown
    executor.BROKEN = broken_error


def _prepare(executor: Any, worker: Any, initializer: Any, initargs: Any) -> None:
    executor._worker = worker
    executor._shutdown = executor._broken = False
    executor._pending_initializer = initializer and (initializer, *initargs)


def _submit(executor: Any, function: Any, /, *args: Any, **kwargs: Any) -> Future[Any]:
    if executor._shutdown:
        raise RuntimeError("cannot schedule new futures after shutdown")
    if initializer := executor._pending_initializer:
        executor._pending_initializer = None
        try:
            executor._worker.initialize(*initializer)
        except Exception:
            logging.getLogger("concurrent.futures").exception("Exception in initializer:")
            executor._broken = True
    future: Future[Any] = Future()
    future.set_running_or_notify_cancel()
    try:
        if executor._broken:
            raise executor.BROKEN("the initializer failed, so the pool cannot be used")
        result = executor._worker.call(function, *args, **kwargs)
    except DeadlockError:
        raise
    except BaseException as error:
        future.set_exception(error)
    else:
        future.set_result(result)
    return future


def _shutdown(executor: Any, wait: bool = True, *, cancel_futures: bool = False) -> None:
    executor._shutdown = True
