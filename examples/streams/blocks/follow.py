"""A source that follows the best chain of Zebra, zcashd or Litecoin Core by JSON-RPC.

It prints a line with `coin`, `network`, `height` and `hex` for each block, and `UNDO N` when the
node has replaced the last N blocks. It never exits with 0, which would end the source.
"""

import argparse
import base64
import codecs
import hashlib
import http.client
import json
import os
import select
import sqlite3
import sys
from pathlib import Path
from typing import Any, TypeVar
from urllib.parse import urlsplit

# A flow can undo 1,000 batches, and each batch has at least one block.
MAX_UNDO = 1000
# Far more than the lines that an undo reaches, plus those that the flow has not accepted yet.
JOURNAL_LINES = 100_000
# After this many failures in a row the source exits, and the flow shows why and runs it again.
ATTEMPTS = 3
TIMEOUT_SECONDS = 30
# A Litecoin block has up to 26 MB with its extension, and twice that as hex.
MAX_ANSWER_BYTES = 64 << 20
# The rest of a longer block is part of its extension, which the stage skips. It is not printed,
# because a line of a flow has at most 16 MiB.
MAX_PRINTED_BYTES = 4 << 20
# Zcash's includes the Equihash solution of the main and the test network.
HEADER_BYTES = {"zcash": 1487, "litecoin": 80}
RPC_IN_WARMUP = -28
REBUILD = "move the index away and run: polity stream run --restart live.toml"

T = TypeVar("T")


class RetryError(Exception):
    """A failure that may go away by itself."""


class Node:
    """The JSON-RPC interface of the chain's node."""

    def __init__(self, coin: str, url: str, credentials: Path | None) -> None:
        parts = urlsplit(url)
        if "@" in url:
            raise ValueError("put USER:PASSWORD into a file, and name that with --credentials")
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ValueError("write it as http://HOST:PORT")
        kind = http.client.HTTPConnection if parts.scheme == "http" else http.client.HTTPSConnection
        self.connection = kind(parts.hostname, parts.port, timeout=TIMEOUT_SECONDS)
        self.path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
        self.name = f"the chain's node at {parts.netloc}"
        self.coin = coin
        self.credentials = credentials

    def headers(self) -> dict[str, str]:
        """Reads the credentials for each request, because each start of a node changes them."""
        headers = {"Content-Type": "application/json"}
        if self.credentials:
            try:
                secret = self.credentials.read_bytes().removeprefix(codecs.BOM_UTF8).strip()
            except OSError as error:
                raise RetryError(
                    f"cannot read {self.credentials}: {error.strerror}. "
                    "Start the chain's node, which writes its cookie, or correct --credentials"
                ) from error
            headers["Authorization"] = "Basic " + base64.b64encode(secret).decode()
        return headers

    def exchange(self, body: str) -> tuple[int, bytes]:
        """One attempt, on the open connection or else on a new one."""
        self.connection.request("POST", self.path, body, self.headers())
        with self.connection.getresponse() as response:
            return response.status, response.read(MAX_ANSWER_BYTES)

    def post(self, body: str) -> tuple[int, bytes]:
        """The status and the body of the answer to a request."""
        try:
            # zcashd closes a connection that is idle for 30 s, which shows only at its next use.
            if self.connection.sock is not None:
                try:
                    return self.exchange(body)
                except OSError as error:
                    if isinstance(error, TimeoutError):
                        raise
                    self.connection.close()
            return self.exchange(body)
        except ConnectionResetError as error:
            raise RetryError(
                f"{self.name} closed the connection without an answer. "
                "Zebra does that if --credentials does not name its current cookie"
            ) from error
        except (OSError, http.client.HTTPException) as error:
            raise RetryError(
                f"{self.name} does not answer: {error!r:.100}. Start it, or correct --url"
            ) from error

    def call(self, kind: type[T], method: str, *params: Any) -> T:
        """The result of a method, which must have the type `kind`."""
        request = {"jsonrpc": "1.0", "id": 0, "method": method, "params": params}
        status, body = self.post(json.dumps(request))
        if len(body) == MAX_ANSWER_BYTES:
            raise RetryError(f"{self.name} sent too long an answer to {method}. Check --url")
        if status in (401, 403):
            raise RetryError(
                f"{self.name} denies access (HTTP {status}). "
                "--credentials must name its cookie, or a file with USER:PASSWORD"
            )
        # An error comes with status 500 from zcashd, and with 200 from Zebra.
        try:
            answer = json.loads(body)
        except ValueError:
            answer = None
        match answer:
            case {"error": {"code": code, "message": message}} if code == RPC_IN_WARMUP:
                raise RetryError(f"{self.name} is still starting: {message!s:.100}")
            case {"error": {"code": code, "message": message}}:
                raise RetryError(f"{self.name} fails in {method}: {message!s:.100} (code {code})")
            case {"result": result} if isinstance(result, kind):
                return result
        raise RetryError(f"{self.name} has no result for {method}: HTTP {status}, {body[:60]!r}")

    def tip(self) -> tuple[str, int]:
        """The name of the network, and the height of its best chain."""
        match self.call(dict, "getblockchaininfo"):
            case {"chain": str(network), "blocks": int(height)}:
                return network, height
        raise RetryError(
            f"{self.name} names no chain and height. Is it a {self.coin.title()} node?"
        )

    def hash_at(self, height: int) -> str:
        """The hash of a block of the best chain."""
        return self.call(str, "getblockhash", height)

    def block_at(self, height: int) -> bytes:
        """A block of the best chain. Verbosity 0 asks for hex."""
        name = str(height) if self.coin == "zcash" else self.hash_at(height)
        try:
            block = bytes.fromhex(self.call(str, "getblock", name, 0))
        except ValueError:
            block = b""
        if len(block) <= HEADER_BYTES[self.coin]:
            raise RetryError(
                f"{self.name} sent no {self.coin.title()} block for height {height}. Check --coin"
            )
        return block


