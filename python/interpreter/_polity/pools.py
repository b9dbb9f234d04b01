"""The pools of `multiprocessing`, with one worker that runs each call when it is submitted."""

import collections
import itertools
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from . import workers

Function = Callable[..., Any]


class AsyncResult:
    """The result of a call that has ended."""

    def __init__(
        self, call: Callable[[], Any], callback: Function | None, error_callback: Function | None
    ) -> None:
        self._error: Exception | None = None
        try:
            self._value = call()
        except Exception as error:
            self._error = error
            if error_callback:
                error_callback(error)
        else:
            if callback:
                callback(self._value)

    def ready(self) -> bool:
        """Always true."""
        return True

    def successful(self) -> bool:
        """Whether the call has returned."""
        return self._error is None

    def wait(self, timeout: float | None = None) -> None:
        """Returns at once."""

    def get(self, timeout: float | None = None) -> Any:
        """Returns the value, or raises the error."""
        if self._error is not None:
            raise self._error
        return self._value


class _Results:
    """The iterator of `imap`. It calls when it is asked, so that a progress bar moves."""

    def __init__(self, calls: Iterator[AsyncResult]) -> None:
        self._calls = calls
        self._ahead: collections.deque[AsyncResult] = collections.deque()

    def __iter__(self) -> "_Results":
        return self

    def __next__(self, timeout: float | None = None) -> Any:
        return (self._ahead.popleft() if self._ahead else next(self._calls)).get()

    next = __next__

    def finish(self) -> None:
        self._ahead.extend(self._calls)


def _call_each(function: Function, arguments: list[Any]) -> list[Any]:
    return [function(*each) for each in arguments]


class Pool:
    """Has the interface of `multiprocessing.pool.Pool`."""

    _new_worker: Callable[[], Any] = staticmethod(workers.pool_process)

    def __init__(
        self,
        processes: int | None = None,
        initializer: Function | None = None,
        initargs: Iterable[Any] = (),
        maxtasksperchild: int | None = None,
        context: Any = None,
    ) -> None:
        if processes is not None and processes < 1:
            raise ValueError("Number of processes must be at least 1")
        self._processes = processes or 1
        self._is_running = True
        self._iterators: list[_Results] = []
        self._worker = self._new_worker()
        if initializer is not None:
            self._worker.initialize(initializer, *initargs)

    def __enter__(self) -> "Pool":
        self._check_running()
        return self

    def __exit__(self, *_: object) -> None:
        self.terminate()

    def __reduce__(self) -> Any:
        raise NotImplementedError("pool objects cannot be passed between processes or pickled")

    def _check_running(self) -> None:
        if not self._is_running:
            raise ValueError("Pool not running")

    def apply(self, func: Function, args: Iterable[Any] = (), kwds: Any = None) -> Any:
        """Calls `func(*args, **kwds)`."""
        return self.apply_async(func, args, kwds).get()

    def apply_async(
        self,
        func: Function,
        args: Iterable[Any] = (),
        kwds: Any = None,
        callback: Function | None = None,
        error_callback: Function | None = None,
    ) -> AsyncResult:
        """Like `apply`, but keeps the result or error."""
        self._check_running()
        return AsyncResult(
            lambda: self._worker.call(func, *args, **(kwds or {})), callback, error_callback
        )

    def map(self, func: Function, iterable: Iterable[Any], chunksize: int | None = None) -> Any:
        """Calls `func` with each item."""
        return self.map_async(func, iterable, chunksize).get()

    def map_async(
        self,
        func: Function,
        iterable: Iterable[Any],
        chunksize: int | None = None,
        callback: Function | None = None,
        error_callback: Function | None = None,
    ) -> AsyncResult:
        """Like `map`, but keeps the result or error."""
        return self.starmap_async(func, zip(iterable), chunksize, callback, error_callback)

    def starmap(self, func: Function, iterable: Iterable[Any], chunksize: int | None = None) -> Any:
        """Calls `func` with each sequence of arguments."""
        return self.starmap_async(func, iterable, chunksize).get()

    def starmap_async(
        self,
        func: Function,
        iterable: Iterable[Any],
        chunksize: int | None = None,
        callback: Function | None = None,
        error_callback: Function | None = None,
    ) -> AsyncResult:
        """Like `starmap`, but keeps the result or error."""
        self._check_running()
        items = list(iterable)
        # Calls in one part share their copies. These are the parts of the standard library.
        size = chunksize or -(-len(items) // (4 * self._processes)) or 1
        parts = [
            self.apply_async(_call_each, (func, items[start : start + size]))
            for start in range(0, len(items), size)
        ]
        return AsyncResult(
            lambda: list(itertools.chain.from_iterable(part.get() for part in parts)),
            callback,
            error_callback,
        )

    def imap(self, func: Function, iterable: Iterable[Any], chunksize: int = 1) -> _Results:
        """Like `map`, but returns an iterator."""
        self._check_running()

        def call(item: Any) -> AsyncResult:
            return AsyncResult(lambda: self._worker.call(func, item), None, None)

        self._iterators.append(_Results(map(call, iterable)))
        return self._iterators[-1]

    imap_unordered = imap

    def close(self) -> None:
        """Refuses further calls."""
        self._is_running = False

    def terminate(self) -> None:
        """Refuses further calls, and forgets those of `imap` that nobody has asked for."""
        self.close()
        self._iterators.clear()

    def join(self) -> None:
        """Runs the remaining calls of `imap`."""
        if self._is_running:
            raise ValueError("Pool is still running")
        for results in self._iterators:
            results.finish()


class ThreadPool(Pool):
    """Has the interface of `multiprocessing.pool.ThreadPool`."""

    _new_worker = staticmethod(workers.ThreadWorker)
