"""Calls, and the tasks in which they run."""

from __future__ import annotations

import hashlib
import itertools
import marshal
import math
from concurrent.futures import Future
from typing import Any

from ._functions import MARSHAL_VERSION, Message

# A call's random numbers follow from its number. All executors of a process count together, so
# each gets new random numbers, and the next run of the program gets the same ones again.
_numbers = itertools.count()
# The size of the arguments, and that of the results, at which an automatic group ends.
GROUP_BYTES = 4 << 20


class Call:
    """The arguments of one call, and the future that gets its answer."""

    def __init__(self, arguments: Message) -> None:
        self.arguments = arguments
        self.future: Future[Any] = Future()
        self.number = next(_numbers)
        self._is_started = False

    def start(self) -> None:
        """Marks the call as running, or tells `wait` that it was cancelled. Needs a lock."""
        if not self._is_started:
            self._is_started = True
            self.future.set_running_or_notify_cancel()

    def seed(self, salt: bytes) -> bytes:
        """32 bytes that do not depend on the group."""
        digest = hashlib.sha256(b"%s %d " % (salt, self.number))
        digest.update(self.arguments.content)
        return digest.digest()


class CallTask:
    """Calls of one function that run one after the other in one task."""

    def __init__(
        self, function: Message, calls: list[Call], max_seconds: float | None = None
    ) -> None:
        """With `max_seconds` it is an automatic group, which starts no call after that time."""
        self.function = function
        self.calls = calls
        self.max_seconds = max_seconds
        self.is_automatic = max_seconds is not None
        self.wanted = len(calls)
        """How many of its futures are not done."""
        self.files = dict(function.files)
        """The caller's own modules that the task needs."""
        for call in calls:
            self.files.update(call.arguments.files)

    def encode(self, salt: bytes) -> bytes:
        """The calls as `_runner.py` reads them."""
        seeds = [call.seed(salt) for call in self.calls]
        messages = [call.arguments.content for call in self.calls]
        limits = (self.max_seconds, GROUP_BYTES) if self.is_automatic else (math.inf, math.inf)
        return marshal.dumps((seeds, messages, *limits), MARSHAL_VERSION)
