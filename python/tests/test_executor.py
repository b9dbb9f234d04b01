"""The executor keeps the promises of `concurrent.futures`, also when answers get lost."""

import os
import subprocess
import sys
import time
from concurrent.futures import Executor, as_completed
from pathlib import Path

import functions_of_caller as caller
import pytest

import polity
from polity import _executor, _node


@pytest.fixture
def node(stand_in):
    return stand_in


def test_results_come_in_the_order_of_the_arguments(node):
    with polity.Executor(max_workers=4, seed=1) as pool:
        assert isinstance(pool, Executor)
        assert list(pool.map(pow, range(9), [2] * 9, chunksize=4)) == [n * n for n in range(9)]
        assert list(pool.map(abs, [-1, -2, -3], buffersize=2)) == [1, 2, 3]
        futures = [pool.submit(pow, 2, n) for n in range(3)]
        assert {future.result() for future in as_completed(futures)} == {1, 2, 4}


def test_calls_that_are_ready_together_travel_together(node):
    with polity.Executor() as pool:
        assert sum(pool.map(abs, range(-30, 0), chunksize=1)) == 465
    # The first task has no calls.
    assert node.requests["tasks"] == 2
    # The two files of the program, and the function.
    assert node.requests["files"] == 3


def test_an_error_is_raised_with_the_traceback_of_the_other_machine(node):
    with polity.Executor() as pool:
        error = pool.submit(caller.fails, 0).exception()
        assert type(error) is ZeroDivisionError
        assert "return 1 / x" in str(error.__cause__)
        # A program that ends must not end this one.
        assert type(pool.submit(exit, 3).exception()) is RuntimeError
        with pytest.raises(polity.TaskError, match="exit code 3"):
            pool.submit(os._exit, 3).result()


def test_what_a_function_prints_is_printed_here(node, capsys):
    with polity.Executor() as pool:
        pool.submit(print, "hello").result()
    assert capsys.readouterr().out == "hello\n"


def test_large_arguments_and_bytes_travel(node):
    with polity.Executor() as pool:
        assert pool.submit(len, "x" * 100_000).result() == 100_000
        assert pool.submit(len, b"\0\n").result() == 2


def test_files_are_beside_every_call(node, tmp_path):
    (tmp_path / "model.txt").write_text("7")
    with polity.Executor(inputs=tmp_path / "model.txt") as pool:
        assert pool.submit(lambda: open("model.txt").read()).result() == "7"  # noqa: PTH123, SIM115


def test_a_result_that_is_no_value_is_refused(node):
    with polity.Executor() as pool:
        assert pool.submit(abs, -1).result() == 1
        node.wrong_results = [b'{"os.system":"ls"}']
        with pytest.raises(polity.PolityError, match="cannot be read"):
            pool.submit(abs, 1).result()


def test_a_call_runs_once_although_the_answer_got_lost(node):
    node.cut_answers = 1
    with polity.Executor() as pool:
        assert pool.submit(abs, -1).result() == 1
    assert len(node.jobs["job0"]["added"]) == 2


def test_no_call_gets_the_result_of_one_whose_answers_got_lost(node, monkeypatch):
    monkeypatch.setattr(_executor, "_RETRY_SECONDS", 0)
    with polity.Executor() as pool:
        assert pool.submit(abs, -1).result() == 1
        node.cut_answers = 2
        with pytest.raises(polity.NodeError):
            pool.submit(abs, -2).result()
        assert pool.submit(abs, -3).result() == 3
    assert len(pool.jobs) == 2


def test_a_file_that_ends_early_is_not_saved(node, tmp_path):
    file = polity.File(_node.Node(), "a.csv", node.store(b"1,2\n"), 4)
    node.cut_files = 1
    with pytest.raises(polity.NodeError):
        file.save(tmp_path / "out")
    assert not (tmp_path / "out/a.csv").exists()
    assert file.save(tmp_path / "out").read_text() == "1,2\n"


def test_a_broken_stream_of_events_is_opened_again(node):
    node.cut_events = 1
    with polity.Executor() as pool:
        assert list(pool.map(abs, [-1, -2])) == [1, 2]


def test_a_full_order_is_followed_by_another_one(node):
    with polity.Executor() as pool:
        first = pool.submit(abs, -1)
        first.result()
        node.close_job("job0")
        assert pool.submit(abs, -2).result() == 2
    assert len(node.jobs) == 2


def test_an_order_is_renewed_while_its_calls_go_on(node, tmp_path):
    go_on = tmp_path / "go-on"
    os.mkfifo(go_on)
    # An order gets calls in the first half of its life, so each of these gets one of its own.
    node.life_seconds = 0
    with polity.Executor() as pool:
        early = pool.submit(go_on.read_text)
        assert pool.submit(abs, -2).result() == 2
        assert not early.done()
        go_on.write_text("1")
        assert early.result() == "1"
    assert len(pool.jobs) == len(node.jobs) > 2
    assert not any(job["open"] for job in node.jobs.values())


def test_files_that_the_node_has_dropped_are_sent_again(node, tmp_path):
    file = tmp_path / "a.txt"
    file.write_text("1")
    with polity.Executor(inputs=file) as pool:
        read = pool.submit(Path("a.txt").read_text)
        assert read.result() == "1"
        node.files.clear()
        assert pool.submit(Path("a.txt").read_text).result() == "1"
        node.files.clear()
        file.write_text("2")
        with pytest.raises(polity.UsageError, match=r"a\.txt has changed"):
            pool.submit(Path("a.txt").read_text).result()


def test_a_call_on_an_order_that_expired_says_how_to_give_it_more_time(node):
    with polity.Executor() as pool:
        pool.submit(abs, -1).result()
        node.ends_without_result = "expired"
        with pytest.raises(polity.TaskError, match=r"ran out of time\n.*timeout="):
            pool.submit(abs, -1).result()


def test_after_the_end_no_call_is_taken(node):
    pool = polity.Executor()
    future = pool.submit(abs, -1)
    pool.shutdown()
    assert future.result() == 1
    assert not node.jobs["job0"]["open"]
    with pytest.raises(RuntimeError, match="after shutdown"):
        pool.submit(abs, 1)


def test_what_cannot_travel_is_refused_before_anything_is_sent(node):
    with polity.Executor() as pool:
        with pytest.raises(polity.CannotTravelError, match="LOCK, which uses_a_lock uses"):
            pool.submit(caller.uses_a_lock)
        with pytest.raises(polity.CannotTravelError, match="an argument of abs is a"):
            pool.map(abs, [caller.LOCK])
    assert node.requests["tasks"] == 1


def test_ctrl_c_does_not_wait_for_the_calls(node, capsys, tmp_path):
    def wait_for(file):
        while not file.exists():
            time.sleep(0.01)

    with pytest.raises(KeyboardInterrupt), polity.Executor() as pool:  # noqa: PT012
        pool.submit(abs, -1).result()
        future = pool.submit(wait_for, tmp_path / "go-on")
        raise KeyboardInterrupt
    is_unfinished = future.cancelled() or not future.done()
    (tmp_path / "go-on").touch()
    assert is_unfinished
    assert "polity.job('job0')" in capsys.readouterr().err
    assert not node.jobs["job0"]["open"]


def test_calls_are_complete_before_python_ends(node):
    script = (
        "import polity\n"
        "future = polity.Executor().submit(abs, -7)\n"
        "future.add_done_callback(lambda done: print(done.result()))\n"
    )
    environment = {**os.environ, "PYTHONPATH": str(Path(polity.__file__).parents[1])}
    command = [sys.executable, "-c", script]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=True)
    assert done.stdout == "7\n"
