"""Checks every forecast without Polity: it solves the normal equations of all earlier readings."""

import csv
import json
import sys
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from statistics import fmean

LAGS = (1, 2, 3, 23, 24, 25)
RIDGE = 100.0


def solve(equations: list[list[float]]) -> list[float]:
    """Gauss-Jordan elimination. The matrix is positive definite, so it needs no pivoting."""
    for at in range(len(equations)):
        pivot = [value / equations[at][at] for value in equations[at]]
        equations = [
            [a - row[at] * b for a, b in zip(row, pivot, strict=True)] for row in equations
        ]
        equations[at] = pivot
    return [row[-1] for row in equations]


def errors(changes: list[float]) -> Iterator[float]:
    """The error of ridge regression at each change, fitted to those before it."""
    equations = [[RIDGE * (row == column) for column in (*LAGS, 0)] for row in LAGS]
    for at, change in enumerate(changes):
        features = [changes[at - lag] if at >= lag else 0 for lag in LAGS]
        yield change - sum(a * b for a, b in zip(solve(equations), features, strict=True))
        for row, feature in zip(equations, features, strict=True):
            for column, value in enumerate([*features, change]):
                row[column] += feature * value


def main() -> None:
    """Runs the program."""
    readings = list(csv.DictReader(Path("data/weather.csv").read_text().splitlines()))
    results = [json.loads(line) for line in Path("out/forecasts.jsonl").read_text().splitlines()]
    for station in sorted({row["station"] for row in readings}):
        temperatures = [float(row["temp_f"]) for row in readings if row["station"] == station]
        changes = [after - before for before, after in pairwise(temperatures)]
        found = [row["temp_f"] - row["predicted"] for row in results if row["station"] == station]
        pairs = zip(found, errors(changes), strict=True)
        if len(found) != len(changes) or not all(abs(a - b) < 1e-8 for a, b in pairs):
            sys.exit(f"the flow is wrong in the forecasts for {station}")
        print(
            f"equal: {len(found)} forecasts for {station}; mean error "
            f"{fmean(map(abs, found)):.2f} °F, {fmean(map(abs, changes)):.2f} without learning"
        )


main()
