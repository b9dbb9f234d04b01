"""Lists the current attribute values of classes and functions, which may differ from the source.

Each value has the path of attributes that leads to it. `_attributes.py` sets them on the other
machine.
"""

from __future__ import annotations

import contextlib
import enum
import functools
import types
from collections.abc import Callable, Iterator
from typing import Any

from ._attributes import is_special

Found = Iterator[tuple[list[Any], Any]]
Find = Callable[[Any, frozenset[str]], Found]
"""Lists the values of an object. It gets the names of the modules that are not the caller's."""

# What Python itself keeps in classes.
_MACHINERY = ("_abc_impl", "_is_protocol", "_is_runtime_protocol", "_fields", "_make", "_asdict")
# Dataclasses and named tuples keep the defaults of their fields in these.
_CONSTRUCTORS = ("__init__", "__new__")
_STORAGE = ("member_descriptor", "getset_descriptor", "_tuplegetter")


def of_object(function: Any, libraries: frozenset[str]) -> Found:
    """The attributes that somebody gave a function."""
    for name, value in vars(function).items():
        if not is_special(name):
            yield [name], value


def of_definition(value: Any, libraries: frozenset[str]) -> Found:
    """The attributes of a class or function, and the defaults of its parameters and fields."""
    if isinstance(value, type):
        yield from _of_class(value, libraries)
        return
    if _is_own_function(value, libraries) or getattr(value, "__name__", "") in _CONSTRUCTORS:
        defaults = getattr(value, "__defaults__", None) or ()
        named = getattr(value, "__kwdefaults__", None) or {}
        # Counted from the end, as Python matches them with the parameters.
        found = [(["__defaults__", n - len(defaults)], one) for n, one in enumerate(defaults)]
        found += [(["__kwdefaults__", name], named[name]) for name in named]
        yield from (one for one in found if not _is_placeholder(one[1]))
    if _is_own_function(value, libraries):
        yield from of_object(value, libraries)
    wrapped: Any = getattr(value, "__dict__", {}).get("__wrapped__")
    if _is_own_function(wrapped, libraries) and wrapped.__code__.co_filename != "<string>":
        yield from _below("__wrapped__", of_definition(wrapped, libraries))


def _of_class(kind: type, libraries: frozenset[str]) -> Found:
    of_enum = kind.__members__ if issubclass(kind, enum.Enum) else None
    for name, value in list(vars(kind).items()):
        inner = _unwrapped(value)
        is_of_enum = of_enum is not None and (name[0] == name[-1] == "_" or name in of_enum)
        if is_of_enum or name in _MACHINERY or type(value).__name__ in _STORAGE:
            continue
        if callable(inner) and _qualified_name(inner) == f"{kind.__qualname__}.{name}":
            # The source defines it. The defaults of a property cannot be used.
            if inner is value or isinstance(value, staticmethod | classmethod):
                yield from _below(name, of_definition(inner, libraries))
        elif _is_set_by_caller(name, value, libraries):
            yield [name], value
    for name, field in vars(kind).get("__dataclass_fields__", {}).items():
        if not _is_placeholder(field.default):
            yield ["__dataclass_fields__", name, "default"], field.default


def _is_set_by_caller(name: str, value: Any, libraries: frozenset[str]) -> bool:
    """Whether an attribute of a class is the caller's. Python and base classes add others."""
    if is_special(name):
        is_method = _is_own_function(value, libraries) and _has_file(value)
        return is_method and not name.startswith("__annotate")
    package = type(value).__module__.partition(".")[0]
    is_descriptor = hasattr(type(value), "__get__")
    return not is_descriptor or package in ("builtins", "functools") or package not in libraries


def members(kind: type) -> dict[str, Any]:
    """The simple values of an enumeration's members. They cannot be set later, only compared."""
    found = kind.__members__ if issubclass(kind, enum.Enum) else {}
    return {name: one.value for name, one in found.items() if _is_simple(one.value)}


def code_in(value: Any, libraries: frozenset[str]) -> list[Any]:
    """The caller's functions and classes that belong to a function or class."""
    parts: list[Any] = []
    if isinstance(value, type):
        parts = [*value.__bases__, type(value), *map(_unwrapped, vars(value).values())]
        setters = [one for one in vars(value).values() if isinstance(one, property)]
        parts += [function for one in setters for function in (one.fset, one.fdel)]
        fields = vars(value).get("__dataclass_fields__", {}).values()
        parts += [field.default_factory for field in fields]
    elif not isinstance(value, types.ModuleType):
        parts = [getattr(value, "__dict__", {}).get("__wrapped__"), *closure(value).values()]
        # Those of `functools.singledispatch`.
        registry = getattr(value, "__dict__", {}).get("registry")
        parts += registry.values() if isinstance(registry, types.MappingProxyType) else ()
    is_code = (type, types.FunctionType, functools._lru_cache_wrapper)
    return [
        part
        for part in parts
        if isinstance(part, is_code) and str(part.__module__).partition(".")[0] not in libraries
    ]


def closure(function: Any) -> dict[str, Any]:
    """The variables that a function captures from enclosing functions."""
    found = {}
    if isinstance(function, types.FunctionType):
        for name, cell in zip(
            function.__code__.co_freevars, function.__closure__ or (), strict=True
        ):
            # The variable may not have been set yet.
            with contextlib.suppress(ValueError):
                found[name] = cell.cell_contents
    return found


def _below(name: str, found: Found) -> Found:
    return (([name, *path], value) for path, value in found)


def _unwrapped(value: Any) -> Any:
    """The function inside a static method, a property or the like."""
    if isinstance(value, staticmethod | classmethod):
        return value.__func__
    if isinstance(value, functools.cached_property | functools.singledispatchmethod):
        return value.func
    return value.fget if isinstance(value, property) else value


def _qualified_name(value: Any) -> Any:
    return getattr(value, "__qualname__", None)


def _is_own_function(value: Any, libraries: frozenset[str]) -> bool:
    if not isinstance(value, types.FunctionType):
        return False
    return str(value.__globals__.get("__name__")).partition(".")[0] not in libraries


def _has_file(function: Any) -> bool:
    """Whether somebody wrote a function. Dataclasses and the like generate theirs."""
    return not function.__code__.co_filename.startswith(("<string", "<attrs"))


def _is_placeholder(value: Any) -> bool:
    """Whether a value stands for a missing default, or for one that a factory makes."""
    return type(value).__module__ in ("dataclasses", "attr._make")


def _is_simple(value: Any) -> bool:
    if type(value) is tuple:
        return all(map(_is_simple, value))
    return type(value) in (int, float, bool, str, bytes, type(None))
