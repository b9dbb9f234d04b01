"""A lock that renews its lease while a `with` block runs."""

from __future__ import annotations

import math
import os
import socket
import threading
import time
import warnings

from ._errors import NodeError, PolityError, UsageError
from ._kv_errors import HeldError, LockLostError
from ._kv_node import KeysNode

# The longest that a node waits within one request.
_POLL_SECONDS = 20
# The pause after a renewal that failed, and between checks of the clock.
_PAUSE_SECONDS = 0.2


class Lock:
    """A lock, held within one `with` block. `Keys.lock` creates it.

    Leaving the block raises `LockLostError` if the lease ended before.
    """

    fence: int
    """The fencing number. Every later holder gets a higher one."""
    guarantee: str

    def __init__(
        self, node: KeysNode, key: str, lease_ms: int, wait_ms: float, holder: str | None
    ) -> None:
        self.key = key
        self._node = node
        self._lease_ms = lease_ms
        self._wait_ms = wait_ms
        self._holder = holder or f"process {os.getpid()} on {socket.gethostname()}"
        self._is_used = False
        # Counted from before the request, so it passes before the node's lease ends.
        self._deadline = -math.inf
        self._guard = threading.Lock()
        self._ended = threading.Event()
        self._cause = "its lease has ended"

    def __enter__(self) -> Lock:
        if self._is_used:
            raise UsageError(f"this lock of {self.key} was used before", "call lock() again")
        sent = self._acquire()
        self._is_used = True
        if _now() - sent > self._lease_ms / 3000:
            # It is not known when the wait ended and the lease began.
            sent = self._renew()
        self._deadline = sent + self._lease_ms / 1000
        threading.Thread(target=self._keep_renewing, name="polity-lock", daemon=True).start()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        was_lost = self.lost
        self._ended.set()
        try:
            self._node.write("DELETE", "locks", key=self.key, fence=self.fence)
        except LockLostError:
            was_lost = True
        except NodeError as error:
            if not was_lost and kind is None:
                message = f"{self.key} may stay locked until its lease ends: {error.message}"
                warnings.warn(message, RuntimeWarning, stacklevel=2)
        if was_lost and kind is None:
            raise self._error()

    @property
    def lost(self) -> bool:
        """Whether somebody else may have the lock. This needs no answer from the node."""
        with self._guard:
            return self._ended.is_set() or _now() >= self._deadline

    def check(self) -> None:
        """Raises `LockLostError` if the lock is lost."""
        if self.lost:
            raise self._error()

    def wait_until_lost(self, timeout: float | None = None) -> bool:
        """Waits until the lock is lost, at most `timeout` seconds. Returns whether it is."""
        end = math.inf if timeout is None else _now() + timeout
        while not self.lost and _now() < end:
            self._ended.wait(min(_PAUSE_SECONDS, min(end, self._deadline) - _now()))
        return self.lost

    def _acquire(self) -> float:
        """Returns when the successful request was sent."""
        end = _now() + self._wait_ms / 1000
        while True:
            sent = _now()
            try:
                answer = self._node.write(
                    "POST",
                    "locks",
                    key=self.key,
                    holder=self._holder,
                    lease_ms=self._lease_ms,
                    wait_ms=math.ceil(1000 * max(0, min(end - sent, _POLL_SECONDS))),
                )
            except HeldError:
                if _now() >= end:
                    raise
            else:
                self.fence, self.guarantee = answer["fence"], answer["guarantee"]
                return sent

    def _renew(self) -> float:
        sent = _now()
        fields = {"key": self.key, "fence": self.fence, "lease_ms": self._lease_ms}
        self._node.write("POST", "locks/renewals", **fields)
        return sent

    def _keep_renewing(self) -> None:
        lease = self._lease_ms / 1000
        pause = self._deadline - _now() - lease * 2 / 3
        while not self._ended.wait(pause) and not self.lost:
            try:
                sent = self._renew()
            except LockLostError:
                self._ended.set()
            except PolityError as error:
                self._cause, pause = f"it was not renewed: {error.message}", _PAUSE_SECONDS
            else:
                with self._guard:
                    # A lock that was lost stays lost, even if a late renewal succeeds.
                    if _now() < self._deadline:
                        self._deadline, self._cause = sent + lease, "its lease has ended"
                pause = sent + lease / 3 - _now()

    def _error(self) -> LockLostError:
        return LockLostError(
            "lock_lost",
            f"the lock of {self.key} is lost, because {self._cause}",
            "stop the work that the lock protects, and take the lock again",
        )


def _now() -> float:
    """Seconds on a clock that also runs while the machine is suspended, if the system has one."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))
