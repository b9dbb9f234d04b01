"""Jobs on a real node: results, errors, verification, and coming back."""

import asyncio
import subprocess
import threading

import pytest

import polity
from polity import _job, _node


@pytest.fixture(scope="module")
def finished(node, guests, weather):
    """A finished job with two tasks."""
    weeks = weather / "JFK-2013-W0[12].csv"
    return polity.run(guests / "cycles.wasm", each=weeks, progress=False).wait()


def test_results_come_with_names_files_and_output(finished):
    one, two = finished.results()
    assert [one.name, two.name] == ["JFK-2013-W01.csv", "JFK-2013-W02.csv"]
    assert one.ok
    assert one.stdout.startswith("JFK-2013-W01")
    assert one.stderr == ""
    assert list(one.files) == ["JFK-2013-W01-periodogram.csv", "JFK-2013-W01.json"]
    file = one.files["JFK-2013-W01.json"]
    assert len(file.read()) == file.size_bytes


def test_files_are_saved_under_their_paths(finished, tmp_path):
    for result in finished:
        paths = result.save(tmp_path)
        assert all(path.parent == tmp_path / result.name for path in paths)
    assert len(list(tmp_path.glob("*/*"))) == 4


def test_saving_keeps_the_files_of_another_run(finished, tmp_path, capsys):
    out = finished.save(tmp_path / "out")
    first = finished.results()[0]
    path = first.save(out)[0]
    path.write_text("theirs")
    with pytest.warns(RuntimeWarning, match="belonged to another run"):
        first.save(out)
    assert [it.read_text() for it in out.rglob("*.before*")] == ["theirs"]
    (out / ".polity/job").unlink()
    (out / "receipt.polity").write_text("theirs")
    finished.save(out)
    (copy,) = tmp_path.glob(".polity-kept/out-*")
    assert (copy / "receipt.polity").read_text() == "theirs"
    assert str(copy) in capsys.readouterr().err


def test_the_tables_of_all_tasks_become_one(finished):
    pytest.importorskip("pandas")
    with pytest.raises(polity.TaskError, match=r"JFK-2013-W01\.csv wrote"):
        finished.table("none.csv")
    with pytest.raises(polity.TaskError, match=r"JFK-2013-W01-periodogram\.csv of JFK"):
        finished.table(usecols=["none"])
    assert list(finished.table(nrows=1)["task"]) == ["JFK-2013-W01.csv", "JFK-2013-W02.csv"]
    table = finished.table()
    assert list(table["task"].unique()) == ["JFK-2013-W01.csv", "JFK-2013-W02.csv"]


def test_a_job_verifies_and_one_changed_byte_is_found(node, guests, weather, tmp_path):
    out = tmp_path / "out"
    files = weather / "JFK-2013-W03.csv"
    job = polity.run(guests / "cycles.wasm", each=files, output=out, progress=False)
    report = job.verify()
    assert report.pinned
    assert str(report).startswith("ONLY ITS AUTHOR computed this")
    with (out / "JFK-2013-W03.json").open("a") as file:
        file.write(" ")
    with pytest.raises(polity.VerificationError, match=r"JFK-2013-W03\.json"):
        job.verify()


def test_new_results_replace_those_of_an_earlier_job(node, guests, tmp_path):
    out = tmp_path / "out"

    def run(steps):
        polity.run(guests / "ising.wasm", args=[4, 100, steps], output=out, progress=False).wait()
        return {path.name: path.read_bytes() for path in out.iterdir() if path.is_file()}

    earlier, new = run(2), run(3)
    assert earlier.keys() == new.keys() > {"receipt.polity"}
    assert all(earlier[name] != new[name] for name in new)
    (out / "notes.txt").write_text("mine")
    with pytest.raises(polity.PolityError, match=r"notes\.txt"):
        run(4)


def test_a_job_is_found_again_by_its_id(finished):
    again = polity.job(finished.id[-8:], progress=False)
    assert again.id == finished.id
    assert [result.name for result in again.results()] == [r.name for r in finished.results()]
    with pytest.raises(polity.NodeError, match="no job"):
        polity.job("none")


def test_a_job_can_be_awaited(finished):
    async def follow():
        job = polity.job(finished.id, progress=False)
        names = {result.name async for result in job}
        return names, await job

    names, job = asyncio.run(follow())
    assert len(names) == 2
    assert len(job.results()) == 2


