"""joblib runs its calls with an executor."""

import os
import threading
import time

import functions_of_caller as caller
import pytest

import polity

joblib = pytest.importorskip("joblib")
backend = pytest.importorskip("polity.joblib")


@pytest.fixture(autouse=True)
def _backend(stand_in):
    with joblib.parallel_config(backend="polity", verify="single"):
        yield


def test_results_come_in_the_order_of_the_calls(stand_in):
    parallel = joblib.Parallel(batch_size=4)
    assert parallel(joblib.delayed(caller.scaled)(n) for n in range(10)) == [*range(0, 30, 3)]
    assert parallel(joblib.delayed(dict)(a=n) for n in range(1)) == [{"a": 0}]
    assert not any(job["open"] for job in stand_in.jobs.values())


def test_an_error_ends_the_other_calls(stand_in, monkeypatch, tmp_path):
    def fails_or_waits(n, end):
        1 / n
        for _ in range(200):
            if not end.exists():
                time.sleep(0.1)

    monkeypatch.setattr(backend, "_CALLS_AHEAD", 2)
    taken, end = [], tmp_path / "end"
    calls = (taken.append(n) or joblib.delayed(fails_or_waits)(n, end) for n in range(1000))
    with pytest.raises(ZeroDivisionError):
        joblib.Parallel()(calls)
    assert len(taken) < 100
    # The calls that were sent are still waiting, and their job is cancelled.
    for thread in threading.enumerate():
        if thread.name == "polity-calls":
            thread.join()
    assert stand_in.jobs["job0"]["cancelled"]
    end.touch()


def test_one_job_runs_on_the_network_too(stand_in):
    (process,) = joblib.Parallel(n_jobs=1)([joblib.delayed(os.getpid)()])
    assert process != os.getpid()


def test_each_parallel_has_other_random_numbers(stand_in):
    for _ in range(2):
        joblib.Parallel()([joblib.delayed(abs)(1)])
    first, second = (job["added"][-1]["parameters"] for job in stand_in.jobs.values())
    assert first["TASK"] != second["TASK"]


def test_what_cannot_travel_is_named(stand_in):
    with pytest.raises(polity.CannotTravelError, match="lock"):
        joblib.Parallel()(joblib.delayed(abs)(item) for item in [-1, caller.LOCK])


def test_calls_are_sent_while_others_end(stand_in, monkeypatch):
    monkeypatch.setattr(backend, "_CALLS_AHEAD", 2)
    items = [*range(-9, 0), caller.LOCK]
    with pytest.raises(polity.CannotTravelError, match="lock"):
        joblib.Parallel()(joblib.delayed(abs)(item) for item in items)
    assert sum(joblib.Parallel()(joblib.delayed(abs)(item) for item in items[:-1])) == 45
