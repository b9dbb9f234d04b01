"""Inputs are listed under the paths that were given, and what tasks missed is named."""

import json
from pathlib import Path

import pytest

from polity import _files, _places
from polity._advice import Origin
from polity._reports import Reports, split


@pytest.fixture
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def write(*paths):
        for path in map(Path, paths):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text("x")

    return write


def places(*inputs):
    shared = _files.shared(inputs)
    paths = _places.given_paths(inputs, shared)
    return _places.of({name: paths.get(name, name) for name in shared})


def test_relative_inputs_are_placed_as_they_were_given(files):
    files("data/a.csv", "results/step1/x/b", "top/d", "e")
    expected = {"a.csv": "data/a.csv", "step1": "results/step1"}
    assert places("./data/*.csv", Path("results/step1"), "top", "e") == expected
    assert places(Path("results/step1").absolute(), "top/../data/a.csv") == {}


def test_directories_of_one_name_keep_their_files_apart(files):
    files("a/data/x", "b/data/sub/y", "data/z")
    assert places("a/data", "b/data", "data") == {"data/sub": "b/data/sub", "data/x": "a/data/x"}
    wheels = {"packages/a.whl": None, "packages/mine": "packages/mine"}
    assert _places.of(wheels) == {"packages/a.whl": None}


def test_a_path_that_a_task_cannot_have_is_named(files):
    files("in/a.csv")
    with pytest.warns(RuntimeWarning, match="finds in/a.csv as /in/in/a.csv"):
        assert places("in") == {}


def test_inputs_of_one_directory_or_step_at_different_places_cause_a_warning(files):
    files("raw/a", "raw/b", "raw/sub/c")
    for other in ("raw/b", "raw/sub"):
        with pytest.warns(RuntimeWarning, match="arrive at different places"):
            places("raw/a", Path(other).absolute())
    files("raw/.polity/run")
    shared = {"a": Path("raw/a"), "c": Path("raw/sub/c").absolute()}
    with pytest.warns(RuntimeWarning, match="such as raw/a and c, so"):
        _places.given_paths(shared.values(), shared)


def test_only_a_valid_report_at_the_end_is_taken_out():
    line = f"[polity report] {json.dumps({'paths': ['a']})}\n"
    for before in ("", "warning\n", "\r 50%"):
        assert split(before + line) == (before, {"paths": ["a"], "patterns": [], "unread": []})
    for text in ("", "[polity report] [\n", '[polity report] {"paths": [1]}\n', f"{line}more\n"):
        assert split(text) == (text, {})


def test_only_visible_files_that_are_here_are_named(files):
    files("own/a[1].txt", "own/raw/x/b.csv", "own/.env", "own/out/c.log")
    reports = Reports(Origin(Path("own")), Path("own/out"))
    paths = ["a[1].txt", "none", ".env", "../own", "/etc/passwd", "a\0", "x" * 300]
    reports.add({"paths": paths, "patterns": ["**/*.csv", "raw/*/*", "**/*.log", ".*", "/*"]})
    why = "is on this machine, but the script did not get it; add:"
    assert reports.lines(1) == [
        f"raw/x/b.csv {why} inputs=['own/raw']",
        f"a[1].txt {why} inputs=['own/a[1].txt']",
    ]


def test_a_parameter_is_named_only_if_no_task_read_it():
    reports = Reports(Origin(parameters=("alpha", "beta")), None)
    reports.add({"unread": ["alpha", "beta", "beta", "OTHER"]})
    reports.add({"unread": ["alpha", "OTHER"]})
    (line,) = reports.lines(2)
    assert line.startswith("No task reads the parameter alpha,")
