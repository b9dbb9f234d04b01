"""Step 1: turns one file of weekly CO2 readings into monthly means."""

import csv
import sys
from collections import defaultdict
from pathlib import Path

# A single week says too little about its month.
MIN_WEEKS = 2

path = Path(sys.argv[1])
weeks = defaultdict(list)
with path.open(newline="", encoding="utf-8-sig") as raw:
    for row in csv.DictReader(raw):
        if row["co2"]:
            weeks[int(row["date"][:4]), int(row["date"][4:6])].append(float(row["co2"]))

with Path("monthly.csv").open("w") as monthly:
    print("year,month,co2_ppm", file=monthly)
    for (year, month), readings in sorted(weeks.items()):
        if len(readings) >= MIN_WEEKS:
            print(f"{year},{month},{sum(readings) / len(readings):.2f}", file=monthly)
