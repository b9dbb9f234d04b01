"""Replaces the function that runs a program.

Every run finds its modules, gets its own random numbers, and ends without taking the interpreter
apart, because its memory is thrown away.
"""

import _io
import atexit
import contextlib
import gc
import io
import os
import sys
import threading
from pathlib import Path

import _reactor
import numpy

from . import scripts

_run = _reactor.run
_seed = numpy.random.seed


def _start(argv: list[str], environ: dict[str, str]) -> int:
    # Files beside the script would be results.
    sys.dont_write_bytecode = True
    sys.path[:0] = _module_path(argv, environ)
    # Libraries write settings there, such as matplotlib.
    environ.setdefault("HOME", "/tmp")
    scripts.begin(environ)
    code = scripts.finish_threads(_run(argv, environ))
    threading._shutdown()  # type: ignore[attr-defined]
    atexit._run_exitfuncs()
    _close_files()
    code = scripts.finish_files(code)
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except (OSError, ValueError, AttributeError):
            code = code or 120
    os._exit(code)


def _seed_numpy() -> None:
    """Does what `numpy.random.seed()` does, for the first call only, in a fifth of the time."""
    numpy.random.seed = _seed
    _seed(numpy.frombuffer(os.urandom(16), numpy.uint32))


def _module_path(argv: list[str], environ: dict[str, str]) -> list[str]:
    """What CPython puts before its library when it starts, which was long before this run."""
    script = argv[1] if len(argv) > 1 else "-"
    own = "" if script.startswith("-") else str(Path(script).absolute().parent)
    return [own, *filter(None, environ.get("PYTHONPATH", "").split(":"))]


def _rank(file: object) -> int:
    """A file that writes to another one comes before it: text, compressed data, buffers, files."""
    if isinstance(file, io.TextIOBase):
        return 0
    if isinstance(file, io.RawIOBase):
        return 3
    return 2 if type(file).__module__ == "_io" else 1


def _close_files() -> None:
    """Writes what a script left in the buffers of open files, as the end of CPython does."""
    # The abstract class in `io` takes ten times as long for each object.
    files = [item for item in gc.get_objects() if isinstance(item, _io._IOBase)]
    standard = [sys.stdin, sys.stdout, sys.stderr]
    standard += [getattr(stream, "buffer", None) for stream in standard]
    for file in sorted(files, key=_rank):
        if not any(file is stream for stream in standard):
            with contextlib.suppress(Exception):
                file.close()


_reactor.run = _start
# The interpreter calls it at the start of every run.
vars(numpy.random)["seed"] = _seed_numpy
