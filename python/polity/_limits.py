"""The limits of a task. What no node would accept is refused before anything is stored.

The numbers are those of crates/protocol/src/jobs/long_tasks.rs and size_caps.rs.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from ._errors import NodeError
from ._node import Node

DEFAULT_FUEL = 10**12
DEFAULT_WALL_MS = 600_000
_FUEL_PER_HOUR = 60 * 10**12
_UNLIMITED_FUEL = 9 * 10**15
_HOUR_MS = 3_600_000
_DAY_MS = 24 * _HOUR_MS
_MEMORY_GIB = 4
# The size of a task table, and the least that its parts take besides their text.
_TABLE_BYTES = 4 << 20
_ROW_BYTES = 22
_INPUT_BYTES = 64
_PARAMETER_BYTES = 3
_SPLIT = "split the data, and run one task for each part: each='parts/*'"


class _Caps(NamedTuple):
    file_gib: int
    own_inputs_gib: int
    inputs_gib: int
    output_gib: int
    wall_ms: int


# While a network has nodes of version 0.2.1.
_EARLIER_CAPS = _Caps(1, 2, 7, 1, _DAY_MS)


def of_time(wall_ms: int) -> dict[str, int]:
    """The limits that `time=` stands for."""
    fuel = min(wall_ms * _FUEL_PER_HOUR // _HOUR_MS, _UNLIMITED_FUEL - 1)
    return {"fuel": fuel, "wall_ms": wall_ms}


def check(
    node: Node,
    order: Mapping[str, Any],
    shared: Iterable[Path],
    tasks: Mapping[str, Mapping[str, Path]],
) -> None:
    """Checks an order's limits, and the sizes of its files. Small jobs cause no request."""
    limits = order.get("limits", {})
    is_linux = order.get("kind") == "linux"
    if limits.get("memory_bytes", 0) > _MEMORY_GIB << 30 and not is_linux:
        raise _refusal("memory= is too much for one task", f"the maximum is '{_MEMORY_GIB}G'")
    common = _sizes(shared)
    own = {name: _sizes(files.values()) for name, files in tasks.items()} or {"the task": {}}
    if excess := _excess(_EARLIER_CAPS, limits, common, own):
        status = node.request("GET", "/v1/status")
        caps = _Caps(64, 64, 64, 16, max(status["job_lifetime_ms"], _DAY_MS))
        if always := _excess(caps, limits, common, own):
            raise _refusal(*always)
        if not status.get("script_engine", {}).get("ready"):
            raise _refusal(f"{excess[0]} until all nodes of the network are updated", excess[1])
    if limits.get("wall_ms", 0) > DEFAULT_WALL_MS and not is_linux:
        _check_ceilings(node, order)


def check_count(tasks: Sequence[Mapping[str, Any]], names: Sequence[str]) -> None:
    """Refuses more tasks than an order can list."""
    size = 0
    for fitting, (task, name) in enumerate(zip(tasks, names, strict=True)):
        size += _ROW_BYTES + len(name) + sum(_INPUT_BYTES + len(path) for path in task["inputs"])
        size += sum(_PARAMETER_BYTES + len(key + text) for key, text in task["parameters"].items())
        if size > _TABLE_BYTES:
            message = f"one job can list fewer than {fitting:,} of these {len(tasks):,} tasks"
            advice = "order several jobs; the command 'polity run' takes grids of a million tasks"
            raise NodeError("too_large", message, advice)


def _refusal(message: str, advice: str) -> NodeError:
    """The error that the node would give later."""
    return NodeError("refused", message, advice)


def _sizes(files: Iterable[Path]) -> dict[Path, int]:
    """Objects of buckets are stored already, and the node checks them."""
    return {file: file.stat().st_size for file in files if file.is_file()}


def _excess(
    caps: _Caps, limits: Mapping[str, int], common: dict[Path, int], own: dict[str, dict[Path, int]]
) -> tuple[str, str] | None:
    """What exceeds the caps, and the advice for it."""
    if limits.get("output_bytes", 0) > caps.output_gib << 30:
        return "output_limit= is too much for one task", f"the maximum is '{caps.output_gib}G'"
    if limits.get("wall_ms", 0) > caps.wall_ms:
        return "the time is too long for one task", f"the maximum is '{caps.wall_ms // _HOUR_MS}h'"
    for sizes in (common, *own.values()):
        for file, size in sizes.items():
            if size > caps.file_gib << 30:
                return f"{file} is larger than {caps.file_gib} GiB, the maximum for a task", _SPLIT
    common_bytes = sum(common.values())
    for name, sizes in own.items():
        for other_bytes, max_gib in ((0, caps.own_inputs_gib), (common_bytes, caps.inputs_gib)):
            if sum(sizes.values()) + other_bytes > max_gib << 30:
                return f"the inputs of {name} exceed {max_gib} GiB, the maximum for a task", _SPLIT
    return None


def _check_ceilings(node: Node, order: Mapping[str, Any]) -> None:
    """Refuses a time that the nodes of too few owners give."""
    status = node.request("GET", "/v1/status")
    wall_ms = order["limits"]["wall_ms"]
    owners = order.get("needs", {}).get("owners")
    is_guest = node.network or node.is_foreign()
    ceilings: dict[str, int] = {}
    max_ms = wall_ms
    for one in node.request("GET", "/v1/nodes"):
        is_own = one["owner"] == status["owner"]
        labels = one.get("profile", {}).get("labels")
        given_ms = wall_ms if labels is None else _published_ms(labels)
        if is_guest and one["node"] == status["node"]:
            max_ms = given_ms
        if is_own or not owners or one["owner"] in owners:
            party = one["party"]
            ceilings[party] = max(ceilings.get(party, 0), wall_ms if is_own else given_ms)
    asked = order.get("verify", "2of3" if status["parties"] > 1 else "single").partition("of")[0]
    replicas = int(asked) if asked.isdecimal() else 1
    max_ms = min([max_ms, *sorted(ceilings.values(), reverse=True)[:replicas]])
    if max_ms < wall_ms:
        advice = f"the maximum is time='{max_ms // 60_000}m'"
        raise _refusal("too few owners give a task so much time", advice)


def _published_ms(labels: Mapping[str, str]) -> int:
    text = labels.get("polity.max_task_ms", "")
    return int(text) if text.isdecimal() else _DAY_MS
