"""A backend for joblib: `Parallel` runs its calls on the machines of your network.

import joblib
import polity.joblib

with joblib.parallel_config(backend="polity", verify="2of3"):
    roots = joblib.Parallel()(joblib.delayed(math.sqrt)(n) for n in range(100))
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from joblib.parallel import ParallelBackendBase, register_parallel_backend

from ._executor import Executor

# joblib sends twice as many calls ahead. The network decides how many of them run at once.
_CALLS_AHEAD = 500


class Backend(ParallelBackendBase):  # type: ignore[misc]
    """Opens an executor for each call of `Parallel`, with the options of `parallel_config`."""

    supports_retrieve_callback = True
    default_n_jobs = -1
    _executor: Executor | None = None

    def effective_n_jobs(self, n_jobs: int | None) -> int:
        """The number of calls that joblib regards as running at the same time."""
        if n_jobs == 0:
            raise ValueError("n_jobs=0 would run no calls; leave it out")
        # With 1, joblib would run the calls on this machine, without a receipt.
        return max(n_jobs, 2) if n_jobs is not None and n_jobs > 0 else _CALLS_AHEAD

    def configure(self, n_jobs: int = 1, parallel: Any = None, **_: Any) -> int:
        """Prepares for the calls of one `Parallel`."""
        self.parallel = parallel
        count = self.effective_n_jobs(n_jobs)
        if self._executor is None:
            self._executor = Executor(**self.backend_kwargs)
        # With joblib's defaults, a small n_jobs would leave too few waiting calls to fill a group.
        if parallel is not None and parallel.batch_size == "auto":
            return max(count, _CALLS_AHEAD) if parallel.pre_dispatch == "2 * n_jobs" else count
        return count

    def submit(
        self, func: Any, callback: Callable[[Future[Any]], None] | None = None
    ) -> Future[Any]:
        """Sends a batch of calls. joblib gets every error from the future, on any thread."""
        batch: Future[Any] = Future()
        try:
            _gather(self._submit_all(func.items), batch)
        except Exception as error:
            batch.set_exception(error)
        if callback is not None:
            batch.add_done_callback(callback)
        return batch

    def _submit_all(self, calls: list[Any]) -> list[Future[Any]]:
        assert self._executor is not None, "joblib configures a backend before it uses it"
        # With "auto" each batch has one call, and the executor groups them.
        chunksize = None if self.parallel.batch_size == "auto" else len(calls)
        function = calls[0][0]
        if all(call[0] is function for call in calls):
            return self._executor._submitter(function, chunksize)(call[1:] for call in calls)
        return self._executor._submitter(_run, chunksize)((call, {}) for call in calls)

    def retrieve_result_callback(self, out: Future[Any]) -> Any:
        """The results of a batch."""
        return out.result()

    def terminate(self) -> None:
        """Ends the job of the calls."""
        if self._executor is not None:
            self._executor.shutdown()
            self._executor = None

    def abort_everything(self, ensure_ready: bool = True) -> None:
        """Ends the other calls after one has failed."""
        if self._executor is not None:
            self._executor.terminate_workers()
            self._executor = Executor(**self.backend_kwargs) if ensure_ready else None


def _run(function: Callable[..., Any], arguments: tuple[Any, ...], named: dict[str, Any]) -> Any:
    return function(*arguments, **named)


def _gather(futures: list[Future[Any]], batch: Future[Any]) -> None:
    """Gives `batch` the list of all results, or the first error, when all futures are done."""
    lock, left = threading.Lock(), set(futures)

    def count(done: Future[Any]) -> None:
        with lock:
            left.remove(done)
            if left:
                return
        try:
            results = [future.result() for future in futures]
        except Exception as error:
            batch.set_exception(error)
        else:
            batch.set_result(results)

    for future in futures:
        future.add_done_callback(count)


register_parallel_backend("polity", Backend)
