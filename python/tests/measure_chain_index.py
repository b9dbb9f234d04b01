"""Gives a Litecoin node prepared blocks at a fixed rate, and times the live index. Not a test.

Usage: POLITY=PROGRAM measure_chain_index.py DIRECTORY BLOCKS TRANSACTIONS INTERVAL_MS

The bench `chain` runs it. It prints the delays of all blocks as JSON. A delay counts from when the
block was due, so a slow index cannot hide by delaying the node.
"""

import bisect
import contextlib
import hashlib
import itertools
import json
import runpy
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from private_chain import EXAMPLES, Litecoin, Namespace, Programs, start_index
from waiting import until

# From height 432 on, every block would need an extension (MWEB), which `generateblock` omits.
WITHOUT_EXTENSIONS = "-vbparams=mweb:-2:0"
WATCH_SECONDS = 0.005
# OP_2DROP OP_TRUE, after stand-ins for a signature and a key, so that nothing needs signing.
SCRIPT = b"\x6d\x51"
WITNESS = b"\x03" + b"".join(bytes([len(item)]) + item for item in [bytes(72), bytes(33), SCRIPT])


def transactions(txid: bytes) -> Iterator[str]:
    """Each has two outputs, and spends the first one of the last."""
    output = struct.pack("<Q", 0) + b"\x22\x00\x20" + hashlib.sha256(SCRIPT).digest()
    version, lock_time = struct.pack("<I", 2), bytes(4)
    while True:
        body = b"\x01" + txid + bytes(5) + b"\xff" * 4 + b"\x02" + output * 2
        txid = hashlib.sha256(hashlib.sha256(version + body + lock_time).digest()).digest()
        yield (version + b"\x00\x01" + body + WITNESS + lock_time).hex()


def connect(node: Litecoin) -> Any:
    """The example's client, which unlike `litecoin-cli` needs no process for each call."""
    client = runpy.run_path(str(EXAMPLES / "streams/blocks/follow.py"))["Node"]
    return client("litecoin", node.url, node.cookie)


def prepare(
    miner: Litecoin, node: Litecoin, count: int, size: int, blocks: Path
) -> list[list[str]]:
    """Writes a line of hex for each block after the node's chain, and returns their txids."""
    address = miner("decodescript", SCRIPT.hex())["segwit"]["addresses"][0]
    [first] = miner("generatetoaddress", 1, address)
    supply = transactions(bytes.fromhex(miner("getblock", first)["tx"][0])[::-1])
    # A reward can be spent after 100 blocks.
    miner.mine(100)
    node.meet(miner)
    rpc, txids = connect(miner), []
    with blocks.open("w") as file:
        for _ in range(count):
            # The reward is a transaction too.
            batch = list(itertools.islice(supply, size - 1))
            name = rpc.call(dict, "generateblock", miner.address, batch)["hash"]
            print(rpc.call(str, "getblock", name, 0), file=file)
            txids.append(rpc.call(dict, "getblock", name)["tx"])
    return txids


def submit(rpc: Any, block: str) -> None:
    """Returns when the node has accepted a block and handed it out again."""
    rpc.call(type(None), "submitblock", block)
    assert rpc.call(str, "getblock", rpc.call(str, "getbestblockhash"), 0) == block


def watch(index: Path, done: threading.Event) -> list[tuple[int, float]]:
    """Each new size of the index, with its time. Reading the rows now would slow the flow."""
    sizes = [(0, 0.0)]
    while True:
        is_last = done.wait(WATCH_SECONDS)
        if (size := index.stat().st_size) != sizes[-1][0]:
            sizes.append((size, time.monotonic()))
        if is_last:
            return sizes


def has_reached(index: Path, txid: str) -> bool:
    if not index.exists():
        return False
    with index.open("rb") as file:
        file.seek(max(0, index.stat().st_size - 500))
        tail = file.read()
    return txid.encode() in tail and tail.endswith(b"\n")


def check(index: Path, txids: list[list[str]]) -> list[int]:
    """Checks that the index has each transaction once, and returns where each block ends in it."""
    ends = []
    with index.open("rb") as file:
        for number, expected in enumerate(txids):
            found = [json.loads(row)["txid"] for row in itertools.islice(file, len(expected))]
            assert found == expected, f"the index differs from the node in block {number}"
            ends.append(file.tell())
        assert not file.read(), "the index has more rows than the chain"
    return ends


def measure(programs: Programs, count: int, size: int, interval_ms: int) -> dict[str, list[float]]:
    def until_indexed(txid: str) -> None:
        until(
            lambda: has_reached(index, txid), lambda: programs.polity("stream", "explain", "live")
        )

    miner, node = (Litecoin(programs, port, WITHOUT_EXTENSIONS) for port in (20000, 20010))
    prepared = programs.directory / "blocks"
    # One more block lets the flow start and compile its stage before the clock runs.
    txids = prepare(miner, node, count + 1, size, prepared)
    miner("stop")
    programs.processes[0].wait()
    index = start_index(programs, node, int(node("getblockcount")) + 1)
    rpc, done, answered = connect(node), threading.Event(), []
    with prepared.open() as blocks, ThreadPoolExecutor() as pool:
        submit(rpc, next(blocks).strip())
        until_indexed(txids[0][-1])
        watching, start = pool.submit(watch, index, done), time.monotonic()
        due = [start + number * interval_ms / 1000 for number in range(1, count + 1)]
        try:
            for at, block in zip(due, blocks, strict=True):
                time.sleep(max(0, at - time.monotonic()))
                submit(rpc, block.strip())
                answered.append(time.monotonic())
            until_indexed(txids[-1][-1])
        finally:
            done.set()
    sizes = watching.result()
    indexed = [sizes[bisect.bisect_left(sizes, (end, 0.0))][1] for end in check(index, txids)[1:]]
    return {
        name: [1000 * (end - at) for at, end in zip(due, ends, strict=True)]
        for name, ends in [("node_ms", answered), ("index_ms", indexed)]
    }


def main(directory: str, *arguments: str) -> int:
    """Runs this program again in a namespace, where it reaches the nodes' ports."""
    if directory == "--inside":
        print(json.dumps(measure(Programs(Path.cwd()), *map(int, arguments))))
        return 0
    with contextlib.ExitStack() as stack:
        namespace = Namespace(stack, Path(directory).resolve())
        again = [sys.executable, str(Path(__file__).resolve()), "--inside", *arguments]
        return subprocess.run([*namespace.prefix, *again]).returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
