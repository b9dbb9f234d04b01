"""Finds objects of the node's buckets by addresses such as 's3://data/raw/*.csv'."""

from __future__ import annotations

import fnmatch
import itertools
import re
from collections.abc import Iterator
from pathlib import PosixPath
from typing import Any

from ._errors import UsageError
from ._node import Node

_SCHEME = "s3://"


class StoredFile(PosixPath):
    """An object. It has a path only so that tasks are named as those of local files are."""

    cid: str


def is_address(pattern: object) -> bool:
    """Whether a pattern names objects instead of local files."""
    return isinstance(pattern, str) and pattern.startswith(_SCHEME)


def find(address: str, *, is_input: bool = False) -> list[tuple[str, StoredFile]]:
    """The objects that match a pattern, or are at or below a path, with their names as inputs.

    A path that is an input keeps its hidden files, as with `polity run --input`.
    """
    bucket, _, path = address.removeprefix(_SCHEME).partition("/")
    if not re.fullmatch(r"[a-z0-9][a-z0-9.-]*", bucket):
        raise UsageError(f"{address!r} names no bucket", "write it as 's3://BUCKET/PATH'")
    parts = path.rstrip("/").split("/") if path else []
    base = list(itertools.takewhile(lambda part: not re.search(r"[*?\[]", part), parts))
    pattern = parts[len(base) :]
    node = Node()
    if path and not pattern and not path.endswith("/"):
        first = next(_objects(node, bucket, path), None)
        if first is not None and first["key"] == path:
            return [(parts[-1], _file(bucket, first))]
    found = []
    for entry in _objects(node, bucket, "".join(f"{part}/" for part in base)):
        below = entry["key"].split("/")[len(base) :]
        if is_input and not pattern:
            is_wanted = {".git", ".polity-kept", "__pycache__"}.isdisjoint(below)
        else:
            is_wanted = _matches(pattern or ["**"], below)
        if below[-1] and is_wanted:
            name = below[-1] if pattern else "/".join([[bucket, *base][-1], *below])
            found.append((name, _file(bucket, entry)))
    if not found:
        raise UsageError(f"no object matches {address!r}", f"see: polity ls {_SCHEME}{bucket}")
    return found


def _file(bucket: str, entry: dict[str, Any]) -> StoredFile:
    if {"", ".", ".."} & {*entry["key"].split("/")} or "\0" in entry["key"]:
        raise UsageError(f"the key {entry['key']!r} is not the path of a file", "rename the object")
    file = StoredFile(f"/s3:/{bucket}/{entry['key']}")
    file.cid = entry["cid"]
    return file


def _objects(node: Node, bucket: str, prefix: str) -> Iterator[dict[str, Any]]:
    after: str | None = ""
    while after is not None:
        listing = {"prefix": prefix, "after": after, "limit": 1000}
        page = node.request("POST", f"/v1/buckets/{bucket}/listings", listing)
        yield from page["objects"]
        after = page["next"]


def _matches(pattern: list[str], names: list[str]) -> bool:
    """Matches as `glob` does: a hidden name needs its dot in the pattern."""
    if not pattern or not names:
        return not names and pattern in ([], ["**"])
    is_visible = pattern[0].startswith(".") or not names[0].startswith(".")
    if pattern[0] == "**":
        return _matches(pattern[1:], names) or (is_visible and _matches(pattern, names[1:]))
    is_match = is_visible and fnmatch.fnmatchcase(names[0], pattern[0])
    return is_match and _matches(pattern[1:], names[1:])
