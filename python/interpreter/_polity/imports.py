"""Changes modules when they are imported, so that a script pays only for what it uses."""

import sys
from collections.abc import Callable
from importlib.machinery import ModuleSpec
from typing import Any

Change = Callable[[Any], None]

_changes: dict[str, list[Change]] = {}


def after_import(name: str) -> Callable[[Change], Change]:
    """Calls the decorated function with the module `name`, before its first importer gets it."""

    def register(change: Change) -> Change:
        if name in sys.modules:
            change(sys.modules[name])
        else:
            _changes.setdefault(name, []).append(change)
        return change

    return register


class _ChangingLoader:
    """Stands in for the loader of one module until the module runs."""

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: Any) -> None:
        spec = module.__spec__
        module.__loader__ = spec.loader = self._loader
        self._loader.exec_module(module)
        for change in _changes[spec.name]:
            change(module)


class _ChangingFinder:
    @classmethod
    def find_spec(cls, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        if name not in _changes:
            return None
        for finder in sys.meta_path[sys.meta_path.index(cls) + 1 :]:
            # Python skips finders of old packages, which lack this method.
            spec = finder.find_spec(name, path, target) if hasattr(finder, "find_spec") else None
            if spec is not None:
                spec.loader = _ChangingLoader(spec.loader)  # type: ignore[assignment]
                return spec
        return None


sys.meta_path.insert(0, _ChangingFinder)
