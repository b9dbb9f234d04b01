"""Runs the processes of `multiprocessing` one after the other, as `waiting` describes."""

import itertools
import os
import signal
import sys
import threading
import traceback
from typing import Any

from . import shared_objects, waiting, workers
from .notes import note

_pids = itertools.count(os.getpid() + 1)
# What `BaseProcess` keeps for itself. All other attributes are copied to the process.
_OWN_ATTRIBUTES = ("_config", "_popen")


class _Child:
    """Takes the place of `multiprocessing.popen_fork.Popen`."""

    sentinel = None

    def __init__(self, process: Any) -> None:
        self.pid = next(_pids)
        self._exit_code: int | None = None
        given = {name: it for name, it in vars(process).items() if name not in _OWN_ATTRIBUTES}
        attributes, has_channel = workers.send(given)
        self._process = object.__new__(type(process))
        vars(self._process).update(attributes, _config=process._config, _popen=self)
        self._worker = workers.ProcessWorker(self._process)
        self._work = waiting.Deferred(process.name, self._run, process.daemon)
        waiting.defer(self._work)
        if not has_channel:
            waiting.run(self._work)

    def _run(self) -> None:
        try:
            with self._worker.entered():
                self._process.run()
            self._exit_code = 0
        except SystemExit as error:
            code = error.code or 0
            if not isinstance(code, int):
                print(code, file=sys.stderr)
            self._exit_code = code if isinstance(code, int) else 1
        except Exception:
            print(f"Process {self._process.name}:", file=sys.stderr)
            traceback.print_exc()
            self._exit_code = 1

    def poll(self) -> int | None:
        # `start` polls all children, and must not run them.
        if sys._getframe(1).f_code.co_name != "_cleanup":
            waiting.poll()
        return self._exit_code

    def wait(self, timeout: float | None = None) -> int | None:
        waiting.run(self._work)
        waiting.wait(lambda: self._exit_code is not None, timeout)
        return self._exit_code

    def terminate(self) -> None:
        if waiting.cancel(self._work):
            note(f"{self._process.name} was terminated before it ran; call its join() first")
        if self._exit_code is None:
            self._exit_code = -signal.SIGTERM

    kill = interrupt = terminate

    def close(self) -> None:
        pass


def install(package: Any) -> None:
    """Changes the package `multiprocessing` and its contexts."""
    context = package.context
    for process in (context.ForkProcess, context.SpawnProcess, context.ForkServerProcess):
        process._Popen = staticmethod(_Child)
    context.ForkServerContext._check_available = lambda _: None
    replacements: dict[str, Any] = {
        "Lock": threading.Lock,
        "RLock": threading.RLock,
        "Condition": threading.Condition,
        "Semaphore": threading.Semaphore,
        "BoundedSemaphore": threading.BoundedSemaphore,
        "Event": threading.Event,
        "Barrier": threading.Barrier,
        "Queue": shared_objects.Queue,
        "JoinableQueue": shared_objects.Queue,
        "SimpleQueue": shared_objects.Queue,
        "Pipe": shared_objects.pipe,
        "Value": shared_objects.Value,
        "RawValue": shared_objects.Value,
        "Array": shared_objects.Array,
        "RawArray": shared_objects.Array,
        "Manager": shared_objects.Manager,
    }
    for name, replacement in replacements.items():
        setattr(context.BaseContext, name, staticmethod(replacement))
        setattr(package, name, replacement)
