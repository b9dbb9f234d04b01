"""Checkpoints for a long loop, in `polity run --segments N` and natively.

    with Checkpoint(step=0, total=0.0) as state:
        while state.step < 10**9:
            state.total += random.random()
            state.step += 1
            state.save_if_due()

After a checkpoint the script starts again from its first line, and `with` restores the values.
Polity sends this module with every script that imports it.
"""

from __future__ import annotations

import contextlib
import gc
import hashlib
import io
import os
import pickle
import random
import re
import stat
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from types import BuiltinMethodType, MethodType, ModuleType, SimpleNamespace
from typing import Any

_IN_TASK = sys.platform == "wasi"
_SEGMENT_FUEL = int(os.environ.get("POLITY_SEGMENT_FUEL", "0"))
# A task's clock counts a nanosecond for each unit of fuel. Python uses about 2T in ten minutes, a
# fifth of what `--time` gives. So above the default of 1T, the wall time ends long before the fuel.
_DUE_FUEL = _SEGMENT_FUEL // (2 if _SEGMENT_FUEL <= 10**12 else 20)
_INTERVAL_NS = min(_DUE_FUEL, 2 * 10**12) if _IN_TASK else 600 * 10**9
_STARTED_NS = time.monotonic_ns()
_SEARCH_DEPTH = 4
# After this many items in a row without a generator, a list or dict counts as plain data.
_LIST_GAP, _DICT_GAP = 10, 100
# These tell apart the tasks of an array or of an MPI job, even if only a library reads them.
_TASK_VARIABLES = (
    "LSB_JOBINDEX",
    "OMPI_COMM_WORLD_RANK",
    "PBS_ARRAYID",
    "PBS_ARRAY_INDEX",
    "PMI_RANK",
    "SGE_TASK_ID",
    "SLURM_ARRAY_TASK_ID",
    "SLURM_PROCID",
)
_NOT_STATE = ("in", "tmp", "dev", "usr", ".checkpoint")


class Checkpoint(SimpleNamespace):
    """Values that outlast a restart, as attributes. `pickle` must be able to save them.

    The generators of `random` and `numpy.random` are saved too, and so are those in variables that
    the `with` statement can see or in imported modules beside the script, also inside lists, dicts
    and objects. A script has one such statement.
    """

    __slots__ = ("_due_ns", "_files", "_generators", "_modules", "_path")
    _was_entered = False

    def __enter__(self) -> Checkpoint:
        if _IN_TASK and Checkpoint._was_entered:
            raise RuntimeError("a script has one Checkpoint; put all its loops into that block")
        Checkpoint._was_entered = True
        caller = sys._getframe(1)
        self._modules = set(sys.modules)
        variables = {**caller.f_globals, **caller.f_locals, **_own_globals(self._modules)}
        self._generators = _find_generators(variables)
        self._path = _file().absolute()
        self._due_ns = _STARTED_NS + _INTERVAL_NS
        self._files = _TaskFiles() if _IN_TASK and _SEGMENT_FUEL else None
        if self._path.exists():
            self._load()
        return self

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        if error is None:
            self._path.unlink(missing_ok=True)

    def save_if_due(self) -> None:
        """Calls `save` after about ten minutes, or sooner if a segment's limits are low."""
        if time.monotonic_ns() >= self._due_ns:
            self.save()

    def save(self) -> None:
        """Ends the segment. Natively it saves and returns; in a task without segments, returns."""
        if _IN_TASK and not _SEGMENT_FUEL:
            return
        states = {name: _state_of(value) for name, value in self._generators.items()}
        numpy_random = sys.modules.get("numpy.random")
        of_numpy = numpy_random.get_state() if numpy_random else None
        names = {id(value): name for name, value in self._generators.items()}
        for name, late in _find_generators(_own_globals(set(sys.modules) - self._modules)).items():
            if id(late) not in names:
                print(f"{name} is not saved; import its module above `with`.", file=sys.stderr)

        class Pickler(pickle.Pickler):
            # A generator that is both a variable and a value stays one object.
            def persistent_id(self, value: object) -> str | None:
                return names.get(id(value))

        draft = self._path.with_suffix(".draft")
        with draft.open("wb") as file:
            pickler = Pickler(file) if names else pickle.Pickler(file)
            pickler.dump((vars(self), states, random.getstate(), of_numpy))
            if self._files:
                pickle.dump(self._files.changes(), file)
            file.flush()
            os.fsync(file.fileno())
        draft.replace(self._path)
        if _IN_TASK:
            sys.exit(85)
        self._due_ns = time.monotonic_ns() + _INTERVAL_NS

    def _load(self) -> None:
        generators = self._generators

        class Unpickler(pickle.Unpickler):
            def persistent_load(self, name: str) -> object:
                return generators[name]

        with self._path.open("rb") as file:
            values, states, of_random, of_numpy = Unpickler(file).load()
            if self._files:
                removed, written = pickle.load(file)
                self._files.restore(removed, written, self._path.stat().st_mtime_ns)
        vars(self).clear()
        vars(self).update(values)
        for name, state in states.items():
            _restore(generators[name], state)
        random.setstate(of_random)
        if of_numpy is not None:
            import numpy.random

            numpy.random.set_state(of_numpy)
        if _IN_TASK:
            self._path.unlink()
        else:
            print(f"Resuming from {self._path.name}; delete it to start over.", file=sys.stderr)


