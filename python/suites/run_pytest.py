"""Runs pytest inside an interpreter, and prints one line of JSON for each event.

Standard input has a `Plan`. The events are `[KIND, NAME, DETAIL]`. The kinds are `begin` and then
`passed`, `skipped` or `failed` for a test, and `end` for a file whose tests have all run.
"""

import collections
import importlib
import importlib.machinery
import json
import os
import random
import sys
import time
import types
from pathlib import Path
from typing import Any, TypedDict

SUITE = Path(__file__).absolute().parent
sys.path.append(str(SUITE / "tools.zip"))

import pytest  # noqa: E402

# Tests with one of these marks do not run.
EXCLUDED_MARKS = {"slow", "xslow", "network", "db"}


class Plan(TypedDict):
    """What one run of the interpreter does."""

    files: list[str]
    # Only these tests run; `None` means all.
    only: list[str] | None
    # These have run already.
    done: list[str]
    # The maximum number of cases of one parametrised test; `None` means all.
    cases: int | None
    # For each file, how many cases of each test an earlier run has covered.
    earlier_cases: dict[str, int]
    # No further test begins after this time.
    seconds: float


def emit(kind: str, name: str, detail: str = "") -> None:
    """Prints an event at once, because the next test may end the interpreter."""
    os.write(1, f"\n{json.dumps([kind, name, detail])}\n".encode())


class TestFinder:
    """Finds the tests below a package of the interpreter, which has none of them."""

    @staticmethod
    def find_spec(name: str, path: Any = None, target: Any = None) -> Any:
        """See `importlib.abc.MetaPathFinder`."""
        *above, last = name.split(".")
        if not above or last not in ("tests", "conftest"):
            return None
        return importlib.machinery.PathFinder.find_spec(name, [str(SUITE.joinpath(*above))])


class AbsentModule(types.ModuleType):
    """A compiled module that only numpy's tests use. Tests that call it are skipped."""

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        if name == "get_fpu_mode":
            return lambda: None
        return Absent


class Absent:
    """A function or type of such a module. A file can use it at its import, also as a dtype."""

    def __init__(self, *_: Any, **__: Any) -> None:
        if "PYTEST_CURRENT_TEST" in os.environ:
            pytest.skip("the interpreter lacks the compiled modules of numpy's tests")


