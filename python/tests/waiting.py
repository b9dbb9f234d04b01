"""Waits for what another process does."""

import time


def until(holds, explain=lambda: "timeout"):
    deadline = time.monotonic() + 180
    while not (found := holds()):
        assert time.monotonic() < deadline, explain()
        time.sleep(0.1)
    return found
