"""Counts the trips of each vendor, line by line."""

from pathlib import Path


def _main() -> None:
    counts: dict[str, int] = {}
    with Path("trips.csv").open(encoding="utf-8") as table:
        next(table)
        for line in table:
            vendor = line.partition(",")[0]
            counts[vendor] = counts.get(vendor, 0) + 1
    print(sorted(counts.items()))


_main()