class Reporter:
    """The plugin that chooses the tests and prints the events."""

    def __init__(self, plan: Plan) -> None:
        self.plan = plan
        only = plan["only"]
        self.only = None if only is None else set(only)
        self.functions = None if only is None else {name.partition("[")[0] for name in only}
        self.broken_files: set[str] = set()
        self.covered_functions: set[str] = set()
        self.deadline = 0.0
        self.result = ("passed", "")
        self.left: collections.Counter[str] = collections.Counter()

    @pytest.hookimpl(tryfirst=True)
    def pytest_pycollect_makeitem(self, collector: pytest.Collector, name: str, obj: Any) -> Any:
        """Leaves out unwanted tests early, because collecting often costs more than running."""
        if self.functions is None or not isinstance(obj, types.FunctionType):
            return None
        return None if f"{collector.nodeid}::{name}" in self.functions else []

    @pytest.hookimpl(wrapper=True)
    def pytest_generate_tests(self, metafunc: pytest.Metafunc) -> Any:
        """Keeps the cases of the plan. Pytest has no public list of them."""
        result = yield
        name, cases = metafunc.definition.nodeid, metafunc._calls
        if self.only is not None:
            chosen = [case for case in cases if f"{name}[{case.id}]" in self.only]
        else:
            earlier = self.plan["earlier_cases"].get(name.partition("::")[0], 0)
            chosen = sample(cases, slice(earlier, self.plan["cases"]), seed=name)
            if earlier and not chosen:
                self.covered_functions.add(name)
        # One case stays, because pytest treats an empty list as a test without parameters.
        cases[:] = chosen or cases[:1]
        return result

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Keeps the tests of the plan."""
        if self.only is not None:
            items[:] = [item for item in items if item.nodeid in self.only]
        done = set(self.plan["done"])
        items[:] = [it for it in items if it.nodeid not in done and not self.is_covered(it)]
        for item in items:
            # These fixtures need `os.dup`. Their failure would make all later tests fail.
            if {"capfd", "capfdbinary"}.intersection(getattr(item, "fixturenames", ())):
                item.add_marker(pytest.mark.skip(reason="WASI cannot duplicate a descriptor"))
        self.left.update(item.nodeid.partition("::")[0] for item in items)
        for file in self.plan["files"]:
            if not self.left[file]:
                emit("end", file)
        self.deadline = time.monotonic() + self.plan["seconds"]

    def is_covered(self, item: pytest.Item) -> bool:
        """Whether an earlier run has covered all cases of this test."""
        # Methods of a `TestCase` have one case, and do not pass through `pytest_generate_tests`.
        if not hasattr(item, "callspec"):
            return item.nodeid.partition("::")[0] in self.plan["earlier_cases"]
        return item.nodeid.partition("[")[0] in self.covered_functions

    def pytest_collectstart(self, collector: pytest.Collector) -> None:
        """The import of a file counts as a test with the name of the file."""
        if isinstance(collector, pytest.Module):
            emit("begin", collector.nodeid)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        """Reports the import of a file. If a class cannot be collected, its file fails."""
        file = report.nodeid.partition("::")[0]
        if file not in self.plan["files"] or file in self.broken_files:
            return
        if report.failed:
            self.broken_files.add(file)
        if report.failed or report.nodeid == file:
            emit(report.outcome, file, report.longreprtext[-500:])

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        """Begins a test."""
        if time.monotonic() > self.deadline:
            os._exit(0)
        self.result = ("passed", "")
        emit("begin", nodeid)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> Any:
        """Keeps the first step of a test that did not pass."""
        report = yield
        # A test that is expected to fail with 32 bits may pass here, which is not a failure.
        if call.excinfo is not None and self.result[0] == "passed":
            self.result = (report.outcome, describe(call.excinfo))
        return report

    def pytest_runtest_logfinish(self, nodeid: str) -> None:
        """Ends a test, and its file after the last one."""
        emit(self.result[0], nodeid, self.result[1])
        file = nodeid.partition("::")[0]
        self.left[file] -= 1
        if not self.left[file]:
            emit("end", file)


def sample(cases: list[Any], part: slice, seed: str) -> list[Any]:
    """A part of the shuffled cases. Those with an excluded mark count only if all have one."""
    runnable = [
        case for case in cases if EXCLUDED_MARKS.isdisjoint(mark.name for mark in case.marks)
    ]
    pool = runnable or cases
    chosen = random.Random(seed).sample(range(len(pool)), len(pool))[part]
    return [pool[index] for index in sorted(chosen)]


def describe(error: pytest.ExceptionInfo[BaseException]) -> str:
    """The error and its three innermost frames."""
    frames = [f"{Path(entry.path).name}:{entry.lineno + 1}" for entry in error.traceback[-3:]]
    return f"{' '.join(error.exconly().split())[:400]} at {' > '.join(frames)}"


def main() -> None:
    """Runs the plan."""
    plan: Plan = json.load(sys.stdin)
    library = plan["files"][0].partition("/")[0]
    sys.dont_write_bytecode = True
    sys.meta_path.insert(0, TestFinder)
    for name in ("multiarray", "rational", "umath", "operand_flag", "struct_ufunc"):
        module = AbsentModule(f"numpy._core._{name}_tests")
        sys.modules[module.__name__] = module
        setattr(importlib.import_module("numpy._core"), f"_{name}_tests", module)
    # In the directory of the tests, the library is an empty package.
    sys.path[:] = [entry for entry in sys.path if entry != str(SUITE)]
    importlib.import_module(library)
    os.chdir("/tmp")
    options = ["--capture=sys", "--assert=plain", "--tb=native", "--continue-on-collection-errors"]
    options += ["-p", "no:cacheprovider", "-p", "no:faulthandler", "-qq", "--no-summary"]
    options += [f"--rootdir={SUITE}", f"--confcutdir={SUITE}", "--basetemp=/tmp/pytest"]
    # The default is /dev/null, which the published interpreter lacks.
    options += ["--log-file=/tmp/pytest.log"]
    options += [
        "-c",
        str(SUITE / "pytest.ini"),
        "-m",
        f"not ({' or '.join(sorted(EXCLUDED_MARKS))})",
    ]
    pytest.main([*options, *(str(SUITE / file) for file in plan["files"])], [Reporter(plan)])


if __name__ == "__main__":
    main()
