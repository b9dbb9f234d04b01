"""Runs the tests of one library, and keeps the results of each file."""

import json
import re
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from interpreters import LIMIT_SECONDS, Interpreter

# The parts that scripts use every day. They run first, in this order.
EVERYDAY = {
    "pandas": "reshape groupby frame series indexing apply resample window strings tools io/parser",
    "numpy": "lib random _core ma linalg fft polynomial",
    "scipy": "stats optimize interpolate integrate signal spatial cluster special ndimage sparse",
    "sklearn": "preprocessing metrics model_selection linear_model tree cluster neighbors ensemble",
}
# These test compilers, type annotations, the packaging, and a package that is absent.
NOT_RUN = ("numpy/f2py/", "numpy/typing/", "numpy/_pyinstaller/", "pandas/tests/io/pytables/")
# One run of an interpreter gets files up to this size in all, because its start takes seconds.
BATCH_BYTES = 400_000
# The prefix of the reason when the interpreter stops during a test.
STOPPED = "the interpreter ended"

# For each test: `passed`, `skipped` or `failed`, and the reason unless it passed.
Outcomes = dict[str, tuple[str, str]]


@dataclass
class FileResult:
    """What the tests of one file gave in Polity's interpreter."""

    # The maximum number of cases of each test that ran; `None` means all.
    cases: int | None
    passed: int = 0
    skipped: int = 0
    # These do not pass in the published interpreter either. Each has the reason why it fails here.
    failed_in_both: dict[str, str] = field(default_factory=dict)
    # These pass there, or cannot be compared. Each has the reason why it does not pass here.
    differences: dict[str, str] = field(default_factory=dict)


@dataclass
class Selection:
    """Which tests of some files run. `Plan` in `run_pytest.py` explains the fields."""

    only: list[str] | None = None
    cases: int | None = None
    earlier_cases: dict[str, int] = field(default_factory=dict)


@dataclass
class Suite:
    """The tests of a library."""

    library: str
    directory: Path
    results: Path
    ours: Interpreter
    published: Interpreter
    # A regular expression that chooses files by their paths.
    pattern: str = ""

    def files(self) -> list[str]:
        """The chosen files with tests, the everyday parts first."""
        found = self.directory.glob(f"{self.library}/**/tests/**/test_*.py")
        names = {path.relative_to(self.directory).as_posix() for path in found}
        parts = EVERYDAY[self.library].split()

        def rank(name: str) -> int:
            below = name.partition("/")[2].removeprefix("tests/")
            ranks = (rank for rank, part in enumerate(parts) if below.startswith(f"{part}/"))
            return next(ranks, len(parts))

        matching = (name for name in names if re.search(self.pattern, name))
        chosen = (name for name in matching if not name.startswith(NOT_RUN))
        return sorted(chosen, key=lambda name: (rank(name), name))

    def result(self, file: str) -> FileResult | None:
        """What an earlier run found."""
        path = self.results / f"{file}.json"
        return FileResult(**json.loads(path.read_text())) if path.is_file() else None

    def batches(self, cases: int | None) -> Iterator[list[str]]:
        """The files that have not yet run with that many cases."""
        batch: list[str] = []
        size_bytes = 0
        for file in self.files():
            result = self.result(file)
            if result and (result.cases is None or (cases is not None and result.cases >= cases)):
                continue
            batch.append(file)
            size_bytes += (self.directory / file).stat().st_size
            if size_bytes > BATCH_BYTES:
                yield batch
                batch, size_bytes = [], 0
        if batch:
            yield batch

    def compare(self, files: list[str], cases: int | None) -> None:
        """Runs the files in Polity's interpreter, and what does not pass in the published one.

        Cases that have a result already do not run again.
        """
        results = {file: self.result(file) or FileResult(0) for file in files}
        earlier = {file: result.cases for file, result in results.items() if result.cases}
        outcomes = self.run(self.ours, files, Selection(cases=cases, earlier_cases=earlier))
        not_passed = [name for name, (kind, _) in outcomes.items() if kind != "passed"]
        published = self.run_only(self.published, not_passed)
        for name, (kind, reason) in outcomes.items():
            result = results[file_of(name)]
            # Without an outcome of its own there, a test has that of the import of its file.
            published_kind, published_reason = (
                published.get(name) or published.get(file_of(name)) or ("passed", "")
            )
            may_pass_there = published_kind == "passed" or is_inconclusive(reason, published_reason)
            if kind != "passed" and may_pass_there:
                result.differences[name] = reason
            elif kind == "failed":
                result.failed_in_both[name] = reason
            elif name not in results:
                result.passed += kind == "passed"
                result.skipped += kind == "skipped"
        for file, result in results.items():
            self.save(file, replace(result, cases=cases))

    def save(self, file: str, result: FileResult) -> None:
        """Writes a result completely or not at all."""
        draft = self.results / f"{file}.new"
        draft.parent.mkdir(parents=True, exist_ok=True)
        draft.write_text(json.dumps(asdict(result), indent=1))
        draft.replace(draft.with_suffix(".json"))

    def run_only(self, interpreter: Interpreter, tests: list[str]) -> Outcomes:
        """Runs these tests."""
        return self.run(interpreter, sorted({file_of(name) for name in tests}), Selection(tests))

    def run(self, interpreter: Interpreter, files: list[str], selection: Selection) -> Outcomes:
        """Starts the interpreter until every test has an outcome, or no start brings one."""
        outcomes: Outcomes = {}
        while files:
            before = (len(outcomes), len(files))
            plan = {"files": files, "done": list(outcomes), **asdict(selection)}
            stdin = json.dumps({**plan, "seconds": LIMIT_SECONDS / 2}).encode()
            output = interpreter.run(self.directory, "run_pytest.py", stdin)
            running = None
            for line in output.stdout.splitlines():
                if not line.startswith(b'["'):
                    continue
                kind, name, detail = json.loads(line)
                running = name if kind == "begin" else None
                if kind == "end":
                    files = [file for file in files if file != name]
                elif kind != "begin":
                    outcomes[name] = (kind, detail)
            if running is not None:
                outcomes[running] = ("failed", f"{STOPPED}: {output.end[-300:]}")
                files = [file for file in files if file != running]
            if (len(outcomes), len(files)) == before:
                printed = output.stdout[-2000:].decode(errors="replace")
                raise RuntimeError(f"pytest does not run {files}:\n{printed}\n{output.end}")
        return outcomes


def is_inconclusive(our_reason: str, published_reason: str) -> bool:
    """Whether only our interpreter stopped, or only the published one ran out of fuel."""
    if our_reason.startswith(STOPPED):
        return not published_reason.startswith(STOPPED)
    return published_reason.startswith(STOPPED) and "out of fuel" in published_reason


def file_of(test: str) -> str:
    """The file in a test's name."""
    return test.partition("::")[0]
