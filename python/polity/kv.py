"""Keys, sets and locks that an owner's programs share. See docs/reference/python.md."""

from __future__ import annotations

import base64
import math
import operator
from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from . import _kv_answers
from ._errors import UsageError
from ._kv_answers import Commit, Consistency, Entry, Guarantee, LostWrite, Members
from ._kv_errors import (
    BusyError,
    CursorExpiredError,
    DuplicateError,
    HeldError,
    LockLostError,
    MalformedError,
    NotFoundError,
    OutcomeUnknownError,
    RefusedError,
    StaleVersionError,
    TooLargeError,
    UnauthorizedError,
    UnavailableError,
)
from ._kv_lock import Lock
from ._kv_node import KeysNode
from ._quantities import Seconds, milliseconds

__all__ = [
    "BusyError",
    "Change",
    "Commit",
    "Consistency",
    "CursorExpiredError",
    "DuplicateError",
    "Entry",
    "Guarantee",
    "HeldError",
    "Keys",
    "Lock",
    "LockLostError",
    "LostWrite",
    "MalformedError",
    "Members",
    "NotFoundError",
    "OutcomeUnknownError",
    "RefusedError",
    "StaleVersionError",
    "TooLargeError",
    "UnauthorizedError",
    "UnavailableError",
    "Watch",
]


@dataclass(frozen=True)
class Change:
    """One key of a commit. Without `value`, `add` or `remove` it only checks its conditions."""

    key: str
    value: str | bytes | None = None
    add: int | None = None
    remove: bool = False
    if_version: int | None = None
    fence: int | None = None


class Keys:
    """The keys of your node's owner, or in a service's box those of the service.

    Threads may share it. No write is ever sent twice: see `OutcomeUnknownError`.
    """

    def __init__(self, *, network: str | None = None) -> None:
        self._node = KeysNode(network)

    def create(self, prefix: str, consistency: Consistency = "cluster") -> None:
        """Creates a prefix such as `run/`. Creating it again changes nothing."""
        self._node.write("POST", "prefixes", prefix=prefix, consistency=consistency)

    def prefixes(self, owner: str | None = None) -> dict[str, Consistency]:
        """The prefixes of this owner or another one, each with its consistency."""
        return {it["prefix"]: it["consistency"] for it in self._node.read("prefixes", owner=owner)}

    def remove_prefix(self, prefix: str) -> None:
        """Removes a prefix that has no keys and no locks."""
        self._node.write("DELETE", "prefixes", prefix=prefix)

    def get(self, key: str, *, local: bool = False) -> Entry:
        """Reads a key. `local` reads the node's own copy, which may be out of date."""
        return _kv_answers.entry(self._node.read("key", key=key, local=local))

    def set(
        self,
        key: str,
        value: str | bytes,
        *,
        if_version: int | None = None,
        fence: int | None = None,
    ) -> Entry:
        """Sets a key. With `if_version=0` it must be absent. A locked key needs its `fence`."""
        fields = {**_numbers(if_version=if_version, fence=fence), **_value_field(value)}
        return _kv_answers.entry(self._node.write("POST", "key", key=key, **fields))

    def add(
        self, key: str, amount: int = 1, *, if_version: int | None = None, fence: int | None = None
    ) -> Entry:
        """Adds to a counter in one step. The result has the sum as `number`."""
        fields = _numbers(add=amount, if_version=if_version, fence=fence)
        return _kv_answers.entry(self._node.write("POST", "key", key=key, **fields))

    def remove(self, key: str, *, if_version: int | None = None, fence: int | None = None) -> Entry:
        """Removes a key, which need not exist."""
        fields = _numbers(if_version=if_version, fence=fence)
        return _kv_answers.entry(self._node.write("DELETE", "key", key=key, **fields))

    def list(self, prefix: str, *, local: bool = False) -> Iterator[Entry]:
        """The keys that begin with a text, in order. Each page of up to 1,000 is one read."""
        after = None
        while True:
            page = self._node.read("keys", prefix=prefix, after=after, local=local)
            yield from map(_kv_answers.entry, page["keys"])
            after = page.get("next")
            if after is None:
                return

    def watch(self, key: str, *, cursor: str | None = None) -> Watch:
        """The current state of a key, or of all below `run/`, and then every change."""
        return Watch(self._node, key, cursor)

    def lock(
        self,
        key: str,
        *,
        lease: Seconds = 30,
        wait: Seconds | None = None,
        holder: str | None = None,
    ) -> Lock:
        """A lock for a `with` block, which waits indefinitely, or at most for `wait`."""
        wait_ms = math.inf if wait is None else 0 if wait == 0 else milliseconds("wait", wait)
        return Lock(self._node, key, milliseconds("lease", lease), wait_ms, holder)

    def commit(self, *changes: Change) -> Commit:
        """Makes all of these changes to cluster and ledger keys, or none."""
        answer = self._node.write("POST", "commits", changes=[_fields(it) for it in changes])
        entries = tuple(map(_kv_answers.entry, answer["keys"]))
        return Commit(entries, answer["guarantee"], answer.get("height"), "pending" in answer)

    def members(self, key: str) -> Members:
        """Reads a set below an eventual prefix."""
        return _kv_answers.members(self._node.read("set", key=key))

    def add_members(self, key: str, *members: str) -> Members:
        """Adds to a set. Concurrent additions all stay."""
        _check_members(members)
        return _kv_answers.members(self._node.write("POST", "set", key=key, add=members))

    def remove_members(self, key: str, *members: str) -> Members:
        """Removes from a set. An addition that the node has not seen yet stays."""
        _check_members(members)
        return _kv_answers.members(self._node.write("POST", "set", key=key, remove=members))


