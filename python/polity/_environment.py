"""What exists where calls run: modules that can be imported, and the classes that travelled."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterable, Mapping

from . import _instances, _names

# What the interpreter has besides the standard library.
INSTALLED_MODULES = frozenset(_names.INSTALLED.split())
# The names of variables that usually hold secrets. Shorter values occur in other texts by chance.
_SECRET = re.compile(
    r"KEY(?!BOARD|MAP|RING)|TOKEN|SECRET|PASS|CREDENTIAL|AUTH(?!OR(?!I[SZ]))|DATABASE_URL|_DSN",
    re.IGNORECASE,
)
_MIN_SECRET_LENGTH = 6


class Environment:
    """Knows what functions can use there, and which classes the objects in results can have."""

    def __init__(
        self,
        packages: Iterable[str] = (),
        variables: Mapping[str, str | None] | None = None,
        inputs: Iterable[str] = (),
    ) -> None:
        self.variables = dict(variables or {})
        """The variables of every call's environment. None stands for one that is left unset."""
        self.modules = INSTALLED_MODULES | sys.stdlib_module_names | frozenset(packages)
        """The modules that every call can import."""
        self.inputs = frozenset(inputs)
        """The paths of the files that the user gives to every call."""
        self._classes: dict[tuple[str, str], type] = {}
        self._own_modules: set[str] = set()
        self._markers: dict[int, tuple[int, object]] = {}

    def secrets(self) -> dict[str, str]:
        """The variables of this process that look like secrets, and that calls do not get."""
        found = {name: os.environ.get(name, "") for name in os.environ if _SECRET.search(name)}
        return {
            name: value
            for name, value in found.items()
            # Paths, such as that in SSH_AUTH_SOCK, only say where a secret is.
            if len(value) >= _MIN_SECRET_LENGTH
            and not (value.startswith("/") and os.path.exists(value))  # noqa: PTH110 (any length)
            and self.variables.get(name) != value
        }

    def marker(self, value: object, *, add: bool) -> int | None:
        """The number by which all messages refer to a sentinel, such as `MISSING = object()`."""
        if add:
            self._markers.setdefault(id(value), (len(self._markers), value))
        return self._markers.get(id(value), (None,))[0]

    def add_class(self, travelled: type) -> None:
        """Lets results have objects of a class that a call got."""
        self._classes[travelled.__module__, travelled.__qualname__] = travelled

    def add_modules(self, names: Iterable[str]) -> None:
        """Lets results have objects of all classes in the modules and packages that a call got."""
        self._own_modules.update(names)

    def find_class(self, module: str, name: str) -> type | None:
        """The class with this name, if an object of it may come from a machine of strangers."""
        travelled = self._classes.get((module, name))
        if travelled is not None:
            return travelled
        # Importing a module that the name leads to would run its code for a stranger.
        found = _instances.find_loaded(module, name)
        if found is None:
            return None
        # Modules also have the names of classes that they import.
        is_own = found.__module__.partition(".")[0] in self._own_modules
        return found if is_own or _instances.is_harmless(found) else None
