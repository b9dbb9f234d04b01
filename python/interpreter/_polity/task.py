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
from typing import Any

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
    scripts.begin(argv, environ)
    code = scripts.finish_threads(_run(argv, environ))
    threading._shutdown()  # type: ignore[attr-defined]
    atexit._run_exitfuncs()
    streams = [sys.stdout, sys.stderr]
    for stream in streams:
        if not _flush(stream):
            code = code or 120
    # A script may have put its own files in their place, which are about to be closed.
    sys.stdout, sys.stderr = sys.__stdout__, sys.__stderr__
    _flush(sys.stdout)
    _close_files()
    code = scripts.finish_files(code)
    _flush(sys.stdout)
    _flush(sys.stderr)
    os._exit(code)


def _flush(stream: Any) -> bool:
    """Returns false if that fails. Like CPython, it skips a stream that is absent or closed."""
    try:
        if stream is not None and not getattr(stream, "closed", False):
            stream.flush()
    except Exception:
        return False
    return True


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
    for file in sorted(files, key=_rank):
        with contextlib.suppress(Exception):
            if _is_standard(file):
                file.flush()
            else:
                file.close()


def _is_standard(file: Any) -> bool:
    """Whether closing it would close a standard stream, to which others may still write."""
    try:
        return type(file).__module__ == "_io" and file.fileno() <= 2
    except (OSError, AttributeError):
        return False


_reactor.run = _start
# The interpreter calls it at the start of every run.
vars(numpy.random)["seed"] = _seed_numpy
