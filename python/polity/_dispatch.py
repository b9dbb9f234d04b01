"""Sends calls to standing orders, and opens another order before one expires."""

from __future__ import annotations

import hashlib
import sys
import weakref
from concurrent.futures import Future
from pathlib import Path
from typing import Any

from . import _call
from ._call_task import CallTask, TaskFutures
from ._compilation import reporting_compilation
from ._errors import NodeError, UsageError
from ._node import Node
from ._order import warn_if_nobody_can_run
from ._result import Result
from ._standing import OnResult, StandingOrder

# Longer calls travel as files. All parameters of a task have at most 64 KiB.
SHORT_BYTES = 16 << 10
# The modules that run calls on other machines, where `_call` is `_polity_call`. Each stands after
# those that it imports when it starts.
TRAVELLING_MODULES = (
    "_parts",
    "_instances",
    "_tables",
    "_scientific",
    "_values",
    "_attributes",
    "_objects",
    "_call",
)
# The program that runs calls, and the sources of its modules.
_PROGRAM, _CODE = "_polity_start.py", "_polity_code"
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
        self._files = {**files, _PROGRAM: Path(__file__).with_name("_start.py")}
        self._code = _code()
        self._is_prepared = False
        self._functions: dict[bytes, str] = {}
        self._own_files: dict[tuple[Path, int, int], str] = {}
        self._places: weakref.WeakKeyDictionary[TaskFutures, tuple[StandingOrder, int]] = (
            weakref.WeakKeyDictionary()
        )
        self._inputs = self._store(self._files)
        if initializer is not None:
            self._inputs[_call.INITIALIZER] = node.store(initializer)
        self.orders = [StandingOrder(node, settings)]

    def prepare(self) -> None:
        """Runs a task without calls, which waits for the interpreter and for earlier jobs.

        Later tasks must not use its output, or one machine could control all their results.
        """
        if self._is_prepared:
            return
        loaded: Future[Result] = Future()
        # The node may have dropped the program since the executor was opened.
        inputs = self._store({_PROGRAM: self._files[_PROGRAM]})
        self._inputs[_CODE] = inputs[_CODE] = self._node.store(self._code)
        self._open_order().add([_PROGRAM, "--load"], inputs, [({}, loaded.set_result)])
        if "needs" in self._settings:
            warn_if_nobody_can_run(self._node, self.orders[-1].job)
        # This first task waits for the nodes that lack the compiled interpreter.
        with reporting_compilation(
            self._node, self.orders[-1].job, lambda line: print(line, file=sys.stderr, flush=True)
        ):
            loaded.result().check()
        self._is_prepared = True
        # Those jobs have succeeded, and the node may forget them before the next order.
        self._settings.pop("after", None)

    def add(self, tasks: list[CallTask]) -> None:
        """Adds tasks that have the same own modules. Each gets its answers once replicas agree."""
        self.prepare()
        # An order can be full, and the node can have dropped files that no order needed.
        for attempts_left in (2, 1, 0):
            try:
                order = self._open_order()
                inputs = self._store_own(tasks[0].files) | self._inputs
                first = order.add([_PROGRAM], inputs, self._described(tasks), self._variables)
                for index, task in enumerate(tasks, first):
                    self._places[task.futures] = order, index
                return
            except NodeError as error:
                if not attempts_left or error.code not in (*_TAKES_NO_TASKS, "missing_object"):
                    raise
                if error.code == "missing_object":
                    self._store_again()

    def abandon(self, unwanted: list[TaskFutures]) -> bool:
        """Gives up tasks, and cancels each job that has no others left.

        Returns whether a job has to be cancelled later, when its other tasks have ended.
        """
        for futures in unwanted:
            if futures in self._places:
                order, index = self._places.pop(futures)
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

    def _described(self, tasks: list[CallTask]) -> list[tuple[dict[str, Any], OnResult]]:
        """The tasks as an order takes them."""
        described: list[tuple[dict[str, Any], OnResult]] = []
        for task in tasks:
            if task.function not in self._functions:
                if len(self._functions) >= _MAX_FUNCTIONS:
                    self._functions.clear()
                self._functions[task.function] = self._node.store(task.function)
            inputs = {_call.FUNCTION: self._functions[task.function]}
            # A message without bytes or arrays is one line of ASCII.
            if len(task.calls) <= SHORT_BYTES and b"\n" not in task.calls:
                parameters = {_call.VARIABLE: task.calls.decode("ascii")}
            else:
                parameters = {}
                inputs[_call.CALLS] = self._node.store(task.calls)
            parameters[_call.NUMBER] = str(task.number)
            described.append(({"inputs": inputs, "parameters": parameters}, task.complete))
        return described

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
        self._node.store(self._code)
        if self._initializer is not None:
            self._node.store(self._initializer)

    def _store_own(self, files: dict[str, Path]) -> dict[str, str]:
        """Stores the files of own modules, unless the node has them as they are now."""
        if len(self._own_files) >= _MAX_OWN_FILES:
            self._own_files.clear()
        stored = {}
        for name, path in files.items():
            if name in self._files and not path.samefile(self._files[name]):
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
            with path.open("rb") as content:
                stored[name] = self._node.store(content)
        return stored


def _code() -> bytes:
    """The modules that run calls and their version, as `_start.py` reads them."""
    here = Path(__file__).parent
    sources = {name: (here / f"{name}.py").read_bytes() for name in TRAVELLING_MODULES}
    version = hashlib.sha256(b"".join(sources[name] for name in sorted(sources))).hexdigest()
    parts = [part for name in sources for part in (f"_polity{name}".encode(), sources[name])]
    return f"{version}\n".encode() + b"\0".join(parts)
