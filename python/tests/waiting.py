"""Waits for what another process does."""

import time
from collections.abc import Callable
from typing import Any


def until(holds: Callable[[], Any], explain: Callable[[], object] = lambda: "timeout") -> Any:
    deadline = time.monotonic() + 180
    while not (found := holds()):
        assert time.monotonic() < deadline, explain()
        time.sleep(0.1)
    return found
