"""Changes types that are written in C, which Python keeps immutable."""

import contextlib
from collections.abc import Iterator
from typing import Any

import numpy

# `Py_TPFLAGS_IMMUTABLETYPE` and `Py_TPFLAGS_BASETYPE`.
_IMMUTABLE = 1 << 8
_BASE = 1 << 10
# The offsets of `ob_type` in an object and of `tp_flags` in a type, in a 32-bit CPython.
_TYPE_OFFSET = 4
_FLAGS_OFFSET = 84

# Keeps objects alive whose addresses were written to memory without a reference count.
_kept: list[object] = []


class _Memory:
    """Describes a part of the interpreter's memory to numpy."""

    def __init__(self, address: int, words: int) -> None:
        self.__array_interface__ = {"shape": (words,), "typestr": "<u4", "data": (address, False)}


def _words(address: int, words: int = 1) -> Any:
    return numpy.asarray(_Memory(address, words))


@contextlib.contextmanager
def _unlocked(cls: type) -> Iterator[None]:
    """Lets a type be changed and be a base class."""
    original, flags = cls.__flags__, _words(id(cls) + _FLAGS_OFFSET)
    if flags[0] != original:
        raise RuntimeError("this version of CPython keeps the flags of a type elsewhere")
    flags[0] = original & ~_IMMUTABLE | _BASE
    try:
        yield
    finally:
        flags[0] = cls.__flags__ & ~_BASE | original & (_IMMUTABLE | _BASE)


def set_attribute(cls: type, name: str, value: Any) -> None:
    """Does what `setattr` does for a class that is written in Python, operators included."""
    with _unlocked(cls):
        setattr(cls, name, value)


def subclass(base: type, attributes: dict[str, Any]) -> type:
    """A subclass whose objects have the same size, for `set_class`."""
    with _unlocked(base):
        return type(base.__name__, (base,), {"__slots__": (), **attributes})


def set_class(instance: object, cls: type) -> None:
    """Does what an assignment to `__class__` does. The instance then stays for ever."""
    _kept.append((instance, cls))
    _words(id(instance) + _TYPE_OFFSET)[0] = id(cls)


def replace_field(instance: object, old: object, new: object) -> None:
    """Lets the one field of a C struct that refers to `old` refer to `new`."""
    fields = _words(id(instance), type(instance).__basicsize__ // 4)
    (position,) = numpy.flatnonzero(fields == id(old))
    _kept.append(new)
    fields[position] = id(new)
