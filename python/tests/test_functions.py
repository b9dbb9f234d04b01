"""Functions and arguments arrive on another machine as they left this one."""

import __future__

import functools
import linecache
import math
import os
import shutil
import subprocess
import sys
from pathlib import Path

import functions_of_caller as caller
import pytest

from polity import CannotTravelError, _call, _functions, _values
from polity._program import TRAVELLING_MODULES

PACKAGE = Path(_call.__file__).parent


@pytest.fixture
def answer(tmp_path):
    """Calls a function in another process, which sees only what travels."""
    for name in TRAVELLING_MODULES:
        shutil.copy(PACKAGE / f"{name}.py", tmp_path / f"_polity{name}.py")

    def run(function, *args, **kwargs):
        messages = {
            _call.FUNCTION: _functions.write(function, "f"),
            _call.CALLS: _functions.write([[list(args), kwargs]], "an argument"),
        }
        for name, message in messages.items():
            (tmp_path / name).write_bytes(message.content)
            for path, file in message.files.items():
                (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(file, tmp_path / path)
        command = [sys.executable, "-S", "-c", "import _polity_call; _polity_call.main()"]
        subprocess.run(command, cwd=tmp_path, env={"PATH": os.environ["PATH"]}, check=True)
        (answer,) = _values.decode((tmp_path / _call.RESULT).read_bytes())
        return answer

    return run


@pytest.mark.parametrize(
    ("function", "args", "result"),
    [
        (caller.uses_everything, [2], (9, {"calls": [1, 2]}, ["a", "b"], 2020, 2, True)),
        (caller.fib, [30], 832040),
        (caller.decorated, [1], 2),
        (caller.counter(5), [2], 7),
        (caller.factorial(), [5], 120),
        (caller.point, [caller.Point(0, 2), caller.Colour.RED], (2.0, 5.0, True)),
        (caller.total, [caller.Pair(2)], 13),
        (caller.is_red, [caller.Colour.RED], True),
        (caller.uses_dictionaries, [], ([("a", 2)], 1, 3)),
        (caller.uses_submodule, [], "a"),
        (caller.Parser.tag, [caller.Parser()], "b"),
        (caller.Parser().tag, [], "b"),
        (caller.uses_module, [4], 8),
        (caller.uses_package, [4], (2.0, 2.0)),
        (caller.one, [1], 2),
        (functools.partial(caller.scaled, 2), [], 6),
        (math.sqrt, [4], 2.0),
        (sorted, [[3, 1]], [1, 3]),
        ("abc".count, ["b"], 1),
    ],
    ids=str,
)
def test_a_function_travels_with_what_it_uses(answer, function, args, result):
    assert answer(function, *args) == ["result", result]


def test_functions_of_one_line_are_told_apart(answer):
    if sys.version_info >= (3, 11):
        assert answer(caller.three, 1) == ["result", 4]
    else:
        # Code does not know its columns there.
        with pytest.raises(CannotTravelError, match="on a line of its own"):
            answer(caller.three, 1)


def test_named_arguments_travel(answer):
    assert answer(dict, [(1, 2)], a=3) == ["result", {1: 2, "a": 3}]


def test_an_error_keeps_its_type_and_its_lines(answer):
    kind, name, arguments, traceback, _ = answer(caller.fails, 0)
    assert (kind, name, arguments) == ("error", "ZeroDivisionError", ["division by zero"])
    line = caller.fails.__code__.co_firstlineno + 1
    assert f'functions_of_caller.py", line {line}, in fails\n    return 1 / x' in traceback
    assert "_polity_call" not in traceback


def test_an_error_of_another_type_becomes_the_nearest_builtin_one(answer):
    _, name, arguments, _, parts = answer(caller.fails_unlike_builtins)
    assert parts is None
    assert name == "KeyError"
    assert "OwnError: 'gone'" in arguments[0]


def test_a_result_that_cannot_travel_is_named(answer):
    _, name, (message,), *_ = answer(caller.returns_a_lock)
    assert name == "TypeError"
    assert message.startswith("returns_a_lock returned a _thread.lock, which cannot travel: return")


@pytest.mark.parametrize(
    ("value", "message"),
    [
        (caller.uses_a_lock, "LOCK, which uses_a_lock uses, is a _thread.lock"),
        (caller.calls_uses_a_lock, "LOCK, which uses_a_lock uses, is a _thread.lock"),
        (caller.imports_pytest, "imports_pytest needs the module pytest"),
        ([1, {"x": caller.LOCK}], "an argument of f is a _thread.lock"),
        (
            [caller.Point(caller.LOCK)],
            "x, which a functions_of_caller.Point uses, is a _thread.lock",
        ),
        (eval("lambda: 1"), "the source of <lambda> cannot be read"),
    ],
    ids=str,
)
def test_what_cannot_travel_is_named_before_anything_is_sent(value, message):
    with pytest.raises(CannotTravelError) as caught:
        _functions.write(value, "an argument of f")
    assert caught.value.message.startswith(message)
    assert caught.value.next


def test_a_list_that_contains_itself_is_refused():
    value = []
    value.append(value)
    with pytest.raises(CannotTravelError, match="contains itself"):
        _functions.write(value, "an argument")


def test_an_edited_file_is_not_taken_for_the_function_that_runs(tmp_path, monkeypatch):
    file = tmp_path / "edited_later.py"
    file.write_text("def f(x):\n    return x + 1\n")
    monkeypatch.syspath_prepend(tmp_path)
    import edited_later

    _functions.write(edited_later.f, "f")
    file.write_text("def f(x):\n    return x + 20\n")
    with pytest.raises(CannotTravelError, match="has changed since f was defined"):
        _functions.write(edited_later.f, "f")


def test_form_feeds_do_not_end_lines(answer, tmp_path, monkeypatch):
    (tmp_path / "old_style.py").write_text(
        "x = 1\n\f\ndef f():\n    s = '\u2028'\n    return len(s)\n"
    )
    monkeypatch.syspath_prepend(tmp_path)
    import old_style

    assert answer(old_style.f) == ["result", 1]


def test_features_of_earlier_cells_hold_in_a_notebook(answer):
    source = "def later(x: int):\n    return x\n"
    linecache.cache["/tmp/cell.py"] = (9, None, source.splitlines(keepends=True), "/tmp/cell.py")
    variables = {"__name__": "__main__"}
    flags = __future__.annotations.compiler_flag
    exec(compile(source, "/tmp/cell.py", "exec", flags), variables)
    assert answer(variables["later"], 2) == ["result", 2]


def test_a_function_of_a_notebook_travels(answer):
    source = "import math\nFACTOR = 3\ndef cell(x):\n    return FACTOR * math.floor(x)\n"
    name = "/tmp/ipykernel_1/123.py"
    linecache.cache[name] = (len(source), None, source.splitlines(keepends=True), name)
    variables = {"__name__": "__main__"}
    exec(compile(source, name, "exec"), variables)
    assert answer(variables["cell"], 2.5) == ["result", 6]
