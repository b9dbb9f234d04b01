"""Checks the results of the flow without Polity and without the code of its stage.

It reads the blocks by a table of their layout. It computes no id of a transaction: the ids in the
index are right if they give the Merkle root in the header of their block.
"""

import hashlib
import io
import json
import sys
from collections import Counter
from pathlib import Path
from typing import Any

# After the first four bytes: a number of bytes, "T" for the transparent inputs and outputs, or a
# list as its name and the size of an item.
LAYOUTS: dict[int, list[Any]] = {
    1: ["T", 4],
    2: ["T", 4, ("sprout", 1802)],
    3: [4, "T", 8, ("sprout", 1802)],
    4: [4, "T", 16, ("spends", 384), ("notes", 948), ("sprout", 1698)],
    5: [16, "T", ("spends", 96), ("notes", 756)],
}


def read_lines(path: str) -> list[Any]:
    """The objects in a file."""
    return [json.loads(line) for line in Path(path).read_text().splitlines()]


def number(file: io.BytesIO, size: int = 0) -> int:
    """An integer of this size, or of variable size."""
    value = int.from_bytes(file.read(size or 1), "little")
    return value if size or value < 253 else number(file, {253: 2, 254: 4, 255: 8}[value])


def facts(file: io.BytesIO) -> dict[str, int]:
    """What the index should say about the next transaction."""
    start, version, found = file.tell(), number(file, 4) % 2**31, Counter[str]()
    for part in LAYOUTS[version]:
        if part == "T":
            found["inputs"] = number(file)
            for _ in range(found["inputs"]):
                file.read(36)
                file.read(number(file) + 4)
            found["outputs"] = number(file)
            for _ in range(found["outputs"]):
                found["zatoshis"] += number(file, 8)
                file.read(number(file))
        elif isinstance(part, tuple):
            found[part[0]] = number(file)
            file.read(found[part[0]] * part[1])
        else:
            file.read(part)
    sapling, actions = found["spends"] + found["notes"], 0
    file.read(96 * bool(found["sprout"]) + 64 * bool(sapling))
    if version == 5:
        file.read(8 * bool(sapling) + 32 * bool(found["spends"]))
        file.read(192 * sapling + 64 * found["spends"])
        if actions := number(file):
            file.read(820 * actions + 41)
            file.read(number(file) + 64 * (actions + 1))
    return {
        "version": version,
        "bytes": file.tell() - start,
        "shielded": found["sprout"] + sapling + actions,
    } | {name: found[name] for name in ("inputs", "outputs", "zatoshis")}


def twice(data: bytes) -> bytes:
    """The hash of headers and of Merkle trees."""
    return hashlib.new("sha256", hashlib.new("sha256", data).digest()).digest()


def subtree(ids: list[bytes], depth: int) -> bytes:
    """The root of a Merkle tree of this depth."""
    if depth == 0:
        return ids[0]
    left, right = ids[: 2 ** (depth - 1)], ids[2 ** (depth - 1) :]
    return twice(subtree(left, depth - 1) + subtree(right or left, depth - 1))


def require(holds: bool, what: str) -> None:
    """Ends the program if a result is wrong."""
    if not holds:
        sys.exit(f"the flow is wrong in {what}")


def main() -> None:
    """Runs the program."""
    blocks, index = read_lines("data/blocks.jsonl"), read_lines("out/transactions.jsonl")
    bad = [block for block in blocks if "bad" in block["file"]]
    refused = read_lines("out/refused.jsonl")
    require([json.loads(dead["line"]) for dead in refused] == bad, "the blocks that it refused")
    expected: list[dict[str, Any]] = []
    for block in (block for block in blocks if block not in bad):
        data = bytes.fromhex(block["hex"])
        header, file = data[:1487], io.BytesIO(data[1487:])
        place = {name: block[name] for name in ("network", "height")}
        place["block"] = twice(header)[::-1].hex()
        rows = [row for row in index if row["block"] == place["block"]]
        ours = [place | {"index": at} | facts(file) for at in range(number(file))]
        ids = [bytes.fromhex(row.pop("txid"))[::-1] for row in rows]
        require(rows == ours, f"the transactions of {block['file']}")
        root = subtree(ids, (len(ids) - 1).bit_length())
        require(root == header[36:68], f"the ids of {block['file']}")
        expected += ours
    require(len(index) == len(expected), "the number of transactions")
    totals = []
    for network in ("main", "test"):
        rows = [row for row in expected if row["network"] == network]
        totals.append(
            {
                "network": network,
                "count": len(rows),
                "sum_zatoshis": sum(row["zatoshis"] for row in rows),
                "max_bytes": max(row["bytes"] for row in rows),
            }
        )
    require(read_lines("out/totals.jsonl") == totals, "the totals")
    print(f"equal: {len(index)} transactions of {len(blocks) - len(bad)} blocks")
    for block, dead in zip(bad, refused, strict=True):
        print(f"refused {block['file']}: {dead['reason']}")


main()
