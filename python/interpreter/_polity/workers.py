"""Runs calls as another thread or process would, in this one."""

import contextlib
import contextvars
import io
import os
import pickle
import queue
import random
import sys
import threading
import types
from collections.abc import Callable, Iterator
from typing import Any

import numpy

from .notes import note
from .threads import outside_event_loop


class Shared:
    """An object that all processes share, so that it is never copied."""


class Channel(Shared):
    """A shared object through which one process can wait for another."""


_CHANNELS = (Channel, queue.Queue, threading.Event, threading.Condition, threading.Barrier)
_LOCKS = (type(threading.Lock()), type(threading.RLock()), threading.Semaphore)
# Pickle would look for functions and classes by their names, and find the same ones.
_KEPT = (Shared, types.FunctionType, type, *_CHANNELS, *_LOCKS)


def _kept(index: int) -> Any:
    """Stands in a pickle for an object that is not copied. `_Unpickler` replaces it."""
    raise NotImplementedError


class _Pickler(pickle.Pickler):
    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file, pickle.HIGHEST_PROTOCOL - 1)
        self.kept: list[Any] = []

    def reducer_override(self, value: Any) -> Any:
        if value is _kept or not isinstance(value, _KEPT):
            return NotImplemented
        self.kept.append(value)
        return _kept, (len(self.kept) - 1,)


class _Unpickler(pickle.Unpickler):
    kept: list[Any]

    def find_class(self, module: str, name: str) -> Any:
        if (module, name) == (__name__, _kept.__name__):
            return self.kept.__getitem__
        return super().find_class(module, name)


def send(value: Any) -> tuple[Any, bool]:
    """What another process receives, and whether that contains a channel."""
    file = io.BytesIO()
    pickler = _Pickler(file)
    pickler.dump(value)
    file.seek(0)
    unpickler = _Unpickler(file)
    unpickler.kept = pickler.kept
    return unpickler.load(), any(isinstance(kept, _CHANNELS) for kept in pickler.kept)


def copy(value: Any) -> Any:
    """What another process receives."""
    return send(value)[0]


class ThreadWorker:
    """Shares everything with its caller but context variables, such as numpy's error state."""

    def __init__(self) -> None:
        self._context = contextvars.Context()

    def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Calls the function. A call within a call gets the context of a new thread."""
        context, self._context = self._context, contextvars.Context()
        try:
            with outside_event_loop():
                return context.run(function, *args, **kwargs)
        finally:
            self._context = context

    initialize = call


class ProcessWorker:
    """Has its own variables of the script, random numbers and working directory."""

    def __init__(self, process: Any) -> None:
        note(
            "a task runs processes one after the other, and they share lists and other objects in "
            "global variables; --each and polity.Executor run tasks side by side"
        )
        self._process = process
        self._variables = vars(sys.modules["__main__"]).copy()
        self._directory = os.getcwd()  # noqa: PTH109
        self._random = random.Random().getstate()
        self._numpy_random = numpy.random.RandomState().get_state(legacy=False)

    def call(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Calls the function with copies of the arguments, and returns a copy of the result."""
        function, args, kwargs = copy((function, args, kwargs))
        with self.entered():
            return copy(function(*args, **kwargs))

    def initialize(self, function: Callable[..., Any], /, *args: Any) -> None:
        """Calls the initializer of a pool, whose result stays in the worker."""
        args = copy(args)
        with self.entered():
            function(*args)

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Puts the state of this process in the place of the caller's."""
        module: Any = sys.modules["multiprocessing.process"]
        variables = vars(sys.modules["__main__"])
        outer_variables = variables.copy()
        outer_processes = module._current_process, module._parent_process
        variables.update(self._variables)
        module._current_process, module._parent_process = self._process, outer_processes[0]
        self._swap()
        try:
            with outside_event_loop():
                yield
        finally:
            self._swap()
            module._current_process, module._parent_process = outer_processes
            self._variables = variables.copy()
            for name in variables.keys() - outer_variables.keys():
                del variables[name]
            variables.update(outer_variables)

    def _swap(self) -> None:
        directory = os.getcwd()  # noqa: PTH109
        states = random.getstate(), numpy.random.get_state(legacy=False)
        if directory != self._directory:
            os.chdir(self._directory)
        random.setstate(self._random)
        numpy.random.set_state(self._numpy_random)
        self._directory, (self._random, self._numpy_random) = directory, states


def pool_process() -> ProcessWorker:
    """The one worker of a pool of processes."""
    process = sys.modules["multiprocessing"].Process()
    process.name = process.name.replace("Process", "PoolWorker")
    process._popen = types.SimpleNamespace(pid=os.getpid(), poll=lambda: None)
    return ProcessWorker(process)
