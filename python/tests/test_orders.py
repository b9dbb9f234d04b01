"""Mistakes are reported before anything is sent: these tests have no node."""

import math
from pathlib import Path

import pytest

import polity
from polity import _files, _order, _quantities, _result, _run, _script


@pytest.fixture(autouse=True)
def _no_node(monkeypatch, tmp_path):
    monkeypatch.setenv("POLITY", str(tmp_path / "no-program"))
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "data"))
    monkeypatch.chdir(tmp_path)


def files(tmp_path, *names):
    for name in names:
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("")


def test_a_script_brings_the_modules_beside_it(tmp_path):
    files(tmp_path, "three.py", "other.py")
    (tmp_path / "fit.py").write_text("import os, one\nimport numpy as np\n")
    (tmp_path / "one.py").write_text("def f():\n    from two import x\n    import fit\n")
    (tmp_path / "two.py").write_text("'import other'\nimport three.part\n")
    found = _script.files(tmp_path / "fit.py")
    assert sorted(found) == ["fit.py", "one.py", "three.py", "two.py"]


def test_a_package_travels_whole(tmp_path):
    files(tmp_path, "lib/__init__.py", "lib/data/a.csv", "lib/.git/x", "lib/__pycache__/y", "z.py")
    (tmp_path / "fit.py").write_text("import lib.part\n")
    (tmp_path / "lib/part.py").write_text("import z\n")
    found = _script.files(tmp_path / "fit.py")
    assert sorted(found) == ["fit.py", "lib/__init__.py", "lib/data/a.csv", "lib/part.py", "z.py"]
    shared = _files.shared(["lib", "z.py"])
    assert sorted(shared) == ["lib/__init__.py", "lib/data/a.csv", "lib/part.py", "z.py"]


def test_a_directory_that_python_would_not_import_stays(tmp_path):
    files(tmp_path, "secrets/old/a.py", "time/a.py", "yaml/a.py", "one/a.py", "one.py")
    files(tmp_path, "json/__init__.py", "json.py", "src/models/net.py")
    (tmp_path / "fit.py").write_text("import secrets, time, yaml, one, json, src.models.net\n")
    found = _script.files(tmp_path / "fit.py")
    assert sorted(found) == ["fit.py", "json/__init__.py", "one.py", "src/models/net.py"]


def test_files_that_may_hold_secrets_are_known_by_their_paths():
    for line in Path(__file__).with_name("secret_files.txt").read_text().splitlines()[1:]:
        verdict, path = line.split()
        assert _script.may_hold_secret(path) == (verdict == "stays"), path


def test_a_script_sends_a_secret_only_as_an_input(tmp_path, monkeypatch):
    class Node:
        def store(self, content):
            return "cid"

        def request(self, _method, _path, order):
            raise LookupError(*sorted(order["inputs"]))

    def sent(**options):
        with pytest.raises(LookupError) as raised:
            polity.run("fit.py", **options)
        return raised.value.args

    monkeypatch.setattr(_run, "Node", lambda network: Node())
    files(tmp_path, "lib/__init__.py", "lib/id_rsa", "other/lib/__init__.py")
    (tmp_path / "fit.py").write_text("import lib\n")
    with pytest.warns(RuntimeWarning, match=r"lib/id_rsa does not travel.*inputs=\['lib'\]"):
        assert sent() == ("fit.py", "lib/__init__.py")
    assert sent(inputs="lib") == ("fit.py", "lib/__init__.py", "lib/id_rsa")
    (tmp_path / "lib/id_rsa").unlink()
    with pytest.raises(polity.UsageError, match="two different files"):
        sent(inputs="other/lib")


def test_a_syntax_error_names_the_line(tmp_path):
    (tmp_path / "fit.py").write_text("x = 1\nif x\n")
    with pytest.raises(SyntaxError) as caught:
        polity.run("fit.py")
    assert (caught.value.lineno, caught.value.filename) == (2, "fit.py")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"each": "*.csv"}, "no file matches"),
        ({"each": ["data", "a.txt"]}, "data is a directory"),
        ({"inputs": [1]}, "inputs= takes paths"),
        ({"time": "long"}, "not a duration"),
        ({"inputs": "data/fit.py"}, "the name fit.py"),
        ({"inputs": "a.txt", "each": "a.txt"}, "the name a.txt"),
        ({"params": {"a-b": 1}}, "not a valid parameter name"),
        ({"params": {"a": []}}, "no values"),
        ({"params": {"a": 1}, "env": {"a": 2}}, "two values"),
        ({"params": [1, 2]}, "is not a mapping"),
        ({"env": ["A=1"]}, "is not a mapping"),
        ({"args": "abc"}, "is not a list"),
        ({"each": []}, "each names no files"),
        ({"output": "data"}, "has other files in it"),
        ({"output": "a.txt"}, "is a file"),
    ],
    ids=str,
)
def test_wrong_options_are_refused(tmp_path, options, message):
    files(tmp_path, "fit.py", "data/fit.py", "a.txt")
    with pytest.raises(polity.UsageError, match=message):
        polity.run("fit.py", **options)


