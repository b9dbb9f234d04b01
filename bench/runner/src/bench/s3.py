"""The client of the bench `s3`. It signs before the clock starts, and uses bare sockets."""

import hashlib
import hmac
import json
import os
import random
import socket
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor

CLIENTS = 16
ROUNDS = 3
SERVER = json.loads(os.environ["S3_SERVER"])
HOST = SERVER["url"].removeprefix("http://")
BUCKET = sys.argv[1]


def signed(method: str, path: str, query: str = "", length: int = 0) -> bytes:
    """The head of a request. As with rclone, the signature does not cover the content."""
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    scope, names = f"{now[:8]}/us-east-1/s3/aws4_request", "host;x-amz-content-sha256;x-amz-date"
    headers = [f"host:{HOST}", "x-amz-content-sha256:UNSIGNED-PAYLOAD", f"x-amz-date:{now}"]
    request = "\n".join([method, path, query, *headers, "", names, "UNSIGNED-PAYLOAD"])
    text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
    key = f"AWS4{SERVER['secret_access_key']}".encode()
    for part in [*scope.split("/"), text]:
        key = hmac.digest(key, part.encode(), "sha256")
    headers.append(
        f"authorization:AWS4-HMAC-SHA256 Credential={SERVER['access_key_id']}/{scope}, "
        f"SignedHeaders={names}, Signature={key.hex()}"
    )
    line = f"{method} {path}{query and '?'}{query} HTTP/1.1"
    return "\r\n".join([line, *headers, f"content-length:{length}", "", ""]).encode()


class Connection:
    """Stays open for many requests."""

    def __init__(self) -> None:
        host, port = HOST.split(":")
        self.socket = socket.create_connection((host, int(port)))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.reader = self.socket.makefile("rb")

    def ask(self, head: bytes, body: bytes = b"") -> bytes:
        """The body of the answer, which must be a success."""
        self.socket.sendall(head)
        if body:
            self.socket.sendall(body)
        status, length = self.reader.readline(), 0
        while line := self.reader.readline().strip().lower():
            if line.startswith(b"content-length:"):
                length = int(line.partition(b":")[2])
        answer = self.reader.read(length)
        assert status.startswith(b"HTTP/1.1 200"), (status, answer)
        return answer


def rate(method: str, objects: dict[str, bytes]) -> float:
    """Bytes a second. Every object that is read is compared with what was written."""
    requests = []
    for path, content in objects.items():
        body, expected = (content, b"") if method == "PUT" else (b"", content)
        requests.append((signed(method, path, length=len(body)), body, expected))
    pending = iter(requests)

    def work(connection: Connection) -> None:
        for head, body, expected in pending:
            assert connection.ask(head, body) == expected

    connections = [Connection() for _ in range(CLIENTS)]
    start = time.perf_counter()
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(work, connections))
    return sum(map(len, objects.values())) / (time.perf_counter() - start)


def transfer(size: int, count: int) -> dict[str, float]:
    """The content is random, so no server can compress or share it. A first round warms up."""
    rates: dict[str, list[float]] = {"PUT": [], "GET": []}
    for number in [CLIENTS] + [count] * ROUNDS:
        objects = {f"/{BUCKET}/{os.urandom(8).hex()}": os.urandom(size) for _ in range(number)}
        for method, measured in rates.items():
            measured.append(rate(method, objects))
    return {method: statistics.median(measured[1:]) for method, measured in rates.items()}


def list_pages(keys: int, pages: int) -> list[float]:
    """Milliseconds for each page."""
    connection, times = Connection(), []
    for after in random.sample(range(keys - 1000), pages):
        query = f"encoding-type=url&list-type=2&start-after=many%2F{after:08}"
        head = signed("GET", f"/{BUCKET}", query)
        start = time.perf_counter()
        page = connection.ask(head)
        times.append((time.perf_counter() - start) * 1000)
        assert page.count(b"<Key>") == 1000
    return times


measure = transfer if sys.argv[2] == "transfer" else list_pages
print(json.dumps(measure(int(sys.argv[3]), int(sys.argv[4]))))
