"""An executor does what `ProcessPoolExecutor` does, or says why not."""

import itertools
import multiprocessing
import os
import random
import time
from concurrent.futures import ProcessPoolExecutor, wait
from concurrent.futures.process import BrokenProcessPool
from pathlib import Path
from random import random as draw

import pytest

import polity

FACTOR = None
GENERATOR = random.Random(1)


@pytest.fixture(params=[ProcessPoolExecutor, polity.Executor], ids=["processes", "polity"])
def open_pool(request, stand_in):
    return lambda *args, **options: request.param(
        2, multiprocessing.get_context("spawn"), *args, **options
    )


def set_factor(factor):
    global FACTOR
    FACTOR = factor


def scaled(x):
    return FACTOR * x


def works(number, directory):
    """Call 0 fails. The others leave a trace, and end when the test lets them."""
    1 / number
    (directory / str(number)).touch()
    for _ in range(3000):
        if (directory / "go-on").exists():
            return number
        time.sleep(0.02)
    raise TimeoutError


def test_an_initializer_prepares_every_call(open_pool):
    with open_pool(set_factor, (3,)) as pool:
        assert list(pool.map(scaled, [1, 2, 3], chunksize=2)) == [3, 6, 9]


def test_an_initializer_that_fails_breaks_the_pool(open_pool):
    with open_pool(int, ("x",)) as pool:
        with pytest.raises(BrokenProcessPool):
            pool.submit(abs, 1).result()
        with pytest.raises(BrokenProcessPool):
            pool.submit(abs, 1)


@pytest.mark.parametrize("kind", [ProcessPoolExecutor, polity.Executor])
def test_wrong_options_are_refused_alike(kind):
    with pytest.raises(ValueError, match="max_tasks_per_child"):
        kind(max_tasks_per_child=0)
    with pytest.raises(TypeError, match="initializer"):
        kind(initializer=5)


@pytest.mark.parametrize("max_workers", [0, -1])
def test_any_number_of_workers_is_accepted_as_in_released_versions(stand_in, max_workers):
    with polity.Executor(max_workers, progress=False) as pool:
        assert pool.submit(abs, -1).result() == 1


def test_an_error_stops_a_map(open_pool, tmp_path):
    with open_pool() as pool:
        with pytest.raises(ZeroDivisionError):
            list(pool.map(works, range(60), itertools.repeat(tmp_path)))
        (tmp_path / "go-on").touch()
        assert pool.submit(abs, -1).result() == 1
    assert len(list(tmp_path.glob("[0-9]*"))) < 30


def test_a_shutdown_cancels_the_calls_that_have_not_started(open_pool, tmp_path):
    pool = open_pool()
    futures = [pool.submit(works, number, tmp_path) for number in range(40)]
    assert type(futures[0].exception()) is ZeroDivisionError
    futures[-1].add_done_callback(lambda _: (tmp_path / "go-on").touch())
    pool.shutdown(cancel_futures=True)
    results = [future.result() for future in futures[1:] if not future.cancelled()]
    assert len(results) < 10
    assert results == sorted(results)
    assert len(list(tmp_path.glob("[0-9]*"))) < 30


def test_a_running_call_is_not_cancelled_but_can_be_terminated(stand_in, tmp_path):
    os.mkfifo(tmp_path / "started")

    def starts():
        (tmp_path / "started").write_text("")
        return works(1, tmp_path)

    with polity.Executor(1) as pool:
        running = pool.submit(starts)
        (tmp_path / "started").read_text()
        assert not running.cancel()
        *_, waiting = [pool.submit(works, 2, tmp_path) for _ in range(3)]
        assert waiting.cancel()
        assert wait([waiting], timeout=0).done == {waiting}
        pool.terminate_workers()
        assert type(running.exception()) is BrokenProcessPool
    assert stand_in.jobs["job0"]["cancelled"]
    (tmp_path / "go-on").touch()


def test_a_buffer_limits_how_far_a_map_reads_ahead(stand_in):
    numbers = itertools.count()
    with polity.Executor(max_tasks_per_child=1) as pool:
        assert next(pool.map(abs, numbers, chunksize=3, buffersize=2)) == 0
        with pytest.raises(TypeError, match="buffersize"):
            pool.map(abs, [], buffersize=1.5)
    assert next(numbers) == 6