@pytest.mark.parametrize(
    ("program", "message"),
    [
        ("none.wasm", r"none\.wasm: there is no such file"),
        ("data", "data is a directory"),
        ("count.js", "polity run count.js"),
        ("fit", r"ends with \.py"),
    ],
)
def test_what_is_no_program_is_refused_with_advice(tmp_path, program, message):
    files(tmp_path, "data/fit.py", "count.js", "fit")
    with pytest.raises(polity.UsageError, match=message):
        polity.run(program)


def test_without_the_program_polity_the_error_names_it(tmp_path):
    files(tmp_path, "fit.py")
    with pytest.raises(polity.UsageError, match="no-program cannot be run"):
        polity.run("fit.py")


def test_files_with_the_same_name_are_named_by_their_directories(tmp_path):
    files(tmp_path, "runs/1/out/x.csv", "runs/2/out/x.csv", "runs/2/y.csv")
    found = _files.named(_files.matching(["runs/*/out/x.csv", "runs/2/*.csv"]))
    assert list(found) == ["1_out_x.csv", "2_out_x.csv", "y.csv"]


def test_files_keep_their_order_and_occur_once(tmp_path):
    files(tmp_path, "b.csv", "a.csv", "c.txt", "d[1].csv", "sub.csv/x")
    found = _files.matching(["c.txt", "d[1].csv", "*.csv", tmp_path / "a.csv"])
    assert [path.name for path in found] == ["c.txt", "d[1].csv", "a.csv", "b.csv"]


@pytest.mark.parametrize(
    ("size", "expected"),
    [(5, 5), ("512M", 512 << 20), ("1.5 GiB", 3 << 29), ("2g", 2 << 30), ("10 kb", 10 << 10)],
)
def test_sizes_are_read_as_people_write_them(size, expected):
    assert _quantities.size_bytes(size) == expected


@pytest.mark.parametrize("size", [0, -1, "", "G", "0", "1 X", "-5M", True, None])
def test_other_sizes_are_refused(size):
    with pytest.raises(polity.UsageError, match="is not a size"):
        _quantities.size_bytes(size)


@pytest.mark.parametrize(
    ("value", "expected"),
    [(5, 5000), (0.25, 250), ("90s", 90_000), ("1h30m", 5_400_000), ("1.5 H", 5_400_000)],
)
def test_durations_are_read_as_people_write_them(value, expected):
    assert _quantities.milliseconds("wall", value) == expected


@pytest.mark.parametrize("value", [0, -1, "", "10", "m", "1x", "5s!", True, None, math.inf, [5]])
def test_other_durations_are_refused(value):
    with pytest.raises(polity.UsageError, match="is not a duration"):
        _quantities.milliseconds("wall", value)


def test_counts_are_read_as_people_write_them():
    counts = [_quantities.count("fuel", value) for value in (5, 2e9, "50M", "1.5 g")]
    assert counts == [5, 2_000_000_000, 50_000_000, 1_500_000_000]
    for value in (0, -1, "", "5X", "5GB", None, math.nan):
        with pytest.raises(polity.UsageError, match="is not a number"):
            _quantities.count("fuel", value)


def test_task_names_are_names_of_files_and_different():
    names = _order.task_names([["a b.csv"], ["a\nb", "x=1/2"], ["a_b,x=1_2"], [], ["é" * 200]])
    assert names[:4] == ["a b.csv", "a_b,x=1_2", "a_b,x=1_2~3", "task"]
    assert len(names[4].encode()) <= 255


@pytest.mark.parametrize("path", ["/etc/x", "../x", "a/../../x", "", "."])
def test_a_result_cannot_leave_its_directory(tmp_path, path):
    with pytest.raises(polity.VerificationError, match="with the path"):
        _result.File(None, path, "baf", 1).save(tmp_path)