class Watch:
    """An endless iterator over changes. It may skip a replaced value, but never the newest.

    After an error other than `CursorExpiredError`, iterating again resumes where it stopped.
    """

    def __init__(self, node: KeysNode, key: str, cursor: str | None) -> None:
        self._node = node
        self._key = key
        self._waiting: deque[Entry] = deque()
        self._next_cursor = cursor
        self.cursor = cursor
        """A later watch with this cursor misses nothing that this one has yet to yield."""

    def __iter__(self) -> Watch:
        return self

    def __next__(self) -> Entry:
        while not self._waiting:
            self.cursor = self._next_cursor
            answer = self._node.read("changes", key=self._key, cursor=self.cursor)
            self._waiting.extend(map(_kv_answers.entry, answer["keys"]))
            self._next_cursor = answer["cursor"]
        if len(self._waiting) == 1:
            self.cursor = self._next_cursor
        return self._waiting.popleft()


def _fields(change: Change) -> dict[str, Any]:
    if not isinstance(change, Change):
        message = f"a commit takes changes, not a {type(change).__name__}"
        raise UsageError(message, "write commit(Change('run/a', '1'), ...) or commit(*changes)")
    numbers = _numbers(add=change.add, if_version=change.if_version, fence=change.fence)
    fields: dict[str, Any] = {"key": change.key, "remove": change.remove, **numbers}
    return fields if change.value is None else fields | _value_field(change.value)


def _numbers(**given: int | None) -> dict[str, int]:
    """The numbers that are not `None`, as plain integers: JSON has none of numpy's."""
    numbers = {}
    for name, number in given.items():
        if number is None:
            continue
        try:
            numbers[name] = operator.index(number)
        except TypeError:
            message = f"{name} takes a whole number, not {type(number).__name__}"
            raise UsageError(message, "convert it with int()") from None
        allowed = range(-(2**63), 2**63) if name == "add" else range(2**64)
        if numbers[name] not in allowed:
            message = f"the number for {name} is out of range"
            raise UsageError(message, f"give one from {allowed[0]} to {allowed[-1]}")
    return numbers


def _check_members(members: tuple[object, ...]) -> None:
    for member in members:
        if not isinstance(member, str):
            message = f"a member is text, not {type(member).__name__}"
            raise UsageError(message, "convert it with str(), or pass a collection as *members")


def _value_field(value: str | bytes) -> dict[str, str]:
    if isinstance(value, str):
        return {"value": value}
    if isinstance(value, bytes | bytearray | memoryview):
        return {"base64": base64.b64encode(value).decode()}
    message = f"a value is text or bytes, not {type(value).__name__}"
    raise UsageError(message, "convert it with str() or json.dumps()")
