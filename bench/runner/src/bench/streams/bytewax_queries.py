"""Four queries of Nexmark in Bytewax, with one worker and without recovery.

Usage: bytewax_queries.py QUERY EVENTS RESULT
"""

import json
import sys
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import bytewax.operators as op
import bytewax.operators.windowing as win
from bytewax.connectors.files import FileSink, FileSource
from bytewax.dataflow import Dataflow
from bytewax.testing import run_main

EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
# Bytewax moves watermarks with the system's clock. With a frozen one, no event becomes late.
CLOCK: Any = win.EventClock(
    lambda event: datetime.fromtimestamp(event["date_time"] / 1000, timezone.utc),
    # The join gets its two sides batch by batch, and so out of order.
    wait_for_system_duration=timedelta(seconds=1),
    now_getter=lambda: EPOCH,
    to_system_utc=lambda _: None,
)
TUMBLING = win.TumblingWindower(timedelta(seconds=10), EPOCH)
SLIDING = win.SlidingWindower(timedelta(seconds=10), timedelta(seconds=2), EPOCH)


def of_type(name: str, events: Any) -> Any:
    """The events of one type."""
    return op.filter(name, events, lambda event: event["type"] == name)


def q1(events: Any) -> Any:
    """Bids in another currency."""

    def convert(bid: Any) -> Any:
        return {
            "auction": bid["auction"],
            "bidder": bid["bidder"],
            "price": bid["price"] * 0.908,
            "date_time": bid["date_time"],
        }

    return op.map("convert", of_type("bid", events), convert)


def q5(events: Any) -> Any:
    """The auction with most bids in each sliding window."""

    def row(item: Any) -> Any:
        auction, (window, count) = item
        return str(window), {"start": window * 2, "auction": int(auction), "count": count}

    def hotter(one: Any, other: Any) -> Any:
        return min(one, other, key=lambda row: (-row["count"], str(row["auction"])))

    bids = op.key_on("auction", of_type("bid", events), lambda bid: str(bid["auction"]))
    counts = win.fold_window(
        "count", bids, CLOCK, SLIDING, int, lambda count, _: count + 1, int.__add__, ordered=False
    )
    return op.key_rm("rows", op.reduce_final("hottest", op.map("row", counts.down, row), hotter))


def q7(events: Any) -> Any:
    """The highest bid in each window."""

    def row(item: Any) -> Any:
        _, (window, bid) = item
        return {"start": window * 10} | {name: bid[name] for name in ("auction", "bidder", "price")}

    bids = op.key_on("all", of_type("bid", events), lambda _: "all")
    highest = win.max_window("highest", bids, CLOCK, TUMBLING, lambda bid: bid["price"])
    return op.map("row", highest.down, row)


def q8(events: Any) -> Any:
    """Users who open an auction in the window in which they register."""

    def row(item: Any) -> Any:
        _, (window, (person, auction)) = item
        if person is None or auction is None:
            return None
        return {"start": window * 10, "person": person["id"], "name": person["name"]}

    persons = op.key_on("id", of_type("person", events), lambda person: str(person["id"]))
    auctions = op.key_on("seller", of_type("auction", events), lambda sale: str(sale["seller"]))
    pairs = win.join_window("join", CLOCK, TUMBLING, persons, auctions, ordered=False)
    return op.filter_map("row", pairs.down, row)


def main() -> None:
    """Runs the program."""
    query, source, result = sys.argv[1:]
    flow = Dataflow("nexmark")
    events = op.map("parse", op.input("read", flow, FileSource(source)), json.loads)
    rows = {"q1": q1, "q5": q5, "q7": q7, "q8": q8}[query](events)
    Path(result).touch()
    lines = op.map("format", rows, lambda row: ("all", json.dumps(row)))
    op.output("write", lines, FileSink(Path(result)))
    run_main(flow)


main()
