"""Sends lines to a flow at a fixed rate, and prints the milliseconds until each result is read.

Usage: latency.py DATA FLOW LINES_PER_SECOND SECONDS IS_EARLY

A line's time counts from when it was due, so a slow answer cannot hide by delaying the sender.
"""

import json
import re
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

DATA, FLOW = Path(sys.argv[1]), sys.argv[2]
RATE, SECONDS, IS_EARLY = map(int, sys.argv[3:])
# The lines of the first second do not count.
LINES = RATE * (SECONDS + 1)
PERIOD_SECONDS = 0.005
ADDRESS = re.findall(r"127[0-9.:]+", (DATA / "api.json").read_text())[0]
HEADERS = {
    "authorization": f"Bearer {(DATA / 'api.token').read_text().strip()}",
    "content-type": "application/json",
}


def call(connection: HTTPConnection, method: str, path: str, body: Any = None) -> Any:
    """Sends a request about the flow, and returns the answer."""
    content = None if body is None else json.dumps(body).encode()
    connection.request(method, f"/v1/flows/{FLOW}/{path}", content, HEADERS)
    response = connection.getresponse()
    answer = response.read()
    if response.status != 200:
        raise RuntimeError(f"{method} {path}: {response.status} {answer!r}")
    return json.loads(answer)


def send(start: float, stop: threading.Event) -> None:
    """Sends all lines that are due, one request after the other."""
    connection = HTTPConnection(ADDRESS, timeout=60)
    sent = 0
    while sent < LINES and not stop.wait(start + sent / RATE + PERIOD_SECONDS - time.monotonic()):
        due = min(LINES, int((time.monotonic() - start) * RATE))
        text = "".join(f'{{"sensor":{line % 100},"line":{line}}}\n' for line in range(sent, due))
        call(connection, "POST", "sources/events", {"text": text})
        sent = due


def main() -> None:
    """Runs the program."""
    connection = HTTPConnection(ADDRESS, timeout=60)
    query = "wait_ms=1000" if IS_EARLY else "wait_ms=1000&agreed=true"
    arrivals: list[tuple[float, str]] = []
    start, stop, after = time.monotonic(), threading.Event(), 0
    with ThreadPoolExecutor(1) as pool:
        sender = pool.submit(send, start, stop)
        try:
            while after < LINES:
                page = call(connection, "GET", f"streams/result?after={after}&{query}")
                arrivals += [(time.monotonic() - start, batch["text"]) for batch in page["batches"]]
                after = page["after"]
                if sender.done():
                    sender.result()
        finally:
            stop.set()
    lines = [(json.loads(line)["line"], at) for at, text in arrivals for line in text.splitlines()]
    if [number for number, _ in lines] != list(range(LINES)):
        sys.exit("the results are not those of the lines that were sent")
    print(json.dumps([round((at - number / RATE) * 1e3, 2) for number, at in lines[RATE:]]))


main()
