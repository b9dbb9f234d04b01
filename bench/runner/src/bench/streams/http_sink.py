"""Appends lines to a file at a fixed rate, and receives them slowly from a flow's HTTP sink.

Usage: http_sink.py FLOW_FILE LINES_PER_SECOND SECONDS ANSWER_MS COMMAND...

COMMAND starts the flow. Prints the milliseconds from when each line was due until its answer.
"""

import json
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

FLOW = Path(sys.argv[1])
RATE, SECONDS, ANSWER_MS = map(int, sys.argv[2:5])
# The lines of the first second do not count.
LINES = RATE * (SECONDS + 1)
PERIOD_SECONDS = 0.005
ARRIVALS: list[tuple[float, bytes]] = []
HAS_ALL = threading.Event()


class Receiver(BaseHTTPRequestHandler):
    """Takes the same time for each request."""

    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        """Keeps the body."""
        body = self.rfile.read(int(self.headers["Content-Length"]))
        time.sleep(ANSWER_MS / 1e3)
        ARRIVALS.append((time.monotonic(), body))
        self.send_response_only(204)
        self.end_headers()
        if int(self.headers["Polity-First-Line"]) + body.count(b"\n") > LINES:
            HAS_ALL.set()


def main() -> None:
    """Runs the program."""
    server = ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    log = FLOW.with_suffix(".log")
    FLOW.write_text(
        f"source.events.from = '{log.name}'\n"
        f"sink.out = {{ in = 'events', to = 'http://127.0.0.1:{server.server_port}' }}\n"
    )
    with log.open("w") as file:
        subprocess.run(sys.argv[5:], check=True, stdout=sys.stderr)
        start, sent = time.monotonic(), 0
        while sent < LINES:
            time.sleep(PERIOD_SECONDS)
            due = min(LINES, int((time.monotonic() - start) * RATE))
            file.writelines(f'{{"sensor":{n % 100},"line":{n}}}\n' for n in range(sent, due))
            file.flush()
            sent = due
    if not HAS_ALL.wait(120) or b"".join(body for _, body in ARRIVALS) != log.read_bytes():
        sys.exit("the receiver did not get each line once")
    times = [at - start for at, body in ARRIVALS for _ in body.splitlines()]
    print(json.dumps([round((times[n] - n / RATE) * 1e3, 2) for n in range(RATE, LINES)]))


main()