class Journal:
    """The height of the printed chain after each line, with the hash if the line is a block.

    The flow tells a new run only how many lines it has accepted. The node cannot say which blocks
    those were, so each line is on disk here before it is printed.
    """

    def __init__(self, path: str, accepted: int) -> None:
        self.lines = accepted
        self.database = sqlite3.connect(path, timeout=1)
        # The lock keeps a second run out until this process ends.
        self.database.executescript("""
            PRAGMA locking_mode = EXCLUSIVE;
            PRAGMA journal_mode = WAL;
            PRAGMA synchronous = FULL;
            CREATE TABLE IF NOT EXISTS lines (number INTEGER PRIMARY KEY, height INT, hash TEXT);
            CREATE INDEX IF NOT EXISTS heights ON lines (height);
        """)
        if accepted and self.height() is None:
            sys.exit(f"{path} lacks line {accepted}, which the flow has. Put it back, or {REBUILD}")
        with self.database:
            self.database.execute("DELETE FROM lines WHERE number > ?", [accepted])

    def value(self, query: str, *params: int) -> Any:
        """The first value that a query finds, or None."""
        rows = self.database.execute(query, params).fetchall()
        return rows[0][0] if rows else None

    def height(self) -> int | None:
        """The height after the last line."""
        height: int | None = self.value("SELECT height FROM lines WHERE number = ?", self.lines)
        return height

    def max_height(self) -> int:
        """The greatest height that the printed chain has had."""
        return int(self.value("SELECT max(height) FROM lines"))

    def hash_at(self, height: int) -> str | None:
        """The hash of the latest block that was printed for a height."""
        query = "SELECT hash FROM lines WHERE height = ? AND hash NOT NULL ORDER BY number DESC"
        found: str | None = self.value(query, height)
        return found

    def add(self, height: int, block_hash: str | None) -> None:
        """Records the next line."""
        self.lines += 1
        with self.database:
            row = [self.lines, height, block_hash]
            self.database.execute("INSERT INTO lines VALUES (?, ?, ?)", row)
            oldest = [self.lines - JOURNAL_LINES]
            self.database.execute("DELETE FROM lines WHERE number <= ?", oldest)


