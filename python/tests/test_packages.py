"""Packages that the interpreter lacks travel with scripts and functions."""

import os
import re
from pathlib import Path

import pytest
import wheels

import polity
from polity import _node, _packages


@pytest.fixture
def index(tmp_path, monkeypatch):
    """Where pip finds the package `greeting`, which needs another one."""
    index = tmp_path / "index"
    source = "import second\n\ndef greet(name):\n    return f'{second.word} {name}'\n"
    wheels.write(index, "greeting", "1.0", needs="second", source=source)
    wheels.write(index, "second", "2.0", source="word = 'hello'\n")
    for name, value in wheels.environment(index).items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.chdir(tmp_path)
    return index


@pytest.fixture
def started_node(node):
    """A node that keeps its compiled programs outside of the directory of a test."""
    _node.Node().request("GET", "/v1/status")


def test_a_script_imports_a_required_package(started_node, index, tmp_path):
    (tmp_path / "own").mkdir()
    (tmp_path / "own/third.py").write_text("mark = '!'\n")
    (tmp_path / "hello.py").write_text(
        "import greeting, third\nprint(greeting.greet('you') + third.mark)\n"
    )
    (tmp_path / "requirements.txt").write_text("greeting\n")
    options = {"inputs": "own", "env": {"PYTHONPATH": "own"}, "progress": False}
    (result,) = polity.run("hello.py", requirements="requirements.txt", **options)
    assert result.check().stdout == "hello you!\n"


def test_a_function_imports_a_required_package(started_node, index):
    def greet(name):
        import greeting

        return greeting.greet(name)

    with polity.Executor(requirements=["greeting==1.0"]) as pool:
        assert pool.submit(greet, "you").result() == "hello you"


def test_the_same_requirements_give_the_same_packages_again(index):
    names = ["greeting-1.0-py3-none-any.whl", "second-2.0-py3-none-any.whl"]
    assert [wheel.name for wheel in _packages.fetch(["greeting"])] == names
    wheels.write(index, "greeting", "1.1")
    assert [wheel.name for wheel in _packages.fetch(["greeting"])] == names
    # Nobody would notice a change of the file that this one names.
    (index.parent / "a.txt").write_text("greeting\n")
    (index.parent / "b.txt").write_text("-r a.txt\n")
    found = _packages.fetch("b.txt")
    assert [wheel.name for wheel in found] == ["greeting-1.1-py3-none-any.whl"]
    assert _packages.modules(found) == {"greeting"}
    assert _packages.fetch("b.txt") == found


@pytest.mark.parametrize(
    ("requirements", "message"),
    [
        ("greeting", r"greeting: No such file(.|\n)*requirements=\["),
        (["nothing"], "No matching distribution found for nothing"),
        ([5], "5 is not a requirement"),
        ([""], "'' is not a requirement"),
    ],
    ids=str,
)
def test_what_pip_cannot_get_is_refused(index, requirements, message):
    with pytest.raises(polity.UsageError, match=message):
        _packages.fetch(requirements)


def test_no_requirements_need_no_pip():
    assert _packages.fetch([]) == []


def test_a_missing_interpreter_is_named(index, monkeypatch):
    monkeypatch.setenv("POLITY_PYTHON", "/nonexistent.wasm")
    with pytest.raises(polity.UsageError, match=r"names /nonexistent\.wasm"):
        _packages.fetch(["greeting"])
    monkeypatch.delenv("POLITY_PYTHON")
    monkeypatch.setenv("XDG_DATA_HOME", str(index))
    monkeypatch.setenv("POLITY", str(index / "bin/polity"))
    with pytest.raises(
        polity.UsageError, match=r"is not installed(.|\n)*run: polity install python"
    ):
        _packages.fetch(["greeting"])


@pytest.fixture
def installed(tmp_path, monkeypatch):
    """An interpreter beside the program, and one of the user."""
    monkeypatch.delenv("POLITY_PYTHON", raising=False)
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.setenv("POLITY", str(tmp_path / "bin/polity"))
    names = ["share/polity/python.wasm", "polity-interpreters/python.wasm", "bin/polity"]
    for name in names:
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).touch()
    return [tmp_path / name for name in names[:2]]


def test_an_outdated_interpreter_is_passed_over(installed):
    beside, of_user = installed
    assert _packages._interpreter() == beside
    source = Path(__file__).parents[2] / "crates/data-dir/src/job/interpreter.rs"
    sizes = [*map(int, re.findall(r"^ +(\d[\d_]+),$", source.read_text(), re.MULTILINE))]
    for size in sizes:
        os.truncate(beside, size)
        assert _packages._interpreter() == of_user
    of_user.unlink()
    with pytest.raises(polity.UsageError, match=r"outdated(.|\n)*polity install python"):
        _packages._interpreter()
    assert sizes == [*_packages._EARLIER_SIZES]


@pytest.mark.parametrize("name", ["share", "share/polity", "share/polity/python.wasm"])
def test_an_interpreter_that_anybody_can_replace_is_passed_over(installed, tmp_path, name):
    beside, of_user = installed
    (tmp_path / name).chmod(0o775)
    assert _packages._interpreter() == beside
    (tmp_path / name).chmod(0o777)
    assert _packages._interpreter() == of_user
    of_user.unlink()
    with pytest.raises(polity.UsageError, match="other users"):
        _packages._interpreter()
    (tmp_path / "bin").chmod(0o777)
    assert _packages._interpreter() == beside


def test_a_program_has_no_requirements(index, guests):
    with pytest.raises(polity.UsageError, match="need a Python script"):
        polity.run(guests / "ising.wasm", requirements=["greeting"])


@pytest.mark.parametrize("encoding", ["utf-16", "cp1252"])
def test_a_file_from_windows_is_read_and_its_notes_are_shown(index, encoding, capsys):
    file = index.parent / "requirements.txt"
    file.write_bytes("# für mich\r\nsecond==2.0\r\n-e c:\\mine\r\n".encode(encoding))
    assert [wheel.name for wheel in _packages.fetch(file)] == ["second-2.0-py3-none-any.whl"]
    assert "left out" in capsys.readouterr().err
