"""Makes local time follow the variable TZ, which the C library of WASI ignores."""

import os
import time

from .notes import note

_is_changed = False


def set_zone(name: str) -> None:
    """Sets the time zone to a value of TZ. A run in UTC keeps the functions that are in C."""
    global _is_changed
    if name in ("", "UTC") and not _is_changed:
        return
    from . import time_zone

    _is_changed = True
    zone = time_zone.find(name.removeprefix(":") or "UTC")
    if zone is None:
        note(f"TZ={name!r} is not a time zone, so local time is UTC; use a name like Europe/Berlin")
    time_zone.use(zone)


def tzset() -> None:
    """Reads TZ again."""
    set_zone(os.environ.get("TZ", ""))


time.tzset = tzset