class Follower:
    """Keeps the printed chain equal to the node's."""

    def __init__(self, node: Node, journal: Journal, options: argparse.Namespace) -> None:
        self.node = node
        self.journal = journal
        self.network: str = options.network
        self.start: int = options.start
        self.max_undo: int = options.max_undo
        # A flow shows a problem only between two runs, so a run that starts in an outage is short.
        self.failures = ATTEMPTS - 1

    def height(self) -> int:
        """The height of the printed chain; one below the start if it is empty."""
        height = self.journal.height()
        return self.start - 1 if height is None else height

    def emit(self, line: str, height: int, block_hash: str | None) -> None:
        """Prints a line, after which the chain has this height."""
        self.journal.add(height, block_hash)
        print(line, flush=True)
        self.failures = 0

    def is_orphaned(self, height: int) -> bool:
        """Whether the node has another block than the printed one at a height."""
        printed = self.journal.hash_at(height)
        return printed is not None and printed != self.node.hash_at(height)

    def undo_orphans(self, node_height: int) -> None:
        """Takes back the blocks above the last one that both chains share."""
        shared = top = min(self.height(), node_height)
        while self.is_orphaned(shared):
            # The flow forgets old batches as the chain grows, and an undo brings none back.
            if shared <= self.journal.max_height() - self.max_undo:
                sys.exit(
                    f"{self.node.name} has replaced block {shared}, but the flow can undo only "
                    f"{self.max_undo} blocks. Check that the node is on the right chain. "
                    f"If it is, {REBUILD}"
                )
            shared -= 1
        if shared < top:
            # The node may have returned to the printed chain during the search.
            if not self.is_orphaned(shared + 1):
                raise RetryError(f"{self.node.name} keeps changing block {shared + 1}")
            self.emit(f"UNDO {self.height() - shared}", shared, None)

    def catch_up(self) -> None:
        """Prints what has changed in the node's chain."""
        network, node_height = self.node.tip()
        if network != self.network:
            sys.exit(f"{self.node.name} is on the network {network!r}. Correct --url or --network")
        self.undo_orphans(node_height)
        # A node that lacks blocks and has no others in their place is usually synchronising.
        if node_height < self.height():
            raise RetryError(
                f"{self.node.name} has reached only block {node_height}. "
                f"The flow goes on when the node has block {self.height() + 1}"
            )
        for height in range(self.height() + 1, node_height + 1):
            block = self.node.block_at(height)
            if height > self.start and block[4:36][::-1].hex() != self.journal.hash_at(height - 1):
                raise RetryError(f"block {height} of {self.node.name} does not follow the last one")
            header = block[: HEADER_BYTES[self.node.coin]]
            block_hash = hashlib.sha256(hashlib.sha256(header).digest()).digest()
            place = {"coin": self.node.coin, "network": network, "height": height}
            line = json.dumps({**place, "hex": block[:MAX_PRINTED_BYTES].hex()})
            self.emit(line, height, block_hash[::-1].hex())

    def run(self, poll_seconds: float) -> None:
        """Follows the chain until nobody reads stdout."""
        # A run that outlives a killed Polity must release the journal, also while no block comes.
        closed = select.poll()
        closed.register(sys.stdout, select.POLLERR)
        while True:
            try:
                self.catch_up()
                self.failures = 0
            except RetryError as error:
                self.node.connection.close()
                self.failures += 1
                if self.failures == ATTEMPTS:
                    sys.exit(str(error))
            if closed.poll(poll_seconds * 1000):
                raise BrokenPipeError


def main() -> None:
    """Runs the program."""
    parser = argparse.ArgumentParser(description=__doc__, usage="%(prog)s --url URL [OPTIONS]")
    add = parser.add_argument
    add("--url", required=True, help="the node's RPC address, such as http://127.0.0.1:8232")
    add("--credentials", metavar="FILE", help="the node's cookie, or a file with USER:PASSWORD")
    add("--coin", choices=HEADER_BYTES, default="zcash", help="default: zcash")
    add("--network", choices=["main", "test", "regtest"], default="main", help="default: main")
    add("--start", type=int, default=0, metavar="HEIGHT", help="the first block; default: 0")
    add("--poll", type=float, default=1, metavar="SECONDS", help="between polls; default: 1")
    add("--max-undo", type=int, default=MAX_UNDO, metavar="BLOCKS", help=f"default: {MAX_UNDO}")
    options = parser.parse_args()
    if options.start < 0 or not 0 < options.poll <= 3600 or not 0 <= options.max_undo <= MAX_UNDO:
        parser.error(f"use --start from 0, --poll above 0 up to 3600, --max-undo up to {MAX_UNDO}")
    if (options.coin, options.network) == ("zcash", "regtest"):
        parser.error("--network=regtest needs --coin=litecoin")
    credentials = options.credentials and Path(options.credentials).expanduser()
    try:
        node = Node(options.coin, options.url, credentials)
    except (ValueError, http.client.InvalidURL) as error:
        parser.error(f"--url: {error}")
    # A run by hand must not touch the journal of a flow.
    path, accepted = ":memory:", os.environ.get("POLITY_ACCEPTED_LINES")
    if accepted is not None:
        path = f"{os.environ['POLITY_FLOW']}.{os.environ['POLITY_PART']}.journal"
    try:
        Follower(node, Journal(path, int(accepted or 0)), options).run(options.poll)
    except sqlite3.Error as error:
        sys.exit(
            f"cannot use {path}: {error}. A lock means that another run of this source has it. "
            f"If it is damaged, delete it, {REBUILD}"
        )
    except (BrokenPipeError, KeyboardInterrupt):
        # A normal exit would flush the closed stdout, and complain.
        os._exit(1)


if __name__ == "__main__":
    main()
