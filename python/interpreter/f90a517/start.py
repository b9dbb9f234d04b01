"""Prepares CPython before its memory is stored in the program.

Imports what most scripts need, and replaces the function that runs a program: every run finds its
modules, gets its own random numbers, and ends without taking the interpreter apart, because its
memory is thrown away.
"""

import _io
import _socket
import array
import atexit
import contextlib
import errno
import gc
import hashlib
import importlib.machinery
import io
import os
import runpy  # noqa: F401 (every run needs it)
import sys
import threading
import types
from pathlib import Path
from typing import Any

import _reactor  # type: ignore[import-not-found]
import numpy
import pandas

_run = _reactor.run
_seed = numpy.random.seed
# The directory with the modules that run calls of an executor.
_CALL_MODULES_DIR = "/usr/local/lib/polity"


class _NumpyWithPointerIntegers:
    """numpy for a compiled module whose whole numbers have the size of a pointer."""

    def __getattr__(self, name: str) -> Any:
        return getattr(numpy, name)

    @staticmethod
    def empty(shape: Any, dtype: Any = float) -> Any:
        return numpy.empty(shape, numpy.intp if dtype is int else dtype)


class _SklearnRandomImporter(importlib.machinery.BuiltinImporter):
    """Loads the module of scikit-learn that draws samples, with numbers as it was compiled for."""

    @classmethod
    def find_spec(cls, name: str, path: Any = None, target: Any = None) -> Any:
        return super().find_spec(name) if name == "sklearn.utils._random" else None

    @staticmethod
    def exec_module(module: Any) -> None:
        importlib.machinery.BuiltinImporter.exec_module(module)
        module.np = _NumpyWithPointerIntegers()


class _Matplotlib:
    """Finds matplotlib, which reads its fonts as files beside it, not in the archive."""

    @staticmethod
    def find_spec(name: str, path: Any = None, target: Any = None) -> Any:
        if name != "matplotlib":
            return None
        spec = importlib.machinery.PathFinder.find_spec(name, path, target)
        if spec is not None and str(spec.origin).startswith("/usr/local/lib/python315.zip/"):
            spec.origin = "/usr/local/lib/matplotlib/__init__.py"
        return spec


def _no_network(*_: Any, **__: Any) -> Any:
    advice = "give it files, with --each or --input"
    raise OSError(errno.ENETUNREACH, f"a task has no network; {advice}")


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


def _start(argv: list[str], environ: dict[str, str]) -> int:
    # Files beside the script would be results.
    sys.dont_write_bytecode = True
    sys.path[:0] = _module_path(argv, environ)
    # Libraries write settings there, such as matplotlib.
    environ.setdefault("HOME", "/tmp")
    code = _run(argv, environ)
    threading._shutdown()  # type: ignore[attr-defined]
    atexit._run_exitfuncs()
    _close_files()
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except (OSError, ValueError, AttributeError):
            code = code or 120
    os._exit(code)


def _name_integers() -> None:
    """Gives numpy's names of its default integer to the type that it is here, with 64 bits."""
    signed, unsigned = numpy.int64, numpy.uint64
    numpy.int_, numpy.uint = signed, unsigned
    names = numpy._core.numerictypes.sctypeDict
    # `randint` asks for "long".
    names.update(int=signed, int_=signed, long=signed, uint=unsigned, ulong=unsigned)
    # Arrays of this type are printed without it.
    numpy._core.arrayprint._typelessdata[0] = signed


def _load_calls() -> None:
    """Loads the modules that run calls of an executor, so that calls need not bring them."""
    path = sys.path.copy()
    sys.path.insert(0, _CALL_MODULES_DIR)
    calls: Any = importlib.import_module("_polity_call")
    importlib.import_module("_polity_tables")
    sys.path[:] = path
    sources = b"".join(file.read_bytes() for file in sorted(Path(_CALL_MODULES_DIR).iterdir()))
    calls.VERSION = hashlib.sha256(sources).hexdigest()


def _all_objects() -> list[object]:
    """All objects but strings. Python has another way of its own to keep those for ever."""
    waiting = gc.get_objects()
    found: dict[int, object] = {}
    while waiting:
        item = waiting.pop()
        if id(item) not in found and type(item) is not str:
            found[id(item)] = item
            waiting += gc.get_referents(item)
            if type(item) is types.CodeType:
                waiting += [item.co_consts, item.co_names]
    return list(found.values())


_reactor.run = _start
# The library has no such function, and everything that connects begins with it.
_socket.getaddrinfo = _no_network
# The interpreter calls it at the start of every run.
numpy.random.seed = _seed_numpy
sys.meta_path[:0] = [_Matplotlib, _SklearnRandomImporter]

_name_integers()
_load_calls()

# The first use of these functions imports more modules.
pandas.read_csv(io.StringIO("a,b\n1,x\n")).groupby("b").a.mean().to_csv(io.StringIO())
numpy.random.default_rng()
# The collector leaves everything alone that is here already, which makes every run faster.
gc.collect()
# `keep_objects` in crates/execution makes these objects immortal. Then their use writes no
# reference counts, so that a run changes fewer pages. The list keeps them until then.
_objects = _all_objects()
sys.stdout.buffer.write(array.array("I", map(id, _objects)))
sys.stdout.flush()
gc.freeze()
