"""Makes the functions, classes and instances of a call on another machine. This file travels.

A message is a list: a value, the names of the caller's own modules that arrived as files, the
definitions of all objects that occur in the value, and the present variables of those modules.
`_functions.py` writes it.
"""

from __future__ import annotations

import ast
import collections
import contextlib
import importlib
import io
import linecache
import os
import sys
import types
from typing import Any

if __package__:
    from . import _attributes as attributes
    from . import _instances as instances
    from . import _parts as check
    from . import _values as values
else:
    import _polity_attributes as attributes  # type: ignore[no-redef]
    import _polity_instances as instances  # type: ignore[no-redef]
    import _polity_parts as check  # type: ignore[no-redef]
    import _polity_values as values  # type: ignore[no-redef]

# The name suffix of a stand-in module, for a module whose functions were sent without its file.
_OF_CALLER = "_of_caller"

# The caller's own modules and packages that arrived as files.
_OWN: set[str] = set()
# The modules from which functions came, with their global variables.
_MODULES: dict[str, types.ModuleType] = {}
# The classes that were made. A function and its arguments arrive in two messages and share them.
_CLASSES: dict[tuple[str, str, str], Any] = {}
# The modules and names that they have for the caller.
_NAMES: dict[type, tuple[str, str]] = {}
# The objects that code recognises by their identity, which the messages share, too.
_MARKERS: dict[int, Any] = {}


def read(messages: list[bytes]) -> list[Any]:
    """The value of each message. This runs the code in them."""
    decoded = [_decode(message) for message in messages]
    _OWN.update(name for (_, own, _, _), _ in decoded for name in own)
    if _OWN:
        # A package named like a task's own directory, such as `out`, exists only under /in.
        sys.path.append("/in")
    results = []
    for (value, _, definitions, variables), has_references in decoded:
        objects = _Objects(definitions)
        results.append(objects.resolve(value) if has_references else value)
        objects.set_attributes(variables)
    return results


def _decode(message: bytes) -> tuple[Any, bool]:
    """The parts of a message, and whether anything in them has still to be made."""
    references: list[_Reference] = []

    def refer(tag: str, parts: Any) -> _Reference:
        references.append(_Reference(tag, parts))
        return references[-1]

    return values.decode(message, refer, trusted=True), bool(references)


def is_of_caller(module: str) -> bool:
    """Whether the caller wrote the code of a module."""
    return module.endswith(_OF_CALLER) or module.partition(".")[0] in _OWN


def name_for_caller(kind: type) -> tuple[str, str] | None:
    """The module and name by which the caller finds a class."""
    module, name = kind.__module__, kind.__qualname__
    if kind in _NAMES or instances.find_loaded(module, name) is not kind:
        return _NAMES.get(kind)
    is_known = module.partition(".")[0] in _OWN or instances.is_harmless(kind)
    return (module, name) if is_known else None


class _Reference:
    """Stands for an object until it is made: one with a definition, a path, or one of a package."""

    def __init__(self, tag: str, parts: Any) -> None:
        self.tag = tag
        self.parts = parts


