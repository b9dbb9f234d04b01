"""The stage of `examples/streams/learning`, run in steps as a flow runs it."""

import csv
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

EXAMPLES = Path(__file__).parents[2] / "examples"
LINES_PER_STEP = 1000


def test_the_forecast_learns_across_steps_and_equals_a_batch_regression(tmp_path):
    def run(script, stdin=""):
        return subprocess.run(
            [sys.executable, EXAMPLES / "streams/learning" / script],
            input=stdin,
            stdout=subprocess.PIPE,
            encoding="utf-8",
            cwd=tmp_path,
            env={**os.environ, "EXAMPLE_DATA": str(tmp_path), "PYTHONUTF8": "1"},
            check=True,
        ).stdout

    for week in EXAMPLES.glob("data/[JL]*-W2?.csv"):
        shutil.copy(week, tmp_path)
    run("fetch.py")
    rows = csv.DictReader((tmp_path / "data/weather.csv").read_text().splitlines())
    lines = [json.dumps({**row, "temp_f": float(row["temp_f"])}) + "\n" for row in rows]
    steps = [lines[at : at + LINES_PER_STEP] for at in range(0, len(lines), LINES_PER_STEP)]
    assert len(steps) > 2
    (tmp_path / "out").mkdir()
    forecasts = "".join(run("forecast.py", "".join(step)) for step in steps)
    (tmp_path / "out/forecasts.jsonl").write_text(forecasts)

    # It fails unless every forecast equals that of a model fitted to all earlier readings.
    report = run("compare.py")
    errors = re.findall(r"for (\w+); mean error (\S+) °F, (\S+) without learning", report)
    assert [station for station, _, _ in errors] == ["JFK", "LGA"]
    assert all(float(learned) < float(naive) for _, learned, naive in errors), report
