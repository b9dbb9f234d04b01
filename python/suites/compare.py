"""Compares Polity's interpreter with the published one, by the libraries' own tests.

`cargo xtask python --suites` starts this. It fails if a test passes only in the published
interpreter and `differences.txt` does not list it.
"""

import argparse
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import fetch
from interpreters import Polity, Published
from suite import Suite


def listed() -> set[str]:
    """The tests in `differences.txt`, without their parameters."""
    lines = (Path(__file__).parent / "differences.txt").read_text().splitlines()
    return {line for line in lines if line and not line.startswith("#")}


def run(suite: Suite, cases: int | None, minutes: float, jobs: int) -> None:
    """Runs the files that have no result, until the time is over."""
    deadline = time.monotonic() + minutes * 60

    def compare(files: list[str]) -> None:
        if time.monotonic() < deadline:
            suite.compare(files, cases)
            print(f"{len(files)} files, up to {files[-1]}", file=sys.stderr)

    with ThreadPoolExecutor(jobs) as pool:
        list(pool.map(compare, suite.batches(cases)))


def report(suites: list[Suite]) -> bool:
    """Prints the counts, and the unlisted differences. Returns whether there are none."""
    known, unknown = listed(), {}
    print("| library | files | passed | skipped | fail in both | listed | not listed |")
    print("| --- " * 7 + "|")
    for suite in suites:
        files = suite.files()
        results = [result for file in files if (result := suite.result(file))]
        differences = {name: why for result in results for name, why in result.differences.items()}
        new = {name: why for name, why in differences.items() if name.split("[")[0] not in known}
        unknown.update(new)
        counts = [
            sum(result.passed for result in results),
            sum(result.skipped for result in results),
            sum(len(result.failed_in_both) for result in results),
            len(differences) - len(new),
            len(new),
        ]
        cells = " | ".join(f"{count:,}" for count in counts)
        print(f"| {suite.library} | {len(results)} of {len(files)} | {cells} |")
    for name, why in unknown.items():
        print(f"\n{name}\n    {why}")
    return not unknown


def main() -> None:
    """Runs the program."""
    parser = argparse.ArgumentParser(prog="cargo xtask python --suites")
    parser.add_argument("libraries", nargs="*", metavar="LIBRARY", help=", ".join(fetch.LIBRARIES))
    parser.add_argument("--minutes", type=float, default=120, help="for each library (120)")
    parser.add_argument("--cases", type=int, help="of each parametrised test, at most (all)")
    parser.add_argument("--files", default="", metavar="REGEX", help="only matching paths (all)")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="(one for each processor)")
    parser.add_argument("--directory", type=Path, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--runner", nargs=3, required=True, help=argparse.SUPPRESS)
    args = parser.parse_args()
    for library in set(args.libraries) - set(fetch.LIBRARIES):
        parser.error(f"no library {library}; choose from: {', '.join(fetch.LIBRARIES)}")
    ours, published = Polity(args.runner), Published(args.directory / "published")
    tests, cid = args.directory / "tests", args.runner[-1]
    fetch.prepare(tests, ours)
    suites = [
        Suite(library, tests / library, args.directory / cid, ours, published, args.files)
        for library in args.libraries or fetch.LIBRARIES
    ]
    if not any(suite.files() for suite in suites):
        parser.error(f"no file with tests matches {args.files}; try --files linalg")
    for suite in suites:
        run(suite, args.cases, args.minutes, args.jobs)
    sys.exit(0 if report(suites) else 1)


if __name__ == "__main__":
    main()
