"""Checks the results of the flow without Polity: in SQL, and with a plain loop for the rule."""

import csv
import json
import sqlite3
import sys
from collections import defaultdict
from pathlib import Path
from typing import Any

# `overdue` is how far the watermark was past the end of a flight's hour when the flight arrived.
ARRIVALS = """
    create table arrivals as
    select *, rowid as number, strftime('%Y-%m-%dT%H:00:00Z', scheduled) as start,
        coalesce(max(second) over before - 1800 - (second / 3600 + 1) * 3600, -1) as overdue
    from (select *, rowid, cast(strftime('%s', scheduled) as integer) as second from flights)
    window before as (order by rowid rows between unbounded preceding and 1 preceding)
"""
HOURS = """
    select origin, start, count(*), avg(delay), max(delay)
    from arrivals where overdue < 7200 group by origin, start
"""
UPDATES = "select count(*) from arrivals where overdue >= 0 and overdue < 7200"
TOO_LATE = "select flight, scheduled from arrivals where overdue >= 7200 order by number"
VERY_LATE = """
    select origin, flight, cast(strftime('%s', departed) as integer)
    from arrivals where delay >= 180 order by number
"""


def read_lines(path: str) -> list[Any]:
    """The objects in a file."""
    return [json.loads(line) for line in Path(path).read_text().splitlines()]


def require(holds: bool, what: str) -> None:
    """Ends the program if a result is wrong."""
    if not holds:
        sys.exit(f"the flow is wrong in {what}")


def jams(database: sqlite3.Connection) -> list[list[str]]:
    """The flights of each jam. No flight is in two of them."""
    found = []
    recent: dict[str, list[tuple[str, int]]] = defaultdict(list)
    for origin, flight, second in database.execute(VERY_LATE):
        recent[origin] = [other for other in recent[origin] if second - other[1] <= 1800]
        recent[origin].append((flight, second))
        if len(recent[origin]) == 5:
            found.append([name for name, _ in recent.pop(origin)])
    return found


def main() -> None:
    """Runs the program."""
    database = sqlite3.connect(":memory:")
    database.execute("create table flights(departed, scheduled, origin, dest, flight, delay int)")
    rows = csv.reader(Path("data/flights.csv").read_text().splitlines()[1:])
    database.executemany("insert into flights values (?, ?, ?, ?, ?, ?)", rows)
    database.execute(ARRIVALS)

    results = read_lines("out/hours.jsonl")
    # An update replaces the earlier result for its airport and hour.
    latest = {
        (hour["origin"], hour["start"]): (hour["count"], hour["mean_delay"], hour["max_delay"])
        for hour in results
    }
    require(latest == {row[:2]: row[2:] for row in database.execute(HOURS)}, "the hours")
    updates = sum("update" in hour for hour in results)
    require((updates,) == database.execute(UPDATES).fetchone(), "the number of updates")
    late = [(flight["flight"], flight["scheduled"]) for flight in read_lines("out/too-late.jsonl")]
    require(late == database.execute(TOO_LATE).fetchall(), "the flights that came too late")
    found = [[flight["flight"] for flight in jam["lines"]] for jam in read_lines("out/jams.jsonl")]
    require(found == jams(database), "the jams")
    print(f"equal: {len(latest)} hours, {updates} updates, {len(late)} too late, {len(found)} jams")


main()
