"""The types of a node's answers about keys."""

from __future__ import annotations

import base64
from dataclasses import dataclass
from datetime import datetime, timezone
from typing import Any, Literal

from ._errors import UsageError

Consistency = Literal["cluster", "ledger", "eventual", "hybrid"]
Guarantee = Literal["linearizable", "sequential", "eventual", "provisional"]


@dataclass(frozen=True)
class LostWrite:
    """A write that lost against a concurrent one. A removal has no value."""

    value: bytes | None
    node: str
    time: datetime


@dataclass(frozen=True)
class Entry:
    """A key, false if it is absent. The answer to a write has a value only after `add`."""

    key: str
    value: bytes | None
    version: int
    """0 if the key is absent. Versions grow, but not by one."""
    consistency: Consistency
    guarantee: Guarantee
    lost: tuple[LostWrite, ...] = ()

    def __bool__(self) -> bool:
        return self.exists

    @property
    def exists(self) -> bool:
        """Whether the key has a value."""
        return self.version != 0

    @property
    def text(self) -> str | None:
        """The value as UTF-8."""
        try:
            return None if self.value is None else self.value.decode()
        except UnicodeDecodeError:
            raise UsageError(f"the value of {self.key} is not text", "use .value") from None

    @property
    def number(self) -> int:
        """The value of a counter. An absent key counts as 0."""
        if self.value is None and self.exists:
            raise UsageError(f"this answer lacks the value of {self.key}", "read it with get()")
        try:
            return 0 if self.value is None else int(self.value)
        except ValueError:
            message = f"the value of {self.key} is not a whole number"
            raise UsageError(message, "use .text or .value") from None


@dataclass(frozen=True)
class Commit:
    """A commit that has taken effect."""

    entries: tuple[Entry, ...]
    guarantee: Guarantee
    height: int | None
    """The block that decided it, if it has keys on the ledger."""
    pending: bool
    """The cluster has yet to confirm its part, so `entries` lacks the cluster's keys."""


@dataclass(frozen=True)
class Members:
    """The members of a set."""

    key: str
    members: frozenset[str]
    guarantee: Guarantee


def entry(answer: dict[str, Any]) -> Entry:
    """Reads a `KeyInfo` of the API."""
    lost = tuple(
        LostWrite(_value(it), it["node"], datetime.fromtimestamp(it["time"] / 1000, timezone.utc))
        for it in answer.get("lost", ())
    )
    version, consistency = answer["version"], answer["consistency"]
    return Entry(answer["key"], _value(answer), version, consistency, answer["guarantee"], lost)


def members(answer: dict[str, Any]) -> Members:
    """Reads a `SetInfo` of the API."""
    return Members(answer["key"], frozenset(answer["members"]), answer["guarantee"])


def _value(answer: dict[str, Any]) -> bytes | None:
    if "base64" in answer:
        return base64.b64decode(answer["base64"])
    return answer["value"].encode() if "value" in answer else None
