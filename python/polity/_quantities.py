"""Sizes, counts and durations as people write them."""

from __future__ import annotations

import math
import re

from ._errors import UsageError

Size = int | str
Count = float | str
Seconds = float | str

_PREFIXES = {"": 0, "K": 1, "M": 2, "G": 3, "T": 4}
_UNITS_MS = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}


def size_bytes(size: Size) -> int:
    """A number of bytes, or a string such as `512M` or `1.5 GiB`. K is 1024."""
    text = re.sub(r"\s*i?B\s*$", "", str(size), flags=re.IGNORECASE)
    number = _number(size, text, 1024)
    if number < 1:
        raise UsageError(
            f"{size!r} is not a size", "write a number of bytes, or a string such as '2G'"
        )
    return int(number)


def count(name: str, value: Count) -> int:
    """A number, or a string such as `50M`. K is 1000."""
    number = _number(value, str(value), 1000)
    if number < 1:
        raise UsageError(f"{name}={value!r} is not a number", "write it as 5000 or '50M'")
    return int(number)


def milliseconds(name: str, value: Seconds) -> int:
    """A number of seconds, or a string such as `1h30m`, in milliseconds."""
    if isinstance(value, str):
        pattern = r"(\d+(?:\.\d+)?)\s*(ms|[smhd])\s*"
        parts = re.findall(pattern, value, re.IGNORECASE)
        is_whole = re.fullmatch(rf"\s*({pattern})+", value, re.IGNORECASE)
        ms = sum(float(number) * _UNITS_MS[unit.lower()] for number, unit in parts)
        ms = ms if is_whole else 0
    else:
        ms = 1000 * _number(value, "", 1)
    if round(ms) < 1:
        advice = "write a number of seconds, or a string such as '90s', '10m' or '1h30m'"
        raise UsageError(f"{name}={value!r} is not a duration", advice)
    return round(ms)


def _number(value: float | str, text: str, step: int) -> float:
    """A number, or that in a text with a prefix, such as M; 0 for everything else."""
    if isinstance(value, str):
        found = re.fullmatch(r"\s*(\d+(?:\.\d+)?)\s*([KMGT]?)\s*", text, re.IGNORECASE)
        return float(found[1]) * step ** _PREFIXES[found[2].upper()] if found else 0
    try:
        number = 0 if isinstance(value, bool) else float(value)
    except (TypeError, ValueError, OverflowError):
        return 0
    return number if math.isfinite(number) else 0
