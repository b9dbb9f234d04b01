"""The caller's own modules and packages, which travel as files together with their data."""

from __future__ import annotations

import functools
import importlib.metadata
import importlib.util
import sys
import types
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from . import _script
from ._environment import INSTALLED_MODULES
from ._errors import CannotTravelError
from ._kv_errors import NOT_IN_TASKS


class OwnModules:
    """The modules that one message needs, and that the interpreter lacks."""

    def __init__(self, available: frozenset[str], inputs: frozenset[str]) -> None:
        self._inputs = inputs
        self._available = available
        self.roots: dict[str, dict[str, Path]] = {}
        """The files of each module or package at the top, by their paths there."""

    def files(self) -> dict[str, Path]:
        """All files, by their paths there."""
        return {name: file for files in self.roots.values() for name, file in files.items()}

    def has(self, module: str) -> bool:
        """Whether a module travels."""
        return module.partition(".")[0] in self.roots

    def defines(self, value: Any) -> bool:
        """Whether a module that travels defines a function or class when it is imported."""
        if not self.roots or not callable(value):
            return False
        module, name = getattr(value, "__module__", None), getattr(value, "__qualname__", None)
        if not isinstance(module, str) or not isinstance(name, str) or not self.has(module):
            return False
        found: Any = sys.modules.get(module)
        for part in name.split("."):
            found = getattr(found, part, None)
        # A script can have replaced the function by a wrapper with the same name.
        return found is value and getattr(value, "__globals__", {}).get("__name__") != "__main__"

    def mark(self) -> int:
        """A point to which `forget` can return."""
        return len(self.roots)

    def forget(self, mark: int) -> None:
        """Drops the modules that were added after a mark."""
        for root in list(self.roots)[mark:]:
            del self.roots[root]

    def need_all(self, names: Iterable[str], owner: str) -> None:
        """Makes sure that some modules can be imported there."""
        for name in sorted(names):
            self.need(name, owner)

    def need(
        self,
        name: str,
        owner: str,
        *,
        module: types.ModuleType | None = None,
        optional: bool = False,
    ) -> None:
        """Makes a module importable in the task. Errors name `owner` as the code that needs it."""
        root = name.partition(".")[0]
        if root in self._available or root in self.roots or root == "__main__":
            return
        paths = _locations(root, module)
        if not paths:
            # The function may handle that a module is missing.
            return
        if any(
            _is_installed(path) or not (path.suffix == ".py" or path.is_dir()) for path in paths
        ):
            if optional:
                return
            raise _lacking(root, owner)
        files = {}
        for path in paths:
            # A package travels whole.
            found = _script.tree(path) if path.is_dir() else {f"{root}.py": path}
            for there, file in found.items():
                _, slash, below = there.partition("/")
                files[f"{root}/{below}" if slash else there] = file
        self.roots[root] = _script.without_secrets(files, self._inputs)
        for file in (file for file in files.values() if file.suffix == ".py"):
            status = file.stat()
            needed, others = _imports(file, status.st_mtime_ns, status.st_size)
            self.need_all(needed, str(file))
            for other in others:
                self.need(other, owner, optional=True)


def path_there(path: str, module: str) -> str | None:
    """Maps a path beside a user's module to one relative to the task's working directory."""
    root = sys.modules.get(module.partition(".")[0]) if module != "__main__" else None
    variables = getattr(root, "__dict__", {})
    location = next(iter(variables.get("__path__", ())), variables.get("__file__"))
    if not location:
        return None
    for directory in (Path(location).parent, Path(location).resolve().parent):
        if f"{path}/".startswith(f"{directory}/"):
            return path[len(str(directory)) + 1 :]
    return None


def _locations(root: str, module: types.ModuleType | None) -> list[Path]:
    """The file of a module, or the directories of a package."""
    try:
        spec = importlib.util.find_spec(root)
    except (ImportError, ValueError):
        spec = None
    origin = (spec and spec.origin) or getattr(module, "__file__", None)
    if origin is not None:
        path = Path(origin)
        return [path.parent if path.name == "__init__.py" else path]
    # Any directory counts as a package without `__init__.py`, also one that only has data.
    directories = map(Path, (spec and spec.submodule_search_locations) or ())
    return [directory for directory in directories if any(directory.rglob("*.py"))]


@functools.lru_cache(maxsize=1024)
def _imports(file: Path, *_version: int) -> tuple[set[str], list[str]]:
    """The modules that a file surely imports, and those that it may import."""
    tree = _script.parse(file)
    needed = _script.surely_imported(tree)
    return needed, sorted(_script.imported(tree) - needed)


def _is_installed(path: Path) -> bool:
    return bool({"site-packages", "dist-packages"} & set(path.parts))


def _lacking(root: str, owner: str) -> CannotTravelError:
    if root == "polity":
        message = f"{owner} needs the module polity, but a task cannot reach a node or its keys"
        return CannotTravelError(message, NOT_IN_TASKS)
    have = ", ".join(sorted(INSTALLED_MODULES))
    package = importlib.metadata.packages_distributions().get(root, [root])[0]
    return CannotTravelError(
        f"{owner} needs the module {root}, which the interpreter lacks",
        f"a package in pure Python can travel: polity.Executor(requirements=['{package}'])"
        f"\n  always available: the standard library and {have}",
    )