def test_the_options_of_a_job_reach_the_order(stand_in, capsys):
    with polity.Executor(output_limit="1G", placement="fast", after="job7", progress=True) as pool:
        pool.submit(abs, 1)
    order = stand_in.jobs["job0"]["order"]
    assert (order["limits"], order["placement"]) == ({"output_bytes": 1 << 30}, "fast")
    assert order["after"] == ["job7"]
    assert capsys.readouterr().err == "1 call ended\n"
    for wrong in [
        {"placement": "sealed"},
        {"env": {"TASK": 1}},
        {"env": "A=1"},
        {"output": __file__},
    ]:
        with pytest.raises(polity.UsageError):
            polity.Executor(**wrong)


def test_calls_get_only_the_variables_that_are_named(stand_in, monkeypatch):
    def read(*names):
        return [os.getenv(name) for name in names]

    for name in ("GIVEN", "UNSET", "FORGOTTEN"):
        monkeypatch.setenv(name, "stays-here")
    with polity.Executor(env={"GIVEN": 1, "UNSET": None}) as pool:
        assert pool.submit(read, "GIVEN", "UNSET", "UNKNOWN").result() == ["1", None, None]
        with pytest.warns(RuntimeWarning, match="variable FORGOTTEN, and did not get your value"):
            assert pool.submit(read, "FORGOTTEN").result() == [None]
        with pytest.warns(RuntimeWarning, match="whole environment"):
            pool.submit(lambda: dict(os.environ)).result()
    assert "stays-here" not in repr(stand_in.jobs)


def write(name):
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_text(name)
    os.chdir(Path(name).parent)


def test_files_of_calls_come_back_or_are_named(stand_in, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.warns(RuntimeWarning, match=r"wrote part\.csv.*output="), polity.Executor() as pool:
        pool.submit(write, "part.csv").result()
    assert not Path("part.csv").exists()
    with polity.Executor(output="back") as pool:
        for name in ("result", "parts/a.csv"):
            pool.submit(write, name).result()
            assert Path("back", name).read_text() == name
        with pytest.warns(RuntimeWarning, match="several tasks wrote result"):
            pool.submit(write, "result").result()
    assert sorted(path.name for path in Path("back").iterdir()) == ["parts", "result"]


@pytest.mark.parametrize("name", ["fractions.py", "numpy/__init__.pyc", ".git/config"])
def test_files_that_could_run_stay_in_the_job(stand_in, tmp_path, name):
    with polity.Executor(output=tmp_path / "back") as pool:
        with pytest.warns(RuntimeWarning, match="could run here"):
            pool.submit(write, name).result()
        assert not (tmp_path / "back").exists()


def test_no_result_breaks_a_pool_without_an_initializer(stand_in):
    with polity.Executor() as pool:
        assert pool.submit(abs, -1).result() == 1
        stand_in.wrong_results = [b'[["broken","KeyError",[],"",null]]']
        with pytest.raises(KeyError):
            pool.submit(abs, 1).result()
        assert pool.submit(abs, -2).result() == 2


def test_a_note_of_the_interpreter_is_printed_once(stand_in, capsys):
    with polity.Executor() as pool:
        list(pool.map(os.write, [2, 2], [b"polity: a note\nown\n"] * 2))
    assert capsys.readouterr().err == "polity: a note\nown\nown\n"


def test_calls_do_not_share_the_state_of_the_global_generator(stand_in):
    with polity.Executor() as pool:
        assert len(set(pool.map(lambda _: draw(), range(2)))) == 2


def test_generators_that_repeat_in_every_task_are_named(stand_in):
    with polity.Executor(initializer=random.seed, initargs=[1]) as pool:
        with pytest.warns(RuntimeWarning, match="GENERATOR, which .* uses, is a generator"):
            pool.submit(lambda: GENERATOR.random()).result()
        with pytest.warns(RuntimeWarning, match="initializer gives random the same seed"):
            list(pool.map(lambda _: draw(), range(2)))


def test_a_terminated_executor_does_not_wait_for_a_job_that_never_starts(stand_in, monkeypatch):
    monkeypatch.setattr(stand_in, "run", lambda *_: None)
    with polity.Executor() as pool:
        pool.terminate_workers()
    assert stand_in.jobs["job0"]["cancelled"]
