"""Runs calls of functions on another machine. The modules in `_dispatch.py` travel there.

A message is a list: a value, source texts of modules, and the definitions of all functions, classes
and instances that occur in the value. `_functions.py` writes it.
"""

from __future__ import annotations

import ast
import collections
import contextlib
import errno
import importlib
import io
import linecache
import os
import sys
import traceback
import types
from collections.abc import Callable
from pathlib import Path
from typing import Any

if __package__:
    from . import _instances as instances
    from . import _values as values
else:
    import _polity_instances as instances  # type: ignore[no-redef]
    import _polity_values as values  # type: ignore[no-redef]

# The names of files in the directory where a call runs.
FUNCTION, CALLS, RESULT = "_polity_function", "_polity_calls", "result"
# The directory with the packages that travel with every call.
PACKAGES_DIR = "_polity_packages"
# The parameter with the calls, if they are short.
VARIABLE = "CALLS"
# A parameter that differs for each task, so that equal calls get different random numbers.
NUMBER = "TASK"


class _Sources:
    """Imports modules whose source arrived."""

    def __init__(self) -> None:
        self.texts: dict[str, str] = {}

    def find_spec(self, fullname: str, path: Any, target: Any = None) -> Any:
        if fullname not in self.texts:
            return None
        is_package = any(name.startswith(f"{fullname}.") for name in self.texts)
        # `importlib.util` takes longer to import than most calls to run.
        spec: Any = type(importlib.__spec__)
        return spec(fullname, self, is_package=is_package)

    def create_module(self, spec: Any) -> None:
        """Leaves this to Python."""

    def exec_module(self, module: types.ModuleType) -> None:
        name = module.__name__
        # Many modules look for files beside them.
        path = name.replace(".", "/") + ("/__init__.py" if hasattr(module, "__path__") else ".py")
        module.__file__ = os.path.abspath(path)  # noqa: PTH100 (as the import system does)
        exec(compile(self.texts[name], f"{name}.py", "exec"), module.__dict__)

    def get_source(self, fullname: str) -> str:
        """For the lines in tracebacks."""
        return self.texts[fullname]


class _Reference:
    """Stands for the object with this number until it is made."""

    def __init__(self, tag: str, number: int) -> None:
        if tag != "object":
            raise ValueError(f"unknown value: {tag}")
        self.number = number


class _Objects:
    """Makes the objects of a message. They may refer to each other in circles."""

    def __init__(self, definitions: list[dict[str, Any]]) -> None:
        self._definitions = definitions
        self._made: dict[int, Any] = {}

    def resolve(self, value: Any) -> Any:
        """The value with the objects in the places of their references."""
        kind = type(value)
        if kind is _Reference:
            if value.number not in self._made:
                definition = self._definitions[value.number]
                make = getattr(self, "_make_" + definition["kind"])
                self._made[value.number] = make(value.number, definition)
            return self._made[value.number]
        if kind in (list, tuple, set, frozenset):
            return kind(self.resolve(item) for item in value)
        if kind is dict:
            return {self.resolve(key): self.resolve(value[key]) for key in value}
        return value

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
            attributes, slots = state if isinstance(state, tuple) else (state, {})
            made.__dict__.update(attributes or {})
            for name in slots:
                object.__setattr__(made, name, slots[name])
        for item in self.resolve(definition["items"]):
            made.append(item)
        for key, value in self.resolve(definition["pairs"]):
            made[key] = value
        return made

    def _variables(self, definition: dict[str, Any]) -> dict[str, Any]:
        name = definition["module"]
        if name not in _MODULES:
            # A script's functions do not belong to the program that runs here.
            module = _MODULES[name] = types.ModuleType(f"{name}_of_caller")
            sys.modules[module.__name__] = module
        return _MODULES[name].__dict__

    def _fill(self, definition: dict[str, Any]) -> None:
        """Sets the variables of its module that a definition uses."""
        variables = self._variables(definition)
        for name in definition["modules"]:
            # It may be another attribute that has the name of a module.
            with contextlib.suppress(ImportError):
                importlib.import_module(name)
        uses = definition["uses"]
        for name in [name for name in uses if name not in variables]:
            # Meanwhile another definition may have set it.
            if name not in variables:
                variables[name] = None
                variables[name] = self.resolve(uses[name])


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


