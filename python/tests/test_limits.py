"""Limits, early refusals and directories of samples, on a node of one owner."""

import json
import os
import subprocess
from pathlib import Path

import pytest

import polity
from polity._node import Node


@pytest.fixture(autouse=True)
def _script(node, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("fit.py").write_text("print(len(bytes(600 << 20)))")


@pytest.mark.parametrize("time", [None, "3h"])
def test_own_machines_have_only_the_limits_that_are_set_as_on_the_command_line(time):
    job = polity.run("fit.py", time=time, verify="single", progress=False)
    assert job.results()[0].check().stdout == f"{600 << 20}\n"
    order = Node().request("GET", f"/v1/jobs/{job.id}")["order"]["payload"]
    command = [os.environ["POLITY"], "run", "fit.py", "--dry-run", "--json"]
    plan = json.loads(subprocess.check_output(command + (["--time", time] if time else [])))
    assert order["limits"] == plan["limits"]
    assert (order["expires"] - order["issued"]) / 3_600_000 == (24 + 9 if time else 7 * 24)
    with pytest.raises(polity.UsageError, match="no successful task wrote"):
        polity.run("fit.py", inputs=job)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"each": "huge.csv"}, "huge.csv is larger than 64 GiB"),
        ({"params": {"x": range(5_000), "y": "a" * 1_000}}, "of these 5,000 tasks"),
        ({"memory": "5G"}, "memory= is too much"),
        ({"output_limit": "17G"}, "the maximum is '16G'"),
        ({"time": "8d"}, "the maximum is '168h'"),
    ],
)
def test_what_cannot_run_is_refused_before_anything_is_stored(monkeypatch, options, message):
    with Path("huge.csv").open("wb") as file:
        file.truncate(65 << 30)
    monkeypatch.setattr(Node, "store", lambda *_: pytest.fail("a file was stored"))
    with pytest.raises(polity.NodeError, match=message):
        polity.run("fit.py", **options)


def test_each_directory_is_a_task_with_only_its_own_files():
    for name in ("a/1.fq", "a/2.fq", "b/lane/1.fq", "README"):
        path = Path("smp", name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(name)
    search = "glob.glob('**/*.fq', root_dir='/in', recursive=True)"
    script = f"import glob, sys; print(sys.argv[1], *sorted({search}))"
    Path("fit.py").write_text(script)
    results = polity.run("fit.py", each="smp/*/", progress=False).results()
    printed = {result.name: result.check().stdout for result in results}
    assert printed == {"a": "a a/1.fq a/2.fq\n", "b": "b b/lane/1.fq\n"}


def test_each_row_of_a_sheet_is_a_task_with_its_files_and_columns(tmp_path):
    for sample in "ab":
        Path(sample).mkdir()
        Path(sample, "1.fq").write_text(sample)
    Path("sheet.csv").write_text(f"Sample ID;reads\nA;{tmp_path}/a/1.fq\nB;{tmp_path}/b/1.fq\n")
    Path("fit.py").write_text("import sys; print(open(sys.argv[1]).read(), *sys.argv[2:])")
    args = ["{reads}", "{Sample_ID}", "{k}"]
    job = polity.run("fit.py", samples="sheet.csv", args=args, params={"k": 1}, verify="single")
    printed = {result.name: result.check().stdout for result in job.results()}
    assert printed == {"A,k=1": "a A 1\n", "B,k=1": "b B 1\n"}
    with pytest.raises(polity.UsageError, match="reads has two values"):
        polity.run("fit.py", samples="sheet.csv", params={"reads": 1})
    Path("b/1.fq").unlink()
    with pytest.raises(polity.UsageError, match="line 3"):
        polity.run("fit.py", samples="sheet.csv")
