"""Runs a group of calls in one task, and measures them. This file travels.

`_call.py` is part of the interpreter and reads one message with arguments. A group has a message
for each call, so this module replaces some functions of the modules there.
"""

import marshal
import os
import sys
import types
from collections.abc import Iterator
from time import monotonic
from typing import Any


class Group:
    """The calls of this task. The clock of a task counts its work, so all replicas stop alike."""

    def __init__(self, program: dict[str, Any]) -> None:
        """`program` has the variables of `_start.py`."""
        self._program = program
        self._call = call = program["call"]
        self._read, call.objects.read = call.objects.read, self._read_all
        self._factory, call.objects._factory = call.objects._factory, self._compile_once
        self._answer, call.answer = call.answer, self._encoded_answer
        self._importer: Any = sys.modules["_frozen_importlib"]
        self._import = self._importer._find_and_load
        self._compiled: dict[Any, Any] = {}
        self._answers: list[bytes] = []
        self._size_bytes = 0
        self._import_seconds = self._call_seconds = 0.0

    def run(self, answers_of: Any, messages: list[bytes], notes: Any) -> list[Any]:
        """The seconds of setup and of the calls, the size of each answer, and all answers."""
        began = monotonic()
        answers = answers_of(messages, notes)
        # If no call could begin, the only answer says why.
        encoded = self._answers or [self._encode(answers[0])]
        setup_seconds = monotonic() - began - self._call_seconds
        return [setup_seconds, self._call_seconds, [*map(len, encoded)], b"".join(encoded)]

    def _read_all(self, messages: list[bytes]) -> list[Any]:
        self._function, group, *initializers = messages
        seeds, calls, *limits = marshal.loads(group)
        function, *values = self._read([self._function, *calls, *initializers])
        # A further copy of the function must not undo what the initializer did to a class.
        self._call.attributes.match_class = lambda *_: None
        return [function, self._calls(seeds, values, *limits), *values[len(calls) :]]

    def _calls(
        self, seeds: list[int], calls: list[Any], max_seconds: float, max_bytes: float
    ) -> Iterator[Any]:
        """The arguments of each call, until the group is over a limit."""
        directory, began = os.getcwd(), monotonic()  # noqa: PTH109
        self._importer._find_and_load = self._timed_import
        for seed, call in zip(seeds, calls, strict=False):
            self._program["seed"] = seed
            yield call.pop()
            self._call_seconds = monotonic() - began - self._import_seconds
            if self._call_seconds > max_seconds or self._size_bytes > max_bytes:
                return
            if os.getcwd() != directory:  # noqa: PTH109
                os.chdir(directory)

    def _encoded_answer(self, function: Any, *arguments: Any) -> None:
        # As in a process pool, each call gets its own copy of a partial or of a method's object.
        if self._answers and (type(function) is not types.FunctionType or function.__closure__):
            path = sys.path.copy()
            (function,) = self._read([self._function])
            sys.path[:] = path
        # At once, because a later call may change the object that this one returned.
        self._answers.append(self._encode(self._answer(function, *arguments)))
        self._size_bytes += len(self._answers[-1])

    def _encode(self, answer: Any) -> Any:
        return self._call.values.encode([answer], self._call._object_json)

    def _compile_once(self, definition: dict[str, Any]) -> Any:
        key = (definition["file"], definition["line"], definition["source"], *definition["free"])
        if key not in self._compiled:
            self._compiled[key] = self._factory(definition)
        return self._compiled[key]

    def _timed_import(self, *arguments: Any, **named: Any) -> Any:
        """An import inside a function counts as setup, because the next call does not repeat it."""
        self._importer._find_and_load, began = self._import, monotonic()
        try:
            return self._import(*arguments, **named)
        finally:
            self._importer._find_and_load = self._timed_import
            self._import_seconds += monotonic() - began
