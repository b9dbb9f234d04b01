"""Objects of buckets as the inputs of jobs and calls."""

from pathlib import Path

import pytest

import polity
from polity import _files
from polity._node import Node


@pytest.fixture(scope="module")
def bucket(node):
    api, changes = Node(), "/v1/buckets/inputs/changes"
    api.request("POST", changes, {"change": "create"})
    keys = ["raw/a.csv", "raw/.hidden.csv", "raw/old/a.csv", "raw/b.txt", "rawer/c.csv", "lib/x"]
    objects = [{"key": key, "etag": "", "cid": api.store(key.encode())} for key in keys]
    api.request("POST", changes, {"change": {"put": {"objects": objects}}})
    return "s3://inputs"


def test_a_sweep_reads_the_objects_that_match(bucket, tmp_path):
    script = tmp_path / "show.py"
    script.write_text("import sys; print(open(sys.argv[1]).read(), open('lib/x').read())")
    job = polity.run(script, each=f"{bucket}/raw/**/*.csv", inputs=f"{bucket}/lib", verify="single")
    printed = {result.name: result.stdout for result in job.results()}
    assert printed == {"a.csv": "raw/a.csv lib/x\n", "old_a.csv": "raw/old/a.csv lib/x\n"}
    with pytest.raises(polity.UsageError, match="no object matches"):
        polity.run(script, each=f"{bucket}/ra")


def test_a_directory_as_an_input_keeps_its_metadata(bucket, tmp_path):
    assert "raw/.hidden.csv" in _files.shared(f"{bucket}/raw")
    assert ".hidden.csv" not in {file.name for file in _files.matching([f"{bucket}/raw"])}
    for name in (".zarray", ".env"):
        (tmp_path / name).touch()
    assert [*_files.shared(tmp_path)] == [f"{tmp_path.name}/.zarray"]


def test_a_call_reads_an_object(bucket):
    with polity.Executor(inputs=f"{bucket}/raw/b.txt", verify="single") as executor:
        assert executor.submit(Path("b.txt").read_text).result() == "raw/b.txt"


def test_a_private_job_refuses_objects(bucket, guests):
    with pytest.raises(polity.UsageError, match="stay public"):
        polity.run(guests / "cycles.wasm", each=f"{bucket}/raw", private=True)
