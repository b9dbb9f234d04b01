"""The parts of an order that every kind of job has: see docs/reference/api.md, "The order"."""

from __future__ import annotations

import re
import warnings
from collections.abc import Iterable, Mapping
from decimal import Decimal
from typing import Any

from . import _limits
from ._errors import UsageError
from ._node import Node
from ._quantities import Count, Seconds, Size, count, milliseconds, size_bytes

# Programs with these names are installed with the node.
PYTHON = "python"

Amount = int | float | str | Decimal


def execution_fields(
    *,
    program: str,
    verify: str | None,
    memory: Size | None,
    output_limit: Size | None,
    time: Seconds | None,
    fuel: Count | None,
    wall: Seconds | None,
    timeout: Seconds | None,
    seed: str | int | None,
    placement: str | None,
    priority: str | None,
    needs: Mapping[str, Any] | None,
    min_trust: int | None,
    measured_boot: bool,
    price: Amount | None,
    budget: Amount | None = None,
) -> dict[str, Any]:
    """The fields of an order that say how it runs, without those that have their default."""
    if verify is not None and not isinstance(verify, str):
        raise UsageError(f"verify={verify!r} is not a string", "for example: verify='2of3'")
    if min_trust is not None and (type(min_trust) is not int or not 0 <= min_trust <= 3):
        raise UsageError(f"min_trust={min_trust!r} is not a grade", "use 0, 1, 2 or 3")
    trust = present({"min_trust": min_trust, "measured_boot": measured_boot or None})
    needs = {**(needs or {}), **trust}
    limits = {
        "fuel": None if fuel is None else count("fuel", fuel),
        "memory_bytes": None if memory is None else size_bytes(memory),
        "output_bytes": None if output_limit is None else size_bytes(output_limit),
        "wall_ms": None if wall is None else milliseconds("wall", wall),
    }
    of_time = {} if time is None else _limits.of_time(milliseconds("time", time))
    fields = {
        "program": program,
        "verify": verify,
        "limits": of_time | present(limits),
        "timeout_ms": None if timeout is None else milliseconds("timeout", timeout),
        "seed": None if seed is None else str(seed),
        "placement": placement,
        "priority": priority,
        "needs": needs,
        "price": _amount("price", price),
        "budget": _amount("budget", budget),
    }
    return present(fields)


def _amount(name: str, value: Amount | None) -> str | None:
    if value is None:
        return None
    if isinstance(value, float):
        # Fifteen digits drop the binary error of sums such as 0.1 + 0.2.
        value = Decimal(f"{value:.15g}")
    text = f"{value:f}" if isinstance(value, Decimal) else str(value)
    if not re.fullmatch(r"[0-9]{1,12}(\.[0-9]{1,6})?", text):
        advice = "use a number such as 20 or 0.05, with at most 6 decimal places"
        raise UsageError(f"{name}={text} is not an amount", advice)
    return text


def with_owners(
    node: Node, needs: Mapping[str, Any] | None, owners: str | Iterable[str]
) -> dict[str, Any]:
    """Adds owners, given by their names or keys, to the requirements for nodes."""
    nodes = node.request("GET", "/v1/nodes?dial=false")
    keys = {*(needs or {}).get("owners", ())}
    for owner in [owners] if isinstance(owners, str) else owners:
        # Owners choose their names, so what looks like a key is never treated as a name.
        field = "owner" if owner.startswith("z6Mk") else "owner_name"
        found = {one["owner"] for one in nodes if one[field] == owner}
        if len(found) != 1:
            count = "several owners are" if found else "no owner is"
            raise UsageError(f"{count} called {owner!r}", "see their keys: polity node list --json")
        keys |= found
    return {**(needs or {}), "owners": sorted(keys)}


def check_witnesses(node: Node, needs: Mapping[str, Any], *, private: bool) -> None:
    """Refuses a job that nobody could witness, as `polity run --witness` does."""
    if node.network or node.is_foreign():
        raise UsageError("a guest cannot ask for witnesses", "ask a member to run: polity witness")
    me = node.request("GET", "/v1/status")["owner"]
    nodes = node.request("GET", "/v1/nodes?dial=false")
    seats = [one["owner"] for one in nodes if one["validator"]]
    if seats.count(me) * 2 > len(seats):
        message = "you own most validators, so there are no independent witnesses"
        raise UsageError(message, "leave out witness=True, or use a network of several founders")
    is_public = not private and needs.get("class", "public") == "public"
    readers = {me} if needs.get("class") == "restricted" else {me, *needs.get("owners", ())}
    if not is_public and sum(owner in readers for owner in seats) * 2 <= len(seats):
        raise UsageError("too few validators' owners may read this job", "name more in owners=")


def warn_if_nobody_can_run(node: Node, job: str) -> None:
    """Warns about a job that waits, because no node meets what it needs."""
    placing = node.request("GET", f"/v1/jobs/{job}")["placing"]
    reasons = [one.get("misfit") for one in placing.get("nodes", ())]
    # The first boot quotes arrive a moment after the order.
    if reasons and all(reason and reason["why"] not in ("boot", "busy") for reason in reasons):
        lacking = ", ".join(sorted({str(reason["why"]) for reason in reasons}))
        message = f"no node can run this job now, because of: {lacking}. It waits for one that can"
        warnings.warn(f"{message}. See: polity job explain {job[-8:]}", stacklevel=3)


def present(fields: Mapping[str, Any]) -> dict[str, Any]:
    """The fields that are given."""
    return {name: value for name, value in fields.items() if value is not None and value != {}}


def task_names(parts: Iterable[list[str]]) -> list[str]:
    """A name for each task from its file and parameters, with which results can be files."""
    names: list[str] = []
    seen: set[str] = set()
    for place, part in enumerate(parts, 1):
        whole = ",".join(part) or "task"
        name = re.sub(r"[/\x00-\x1f\x7f-\x9f]", "_", whole)
        if name in seen or len(name.encode()) > 255 or name in (".", ".."):
            name = f"{name.encode()[:240].decode(errors='ignore')}~{place}"
        seen.add(name)
        names.append(name)
    return names
