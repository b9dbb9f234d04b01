"""Tells a waiting user that nodes are compiling the program of a job, and how far they are."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator
from typing import Any

from ._errors import PolityError
from ._node import Node

# The delays before the first poll of the node, and before later ones.
_FIRST_SECONDS = 3.0
_LATER_SECONDS = 15.0
# The maximum number of nodes that a line names.
_NAMED = 2


@contextlib.contextmanager
def reporting_compilation(node: Node, job: str, note: Callable[[str], None]) -> Iterator[None]:
    """While the block runs, `note` gets an occasional line if nodes are compiling for the job."""
    ended = threading.Event()

    def report() -> None:
        pause = _FIRST_SECONDS
        while not ended.wait(pause):
            pause = _LATER_SECONDS
            try:
                compilations = node.request("GET", f"/v1/compilations?job={job}")
            except PolityError:
                # A node of an earlier version cannot tell, and the caller notices a lost one.
                return
            if compilations and not ended.is_set():
                note(_line(compilations))

    threading.Thread(target=report, name="polity-compilation", daemon=True).start()
    try:
        yield
    finally:
        ended.set()


def _line(compilations: list[dict[str, Any]]) -> str:
    """The same text as that of crates/client/src/job/progress/compilation.rs."""
    places = []
    for one in compilations[:_NAMED]:
        node = f"node …{one['node'][-8:]}" if "node" in one else "your node"
        places.append(f"{min(one['permille'] // 10, 99)}% on {node}")
    more = len(compilations) - _NAMED
    if more > 0:
        places.append(f"and on {more} more node{'s' * (more > 1)}")
    return f"compiling the program: {', '.join(places)}"