def test_every_combination_of_parameters_is_a_task(node, guests):
    job = polity.run(
        guests / "ising.wasm",
        args=["4", "{clusters}", "{t}"],
        params={"clusters": 100, "t": [1.8, 3.0]},
        progress=False,
    )
    results = job.results()
    assert [result.name for result in results] == ["clusters=100,t=1.8", "clusters=100,t=3.0"]
    assert all(result.ok for result in results)


def test_a_failed_task_says_why(node, guests, capsys):
    job = polity.run(guests / "ising.wasm", args=["wrong"])
    (result,) = job
    assert (result.ok, result.exit_code) == (False, 2)
    with pytest.raises(polity.TaskError, match="usage: ising SIZE"):
        result.check()
    assert "1 task" in capsys.readouterr().err


def test_a_task_that_meets_a_limit_names_the_option(node, guests):
    job = polity.run(guests / "ising.wasm", args=[64, 100000, 2], fuel=10_000_000, progress=False)
    (result,) = job
    with pytest.raises(polity.TaskError) as caught:
        result.check()
    assert "fuel=" in caught.value.next


def test_leaving_a_job_says_how_to_come_back(node, guests, capsys):
    job = polity.run(guests / "ising.wasm", args=[4, 100, 2], params={"n": range(3)})
    for _ in job:
        break
    assert f"polity.job('{job.id}')" in capsys.readouterr().err
    assert len(job.results()) == 3


def test_a_job_explains_itself(finished):
    assert finished.explain().startswith("Finished: 2 of 2 tasks final")


def test_a_wrong_option_is_named(node, guests):
    with pytest.raises(polity.NodeError, match=r"unknown variant `urgent`.*`background`$"):
        polity.run(guests / "ising.wasm", priority="urgent")


def test_a_job_that_nobody_can_run_is_noticed(node, guests):
    with pytest.warns(UserWarning, match="because of: cpus"):
        job = polity.run(guests / "ising.wasm", needs={"cpus": 60_000}, progress=False)
    assert "60,000 cores" in " ".join(job.explain().split())
    job.cancel()


def test_a_cancelled_job_ends(node, guests):
    args = [256, 1_000_000, 2.27]
    job = polity.run(guests / "ising.wasm", args=args, fuel=10**15, progress=False)
    job.cancel()
    (result,) = job
    assert result.why == "it was cancelled"


def test_threads_share_a_connection_pool(node):
    client, answers = _node.Node(), []
    ask = [
        threading.Thread(target=lambda: answers.append(client.request("GET", "/v1/status")))
        for _ in range(20)
    ]
    for thread in ask:
        thread.start()
    for thread in ask:
        thread.join()
    assert len(answers) == 20


def test_only_a_new_client_starts_a_node_that_was_stopped(node):
    client = _node.Node()
    client.request("GET", "/v1/status")
    subprocess.run([_node.program(), "down", "--force"], check=True, capture_output=True)
    with pytest.raises(polity.NodeError, match="was stopped"):
        client.request("GET", "/v1/status")
    assert _node.Node().request("GET", "/v1/status")
    assert client.request("GET", "/v1/status")


def test_a_refusal_has_the_code_and_the_advice_of_the_node(node, guests):
    with pytest.raises(polity.NodeError) as caught:
        polity.run(guests / "cycles.wasm", verify="9of9")
    assert caught.value.code == "refused"
    assert "polity node list" in caught.value.next


def test_one_laptop_cannot_witness_its_own_results(finished, tmp_path):
    with pytest.raises(polity.UsageError, match="no directory"):
        finished.witness()
    with pytest.raises(polity.UsageError, match="need a directory"):
        polity.run("fit.py", witness=True)
    with pytest.raises(polity.PolityError, match="author owns most validators"):
        finished.witness(tmp_path / "out", timeout=60, price=2)
    with pytest.raises(polity.UsageError, match="no independent witnesses"):
        polity.run("fit.py", witness=True, output=tmp_path / "never")
    with pytest.warns(UserWarning, match="not witnessed"):
        assert _job.verify_witnessed(tmp_path / "out").verdict == "author_only"


def test_every_wait_reports_that_witnessing_failed(finished, tmp_path):
    job = polity.Job(_node.Node(), finished.id, output=tmp_path / "out", witness={})
    for _ in range(2):
        with pytest.raises(polity.PolityError, match="author owns most validators"):
            job.wait()
    assert len(job.results()) == 2
