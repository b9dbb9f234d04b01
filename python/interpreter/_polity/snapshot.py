"""The last steps before the interpreter's memory is stored."""

import array
import gc
import hashlib
import importlib
import sys
import types
from pathlib import Path
from typing import Any

# The directory with the modules that run calls of an executor.
_CALL_MODULES_DIR = "/usr/local/lib/polity"

_objects: list[object]


def load_calls() -> None:
    """Loads the modules that run calls of an executor, so that calls need not bring them."""
    path = sys.path.copy()
    sys.path.insert(0, _CALL_MODULES_DIR)
    calls: Any = importlib.import_module("_polity_call")
    importlib.import_module("_polity_tables")
    sys.path[:] = path
    sources = b"".join(file.read_bytes() for file in sorted(Path(_CALL_MODULES_DIR).iterdir()))
    calls.VERSION = hashlib.sha256(sources).hexdigest()


def keep_objects() -> None:
    """Makes the collector leave alone everything that is here, which makes every run faster."""
    global _objects
    gc.collect()
    # `keep_objects` in crates/execution makes these objects immortal. Then their use writes no
    # reference counts, so that a run changes fewer pages. The list keeps them until then.
    _objects = _all_objects()
    sys.stdout.buffer.write(array.array("I", map(id, _objects)))
    sys.stdout.flush()
    gc.freeze()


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
