"""A standing order: signed once, it takes further tasks until it is closed or expires."""

from __future__ import annotations

import threading
import time
import uuid
from collections.abc import Callable
from typing import Any

from ._errors import NodeError, PolityError
from ._node import LineStream, Node
from ._result import Result, reason_text

# How often a broken stream of events is opened again without any new event, and the pause before.
_ATTEMPTS = 30
_PAUSE_SECONDS = 1
# The part of its life in which an order takes tasks. They have the rest to finish.
_OPEN_SHARE = 0.5

OnResult = Callable[[Result], None]


class StandingOrder:
    """Adds tasks to one job, and calls back when enough replicas agree on a task."""

    def __init__(self, node: Node, order: dict[str, Any]) -> None:
        # After a lost answer the request is repeated, and the node starts one job only.
        order = {**order, "kind": "standing", "idempotency_key": str(uuid.uuid4())}
        self._node = node
        ordered = node.request("POST", "/v1/jobs", order)
        self.job: str = ordered["job"]
        life_seconds = ordered["expires"] / 1000 - time.time()
        self._open_until = time.monotonic() + life_seconds * _OPEN_SHARE
        self._lock = threading.Lock()
        self._waiting: dict[int, OnResult] = {}
        # The tasks that have not ended, and whose results nobody needs.
        self._abandoned: set[int] = set()
        self._added = 0
        self.is_usable = True
        """Whether its tasks are those that were added here. After a lost answer nobody knows."""
        self.is_finished = False
        """Whether all its tasks have ended, and it takes no more."""
        self._events: LineStream | None = None
        self._stopped = threading.Event()
        self._follower = threading.Thread(target=self._follow, name="polity-events", daemon=True)
        self._follower.start()

    def takes_tasks(self) -> bool:
        """Whether new tasks have enough time left, and at most half the backlog is abandoned."""
        is_useful = len(self._abandoned) <= len(self._waiting)
        return self.is_usable and is_useful and time.monotonic() < self._open_until

    def add(
        self,
        arguments: list[str],
        inputs: dict[str, str],
        tasks: list[tuple[dict[str, Any], OnResult]],
        environment: dict[str, str] | None = None,
    ) -> int:
        """Adds tasks that have some arguments and files in common. Returns the first one's index.

        Only one thread may call this at a time.
        """
        first = self._added
        with self._lock:
            # A task may end before the answer arrives.
            self._waiting.update({first + place: done for place, (_, done) in enumerate(tasks)})
        request = {
            "arguments": arguments,
            "inputs": inputs,
            "environment": environment or {},
            "first": first,
            "tasks": [task for task, _ in tasks],
        }
        try:
            self._node.request("POST", f"/v1/jobs/{self.job}/tasks", request)
        except PolityError as error:
            # For this reason nothing was added, and the same tasks may be added later.
            self.is_usable = isinstance(error, NodeError) and error.code == "missing_object"
            with self._lock:
                for place in range(len(tasks)):
                    self._waiting.pop(first + place, None)
            raise
        self._added += len(tasks)
        return first

    def abandon(self, task: int) -> None:
        """Stops waiting for a task. The API can only cancel a whole job."""
        with self._lock:
            if self._waiting.pop(task, None) is not None:
                self._abandoned.add(task)

    def cancel_if_abandoned(self) -> bool:
        """Cancels the job if only abandoned tasks are left. Returns whether it has such tasks."""
        with self._lock:
            if self._waiting or not self._abandoned:
                return bool(self._abandoned)
            self._abandoned.clear()
            self.is_usable = False
        # Tasks on which the nodes have agreed stay in the receipt.
        self._node.request("DELETE", f"/v1/jobs/{self.job}")
        return False

    def close(self) -> None:
        """Lets the job finish once its tasks have ended."""
        if not self.is_finished:
            self._node.request("PUT", f"/v1/jobs/{self.job}/closed")

    def stop(self) -> None:
        """Ends the wait for events."""
        self._stopped.set()
        with self._lock:
            events = self._events
        if events is not None:
            events.close()
        self._follower.join()

    def _follow(self) -> None:
        why = "the order has ended"
        try:
            why = self._read_events() or why
        except Exception as error:
            why = f"{type(error).__name__}: {error}"
        finally:
            with self._lock:
                self.is_usable = False
                lost, self._waiting = self._waiting, {}
                self._abandoned.clear()
            for task, done in lost.items():
                done(Result(self._node, task, f"task {task}", None, why))

    def _read_events(self) -> str:
        """Handles events until the order has ended. Returns why they stopped before."""
        left, why = _ATTEMPTS, ""
        while left and not self._stopped.is_set():
            left -= 1
            try:
                events = self._node.stream(f"/v1/jobs/{self.job}/events")
                with self._lock:
                    self._events = events
                for event in events:
                    left = _ATTEMPTS
                    self._handle(event)
                    if event["event"] == "finished":
                        self.is_finished = True
                        return ""
            except NodeError as error:
                why = str(error)
                if error.code == "unreachable":
                    # The client has waited for the node already.
                    return why
            finally:
                if self._events is not None:
                    self._events.close()
            self._stopped.wait(_PAUSE_SECONDS)
        return why

    def _handle(self, event: dict[str, Any]) -> None:
        kind = event["event"]
        if kind == "agreed":
            self._end(event["outcome"]["task"], event["outcome"], "")
        elif kind == "unsettled":
            self._end(event["task"], None, reason_text(event["why"]))
        elif kind == "unsettled_range":
            for task in range(event["from"], event["from"] + event["count"]):
                self._end(task, None, reason_text(event["why"]))

    def _end(self, task: int, outcome: dict[str, Any] | None, why: str) -> None:
        with self._lock:
            done = self._waiting.pop(task, None)
            self._abandoned.discard(task)
        # After a reconnect the stream repeats earlier events.
        if done is not None:
            done(Result(self._node, task, f"task {task}", outcome, why))
