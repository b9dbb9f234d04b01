"""Writes data/weather.csv with the temperatures of examples/data, in the order of time."""

import csv
import os
import sys
from pathlib import Path


def main() -> None:
    """Runs the program."""
    source = Path(os.environ.get("EXAMPLE_DATA", "../../data"))
    readings = sorted(
        (row["time_utc"], path.name[:3], row["temp_f"])
        for path in source.glob("*.csv")
        for row in csv.DictReader(path.read_text().splitlines())
        if row["temp_f"] != "NA"
    )
    if not readings:
        sys.exit(f"{source} has no readings; set EXAMPLE_DATA to the directory examples/data")
    Path("data").mkdir(exist_ok=True)
    with Path("data/weather.csv").open("w") as file:
        csv.writer(file, lineterminator="\n").writerows([("time", "station", "temp_f"), *readings])
    print(f"{len(readings)} readings")


main()