class _TaskFiles:
    """What the `with` block does to files. A segment gets all inputs again, even deleted ones."""

    def __init__(self) -> None:
        self._at_start = _modification_times()
        self._written: set[str] = set()

    def changes(self) -> tuple[list[str], list[str]]:
        """The paths that the block has removed, and those that it has written, in all segments."""
        for item in gc.get_objects():
            if type(item) in (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom):
                # A closed or detached file has nothing to write.
                with contextlib.suppress(ValueError):
                    item.flush()
        now = _modification_times()
        written = [it for it in now if it in self._written or now[it] != self._at_start.get(it)]
        return sorted(self._at_start.keys() - now.keys()), sorted(written)

    def restore(self, removed: list[str], written: list[str], restored_ns: int) -> None:
        """`restored_ns` is the time of the files that come from the previous segment."""
        for path in sorted(self._at_start.keys() & removed, reverse=True):
            (os.rmdir if path.endswith("/") else os.unlink)(path)
        self._written = set(written)
        for path in written:
            if path.endswith("/"):
                Path(path).mkdir(parents=True, exist_ok=True)
            elif self._at_start.get(path, restored_ns) != restored_ns:
                print(
                    f"polity: each segment writes {path[1:]} again above its Checkpoint, which can "
                    "erase or repeat rows; start the file inside `with`, in the first step only",
                    file=sys.stderr,
                )


def _modification_times() -> dict[str, int]:
    """The task's files by their paths. A directory has a final slash, and the time 0."""
    # An input also has an unlisted copy under its name.
    names = {it.name for top in ("/", "/in") for it in _entries(top)}.difference(_NOT_STATE)
    waiting = [f"/{name}" for name in names if os.access(f"/{name}", os.F_OK)]
    found = {}
    while waiting:
        path = waiting.pop()
        about = os.lstat(path)
        if stat.S_ISDIR(about.st_mode):
            found[f"{path}/"] = 0
            waiting += [entry.path for entry in _entries(path)]
        else:
            found[path] = about.st_mtime_ns
    return found


def _entries(directory: str) -> list[os.DirEntry[str]]:
    """The interpreter would take a call of `os.scandir` for a search by the script."""
    return list(sys.modules["posix"].scandir(directory))