_SOURCES = _Sources()
# The modules from which functions came, with their global variables.
_MODULES: dict[str, types.ModuleType] = {}
# The classes that were made. A function and its arguments arrive in two messages and share them.
_CLASSES: dict[tuple[str, str, str], Any] = {}
# The modules and names that they have for the caller.
_NAMES: dict[type, tuple[str, str]] = {}


def read(message: bytes) -> Any:
    """The value of a message. This runs the code in it."""
    value, sources, definitions = values.decode(message, _Reference)
    _SOURCES.texts.update(sources)
    return _Objects(definitions).resolve(value) if definitions else value


def _name_for_caller(kind: type) -> tuple[str, str] | None:
    """The module and name by which the caller finds a class."""
    module, name = kind.__module__, kind.__qualname__
    if kind in _NAMES or instances.find_loaded(module, name) is not kind:
        return _NAMES.get(kind)
    is_known = module in _SOURCES.texts or instances.is_harmless(kind)
    return (module, name) if is_known else None


def _object_json(value: Any, json_of: Callable[[Any], Any]) -> dict[str, Any]:
    """The JSON of an object in a result."""
    standard = instances.standard_parts_of(value)
    tag, parts = standard or ("instance", instances.parts_of(value, _name_for_caller))
    if parts is None:
        raise values.NotPlainError(values.type_name(value), instances.instead_of(value))
    return {tag: json_of(parts)}


def answer(function: Any, arguments: list[Any], named: dict[str, Any]) -> list[Any]:
    """Calls a function. The answer is its result, or the error as plain values."""
    try:
        result = function(*arguments, **named)
        try:
            values.encode(result, _object_json)
        except values.NotPlainError as error:
            name = getattr(function, "__qualname__", "the function")
            message = f"{name} returned a {error}, which cannot travel: {error.instead}"
            raise TypeError(message) from None
    except BaseException as error:
        return ["error", *_described(error)]
    return ["result", result]


def _described(error: BaseException) -> list[Any]:
    """An error: its nearest built-in type and the arguments of that, its traceback, and the parts
    of the error itself, from which a caller makes it that has its class.
    """
    kinds = [kind for kind in type(error).__mro__ if kind.__module__ == "builtins"]
    kind = kinds[0] if issubclass(kinds[0], Exception) else RuntimeError
    try:
        arguments = list(error.args)
        if isinstance(error, OSError) and error.errno is not None:
            # Systems have different numbers for the same error.
            code = errno.errorcode.get(error.errno, error.errno)
            arguments = [code, error.strerror, error.filename]
        values.encode(arguments, _object_json)
    except values.NotPlainError:
        arguments = [str(error)]
    parts = None
    if kind is not type(error):
        parts = _parts_of_error(error, arguments)
        arguments = [f"{type(error).__qualname__}: {error}"]
    # The first line is the call in this file.
    frames = error.__traceback__ and error.__traceback__.tb_next
    text = "".join(traceback.format_exception(type(error), error, frames))
    return [kind.__name__, arguments, text, parts]


def _parts_of_error(error: BaseException, arguments: list[Any]) -> list[Any] | None:
    parts = instances.parts_of(error, _name_for_caller) if isinstance(error, Exception) else None
    if parts is None:
        return None
    module, name, _, attributes = parts
    # An error can refer to something that it had to do with, such as a connection.
    plain = {key: attributes[key] for key in attributes if _is_plain(attributes[key])}
    return [module, name, arguments, plain]


def _is_plain(value: Any) -> bool:
    try:
        values.encode(value, _object_json)
    except values.NotPlainError:
        return False
    return True


def main() -> None:
    """Runs the calls that are in this directory, and writes their answers."""
    sys.meta_path.insert(0, _SOURCES)
    if os.path.isdir(PACKAGES_DIR):  # noqa: PTH112 (faster)
        # Before the library, as in PYTHONPATH.
        sys.path[1:1] = [str(wheel) for wheel in sorted(Path(PACKAGES_DIR).absolute().iterdir())]
    text = os.environ.pop(VARIABLE, None)
    os.environ.pop(NUMBER, None)
    calls = read(Path(CALLS).read_bytes() if text is None else text.encode())
    function = read(Path(FUNCTION).read_bytes())
    answers = [answer(function, arguments, named) for arguments, named in calls]
    Path(RESULT).write_bytes(values.encode(answers, _object_json))
