"""Sends calls to standing orders, and opens another order before one expires."""

from __future__ import annotations

import base64
import contextlib
import functools
import hashlib
import statistics
import sys
import weakref
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Future, InvalidStateError, wait
from pathlib import Path
from typing import Any

from . import _call
from ._buckets import StoredFile
from ._call_task import CallTask
from ._compilation import reporting_compilation
from ._errors import NodeError, PolityError, UsageError
from ._limits import DEFAULT_FUEL, DEFAULT_WALL_MS
from ._node import Node
from ._order import warn_if_nobody_can_run
from ._program import program
from ._result import Result
from ._standing import OnResult, StandingOrder

# Longer calls travel as files. All parameters of a task have at most 64 KiB.
SHORT_BYTES = 16 << 10
# The part of a task's limits of fuel and wall time that a group aims at.
_LIMIT_SHARE = 0.1
# The codes of errors for an order that is full, or that has ended.
_TAKES_NO_TASKS = ("refused", "duplicate", "not_found")
# How many functions, and how many versions of own files, are remembered as stored.
_MAX_FUNCTIONS, _MAX_OWN_FILES = 64, 100_000


class Dispatcher:
    """Adds calls to the latest of its orders. Only one thread may use it at a time."""

    def __init__(
        self,
        node: Node,
        settings: dict[str, Any],
        files: dict[str, Path],
        variables: dict[str, str],
        initializer: bytes | None,
    ) -> None:
        """Opens the first order. Every call finds the files in its working directory."""
        self._node = node
        self._settings = settings
        self._variables = variables
        self._initializer = initializer
        self._files = files
        self._program: dict[str, str] = {}
        self.is_prepared = False
        self._given_up: Future[Result] = Future()
        self._functions: dict[bytes, str] = {}
        self._own_files: dict[tuple[Path, int, int], str] = {}
        self._places: weakref.WeakKeyDictionary[CallTask, tuple[StandingOrder, int]] = (
            weakref.WeakKeyDictionary()
        )
        self._inputs = self._store(self._files)
        if initializer is not None:
            self._inputs[_call.INITIALIZER] = node.store(initializer)
        self.orders = [StandingOrder(node, settings)]
        shared = (settings.get("seed"), sorted(variables.items()), sorted(self._inputs.items()))
        self._salt = hashlib.sha256(ascii(shared).encode()).digest()
        limits = settings.get("limits", {})
        self.max_group_seconds: float = _LIMIT_SHARE * min(
            limits.get("fuel", DEFAULT_FUEL) / 1e9, limits.get("wall_ms", DEFAULT_WALL_MS) / 1e3
        )

    def count_cores(self) -> int:
        """The processor cores of all nodes. A node without a profile counts as a typical one."""
        try:
            nodes = self._node.request("GET", "/v1/nodes?dial=false")
        except NodeError as error:
            if error.code in ("unreachable", "cut"):
                raise
            # An older node refuses the parameter.
            nodes = self._node.request("GET", "/v1/nodes")
        known: list[int] = [node["profile"]["cores"] for node in nodes if node.get("profile")]
        return sum(known) + (len(nodes) - len(known)) * statistics.median_high(known or [1])

    def prepare(self) -> None:
        """Runs a task without calls, which waits for the interpreter and for earlier jobs.

        Later tasks must not use its output, or one machine could control all their results.
        """
        if self.is_prepared:
            return
        loaded: Future[Result] = Future()
        self._store_program()
        arguments = [*program().arguments, "--load"]
        order = self._open_order()
        task = order.add(arguments, self._program, [({}, loaded.set_result)])
        if "needs" in self._settings:
            warn_if_nobody_can_run(self._node, self.orders[-1].job)
        # This first task waits for the nodes that lack the compiled interpreter.
        with reporting_compilation(
            self._node, self.orders[-1].job, lambda line: print(line, file=sys.stderr, flush=True)
        ):
            wait([loaded, self._given_up], return_when=FIRST_COMPLETED)
        if not loaded.done():
            order.abandon(task)
            self.abandon([])
            self._given_up.result()
        loaded.result().check()
        self.is_prepared = True
        # Those jobs have succeeded, and the node may forget them before the next order.
        self._settings.pop("after", None)

    def give_up(self) -> None:
        """Ends the wait of `prepare`, which can last as long as the job."""
        with contextlib.suppress(InvalidStateError):
            self._given_up.set_exception(PolityError("the executor was terminated"))

    def add(self, tasks: list[CallTask], on_result: Callable[[CallTask, Result], None]) -> None:
        """Adds tasks with the same user modules. Calls `on_result` when replicas agree."""
        self.prepare()
        # An order can be full, and the node can have dropped files that no order needed.
        for attempts_left in (2, 1, 0):
            try:
                order = self._open_order()
                inputs = self._store_own(tasks[0].files) | self._inputs | self._program
                described: list[tuple[dict[str, Any], OnResult]] = [
                    (self._described(task), functools.partial(on_result, task)) for task in tasks
                ]
                first = order.add(program().arguments, inputs, described, self._variables)
                for index, task in enumerate(tasks, first):
                    self._places[task] = order, index
                return
            except NodeError as error:
                if not attempts_left or error.code not in (*_TAKES_NO_TASKS, "missing_object"):
                    raise
                if error.code == "missing_object":
                    self._store_again()

    def abandon(self, unwanted: list[CallTask]) -> bool:
        """Gives up tasks, and cancels each job that has no others left.

        Returns whether a job has to be cancelled later, when its other tasks have ended.
        """
        for task in unwanted:
            if task in self._places:
                order, index = self._places.pop(task)
                order.abandon(index)
        is_pending = False
        for order in self.orders:
            try:
                is_pending |= order.cancel_if_abandoned()
            except NodeError as error:
                print(f"polity: cancelled calls may still run: {error}", file=sys.stderr)
        return is_pending

    def close(self) -> None:
        """Lets all jobs finish. All calls must have their answers."""
        for order in self.orders:
            try:
                order.close()
            except NodeError as error:
                print(f"polity: {error}", file=sys.stderr)
            order.stop()

    def _open_order(self) -> StandingOrder:
        """The latest order, or a new one if that takes no more calls."""
        latest = self.orders[-1]
        if not latest.takes_tasks():
            self.orders.append(StandingOrder(self._node, self._settings))
            if latest.is_usable:
                # Its job is finished as soon as its calls have their answers.
                latest.close()
        return self.orders[-1]

    def _described(self, task: CallTask) -> dict[str, Any]:
        """A task in the form that an order expects."""
        function = task.function.content
        if function not in self._functions:
            if len(self._functions) >= _MAX_FUNCTIONS:
                self._functions.clear()
            self._functions[function] = self._node.store(function)
        inputs = {_call.FUNCTION: self._functions[function]}
        calls = task.encode(self._salt + self._functions[function].encode())
        parameters = {_call.NUMBER: str(task.calls[0].number)}
        if len(calls) > SHORT_BYTES:
            inputs[_call.CALLS] = self._node.store(calls)
        else:
            parameters[_call.VARIABLE] = base64.b64encode(calls).decode()
        return {"inputs": inputs, "parameters": parameters}

    def _store_program(self) -> None:
        self._program = {name: self._node.store(text) for name, text in program().files.items()}

    def _store_again(self) -> None:
        """Uploads everything once more that later calls need."""
        self._functions.clear()
        self._own_files.clear()
        stored = self._store(self._files)
        for name in stored:
            if stored[name] != self._inputs[name]:
                raise UsageError(
                    f"{self._files[name]} has changed since this executor was opened",
                    "open another one for calls with the new file",
                )
        self._store_program()
        if self._initializer is not None:
            self._node.store(self._initializer)

    def _store_own(self, files: dict[str, Path]) -> dict[str, str]:
        """Stores the files of own modules, unless the node has them as they are now."""
        if len(self._own_files) >= _MAX_OWN_FILES:
            self._own_files.clear()
        stored = {}
        for name, path in files.items():
            given = self._files.get(name)
            if given and not (given.exists() and path.samefile(given)):
                message = f"{path} and {self._files[name]} have the same name in a call"
                raise UsageError(message, "rename one of them")
            status = path.stat()
            version = (path, status.st_mtime_ns, status.st_size)
            if version not in self._own_files:
                self._own_files[version] = self._store({name: path})[name]
            stored[name] = self._own_files[version]
        return stored

    def _store(self, files: dict[str, Path]) -> dict[str, str]:
        stored = {}
        # One after the other, because Python starts no threads while it ends.
        for name, path in files.items():
            if isinstance(path, StoredFile):
                stored[name] = path.cid
                continue
            with path.open("rb") as content:
                stored[name] = self._node.store(content)
        return stored
