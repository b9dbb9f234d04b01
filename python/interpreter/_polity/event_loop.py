"""Gives asyncio an event loop without sockets, which only waits for its timers."""

from typing import Any

from . import waiting
from .imports import after_import


class _ClockSelector:
    """Takes the place of the selector, with nothing to select."""

    def __init__(self, loop: Any) -> None:
        self._loop = loop

    def select(self, timeout: float | None) -> list[Any]:
        if timeout != 0:
            # A deferred thread can wake the loop.
            waiting.wait(lambda: self._loop._ready, timeout)
        return []

    def get_map(self) -> dict[int, Any]:
        return {}

    def register(self, *_: Any) -> None:
        raise NotImplementedError("a task has no sockets or pipes; read files with open()")

    def close(self) -> None:
        pass


@after_import("asyncio.selector_events")
def _without_sockets(module: Any) -> None:
    def make_selector(loop: Any) -> None:
        loop._selector.close()
        loop._selector = _ClockSelector(loop)

    # Other threads and signals wake a loop through this pipe.
    loop = module.BaseSelectorEventLoop
    loop._make_self_pipe = make_selector
    loop._close_self_pipe = loop._write_to_self = lambda _: None