class _Objects:
    """Makes the objects of a message. They may refer to each other in circles."""

    def __init__(self, definitions: list[dict[str, Any]]) -> None:
        self._definitions = definitions
        self._made: dict[int, Any] = {}
        # Objects whose attributes are set last, because those can refer to anything.
        self._waiting: list[tuple[Any, str, list[Any]]] = []

    def resolve(self, value: Any) -> Any:
        """The value with the objects in the places of their references."""
        kind = type(value)
        if kind is _Reference:
            return self._referred(value.tag, value.parts)
        if kind in (list, tuple, set, frozenset):
            return kind(self.resolve(item) for item in value)
        if kind is dict:
            return {self.resolve(key): self.resolve(value[key]) for key in value}
        return value

    def set_attributes(self, variables: list[Any]) -> None:
        """Gives modules, classes and functions the values that they have for the caller."""
        for name, setting in variables:
            # The function may handle that a module cannot be imported.
            with contextlib.suppress(ImportError):
                self._waiting.append((importlib.import_module(name), name, [setting]))
        while self._waiting:
            target, name, settings = self._waiting.pop()
            for setting in settings:
                attributes.apply(target, name, setting, self.resolve)

    def _referred(self, tag: str, parts: Any) -> Any:
        if tag == "path":
            return os.path.join(os.getcwd(), parts) if parts else os.getcwd()  # noqa: PTH109, PTH118
        if tag != "object":
            return values.read_of_package(tag, self.resolve(parts), check.Budget(None))
        if parts not in self._made:
            definition = self._definitions[parts]
            made = getattr(self, "_make_" + definition["kind"])(parts, definition)
            if "marker" in definition:
                made = _MARKERS.setdefault(definition["marker"], made)
            if "members" in definition:
                attributes.match_class(made, definition["present"], definition["members"])
            if definition.get("settings"):
                self._waiting.append((made, definition["name"], definition["settings"]))
            self._made[parts] = made
        return self._made[parts]

    def _make_value(self, _: int, definition: dict[str, Any]) -> Any:
        return self.resolve(definition["value"])

    def _make_import(self, _: int, definition: dict[str, Any]) -> Any:
        made: Any = importlib.import_module(definition["module"])
        for name in filter(None, definition["name"].split(".")):
            made = getattr(made, name)
        return made

    def _make_function(self, number: int, definition: dict[str, Any]) -> Any:
        free = definition["free"]
        factory: dict[str, Any] = {}
        exec(_factory(definition), self._variables(definition), factory)
        made = factory["_make"](*free)
        short_name = definition["short_name"]
        made.__name__ = short_name
        made.__code__ = made.__code__.replace(co_name=short_name)
        # Whatever the function refers to may refer to it.
        self._made[number] = made
        self._fill(definition)
        made.__qualname__ = definition["name"]
        made.__defaults__ = self.resolve(definition["defaults"])
        made.__kwdefaults__ = self.resolve(definition["kwdefaults"])
        for name, cell in zip(made.__code__.co_freevars, made.__closure__ or (), strict=True):
            cell.cell_contents = self.resolve(free[name])
        return made

    def _make_class(self, _: int, definition: dict[str, Any]) -> Any:
        key = (definition["module"], definition["name"], definition["source"])
        if key not in _CLASSES:
            variables = self._variables(definition)
            self._fill(definition)
            # Something that the class uses may have needed it meanwhile.
            if key not in _CLASSES:
                if not _has_module(definition, variables):
                    exec(compile(_numbered(definition), definition["file"], "exec"), variables)
                _CLASSES[key] = variables[definition["name"]]
                _NAMES[_CLASSES[key]] = key[:2]
        return _CLASSES[key]

    def _make_named_tuple(self, _: int, definition: dict[str, Any]) -> Any:
        """A class that `collections.namedtuple` has made, which has no source."""
        name, fields = definition["name"], definition["fields"]
        key = (definition["module"], name, " ".join(fields))
        if key not in _CLASSES:
            defaults = self.resolve(definition["defaults"])
            _CLASSES[key] = collections.namedtuple(name, fields, defaults=defaults)
            _NAMES[_CLASSES[key]] = key[:2]
        return _CLASSES[key]

    def _make_instance(self, number: int, definition: dict[str, Any]) -> Any:
        """Does what `pickle` does with the answer of `__reduce_ex__`."""
        function, arguments = self.resolve(definition["make"])
        made = self._made[number] = function(*arguments)
        state = self.resolve(definition["state"])
        if hasattr(made, "__setstate__") and state is not None:
            made.__setstate__(state)
        elif state is not None:
            entries, slots = state if isinstance(state, tuple) else (state, {})
            made.__dict__.update(entries or {})
            for name in slots:
                object.__setattr__(made, name, slots[name])
        for item in self.resolve(definition["items"]):
            made.append(item)
        for key, value in self.resolve(definition["pairs"]):
            made[key] = value
        return made

    def _variables(self, definition: dict[str, Any]) -> dict[str, Any]:
        name = definition["module"]
        if name.partition(".")[0] in _OWN:
            return importlib.import_module(name).__dict__
        if name not in _MODULES:
            # A script's functions do not belong to the program that runs here.
            module = _MODULES[name] = types.ModuleType(name + _OF_CALLER)
            sys.modules[module.__name__] = module
        return _MODULES[name].__dict__

    def _fill(self, definition: dict[str, Any]) -> None:
        """Sets the variables of its module that a definition uses."""
        variables = self._variables(definition)
        for name in definition["modules"]:
            # It may be another attribute that has the name of a module.
            with contextlib.suppress(ImportError):
                importlib.import_module(name)
        for name, value in definition["uses"].items():
            if attributes.claim(variables, name):
                variables.setdefault(name, None)
                variables[name] = self.resolve(value)


def _has_module(definition: dict[str, Any], variables: dict[str, Any]) -> bool:
    """Whether the module of a class has arrived and has defined it. There must be only one."""
    is_own = definition["module"].partition(".")[0] in _OWN
    return is_own and isinstance(variables.get(definition["name"]), type)


def _numbered(definition: dict[str, Any]) -> ast.Module:
    """The syntax tree of a source text, with the lines that its author sees in tracebacks."""
    source, file, line = definition["source"], definition["file"], definition["line"]
    lines = io.StringIO(source).readlines()
    known = linecache.cache.get(file, (0, None, [], file))[2]
    known = known + ["\n"] * (line - 1 + len(lines) - len(known))
    known[line - 1 : line - 1 + len(lines)] = lines
    linecache.cache[file] = (0, None, known, file)
    # An indented text becomes the body of a statement.
    tree = ast.parse(f"if True:\n{source}" if source[0].isspace() else source)
    if source[0].isspace():
        tree.body = tree.body[0].body  # type: ignore[attr-defined]
        line -= 1
    return ast.increment_lineno(tree, line - 1)


def _factory(definition: dict[str, Any]) -> types.CodeType:
    """Code that defines a function which returns the function of a definition."""
    (statement,) = _numbered(definition).body
    free = ", ".join(definition["free"])
    factory: Any = ast.parse(f"def _make({free}): return _made")
    if isinstance(statement, ast.Expr):
        made: Any = statement.value
        factory.body[0].body[0].value = made
    else:
        made = statement
        # Under its own name it would hide the global variable with that name from itself.
        made.name, made.returns = "_made", None
        factory.body[0].body.insert(0, made)
    # The values of defaults arrive by themselves, and annotations are for readers.
    arguments = made.args
    arguments.defaults = [ast.Constant(None) for _ in arguments.defaults]
    arguments.kw_defaults = [value and ast.Constant(None) for value in arguments.kw_defaults]
    every = [*arguments.posonlyargs, *arguments.args, *arguments.kwonlyargs]
    for argument in [*every, arguments.vararg, arguments.kwarg]:
        if argument is not None:
            argument.annotation = None
    return compile(ast.fix_missing_locations(factory), definition["file"], "exec")