def _file() -> Path:
    """Natively the name depends on script, arguments and environment, so other runs start afresh.

    Only variables that the code names count, because others change with every login.
    """
    if _IN_TASK:
        return Path("/.checkpoint")
    script = Path(sys.argv[0])
    run = repr(sys.argv[1:]).encode() + (script.read_bytes() if script.is_file() else b"")
    modules = [sys.modules[name] for name in _own_modules(set(sys.modules))]
    files = [script, *(Path(getattr(module, "__file__", None) or "") for module in modules)]
    code = "".join(file.read_text("latin-1") for file in files if file.is_file())
    # Shells set `_`, and scripts use it as a separator.
    named = set(re.findall(r"""["'](\w+)(?=["'])""", code)) - {"_", *_TASK_VARIABLES}
    names = sorted(named.intersection(os.environ))
    stem = f".checkpoint-{_digest(run, _TASK_VARIABLES)}"
    path = Path(f"{stem}-{_digest(b'', names)}" if names else stem)
    others = sorted(other.name for other in Path().glob(f"{stem}*") if not other.suffix)
    if others and not path.exists():
        print(
            f"Starting over: {', '.join(others[:3])} came from other values of the variables that "
            f"the code names (now set: {', '.join(names) or 'none'}). "
            "To resume, run with the earlier values.",
            file=sys.stderr,
        )
    return path


def _digest(run: bytes, variables: Iterable[str]) -> str:
    values = "".join(f"\0{name}={os.environ[name]}" for name in variables if name in os.environ)
    return hashlib.sha256(run + os.fsencode(values)).hexdigest()[:12]


def _own_modules(modules: set[str]) -> Iterable[str]:
    """Those modules and packages that lie beside the script."""
    directory = Path(sys.argv[0]).resolve().parent
    for module in sorted(modules - {__name__}):
        own = module.partition(".")[0]
        if own in sys.stdlib_module_names:
            continue
        if (directory / f"{own}.py").is_file() or (directory / own).is_dir():
            yield module


def _own_globals(modules: set[str]) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for module in _own_modules(modules):
        variables = getattr(sys.modules[module], "__dict__", {}).items()
        found |= {f"{module}.{key}": it for key, it in variables if not key.startswith("__")}
    return found


def _find_generators(variables: dict[str, Any]) -> dict[str, Any]:
    """The generators by their paths, which are the same each time the script starts."""
    numpy_random = sys.modules.get("numpy.random")
    names = ["Generator", "RandomState", "BitGenerator", "SeedSequence"] if numpy_random else []
    kinds = (random.Random, *(getattr(numpy_random, name) for name in names))
    found: dict[str, Any] = {}
    searched: dict[int, int] = {}

    def search(path: str, value: object, depth: int) -> None:
        if isinstance(value, (int, float, str, type, ModuleType, random.SystemRandom)):
            return
        if isinstance(value, kinds):
            found[path] = value
        elif depth > searched.get(id(value), 0):
            searched[id(value)] = depth
            parts, gap = _parts_of(value)
            last = -1
            for at, (key, part) in enumerate(parts):
                if at - last > gap:
                    break
                count = len(found)
                search(f"{path}[{key if isinstance(key, str) else at!r}]", part, depth - 1)
                if len(found) > count:
                    last = at

    for name, value in variables.items():
        if not name.startswith("__"):
            search(name, value, _SEARCH_DEPTH)
    return found


def _parts_of(value: object) -> tuple[Iterable[tuple[object, object]], int]:
    if isinstance(value, (list, tuple)):
        return enumerate(value), _LIST_GAP
    if isinstance(value, (MethodType, BuiltinMethodType)):
        return [("self", value.__self__)], 1
    parts = value if isinstance(value, dict) else getattr(value, "__dict__", {})
    return parts.items(), _DICT_GAP


def _state_of(generator: Any) -> object:
    if hasattr(generator, "n_children_spawned"):
        return generator.n_children_spawned
    return getattr(generator, "bit_generator", generator).__getstate__()


def _restore(generator: Any, state: Any) -> None:
    if hasattr(generator, "n_children_spawned"):
        # The count of a SeedSequence is read-only.
        for _ in range(generator.n_children_spawned, state):
            generator.spawn(1)
    else:
        getattr(generator, "bit_generator", generator).__setstate__(state)
