"""Changes types that are written in C, which Python keeps immutable."""

from typing import Any

import numpy

# `Py_TPFLAGS_IMMUTABLETYPE`, and the offset of `tp_flags` in a type of a 32-bit CPython.
_IMMUTABLE = 1 << 8
_FLAGS_OFFSET = 84


class _Word:
    """Describes four bytes of the interpreter's memory to numpy."""

    def __init__(self, address: int) -> None:
        self.__array_interface__ = {"shape": (), "typestr": "<u4", "data": (address, False)}


def set_attribute(cls: type, name: str, value: Any) -> None:
    """Does what `setattr` does for a class that is written in Python, operators included."""
    original = cls.__flags__
    flags = numpy.asarray(_Word(id(cls) + _FLAGS_OFFSET))
    if flags != original:
        raise RuntimeError("this version of CPython keeps the flags of a type elsewhere")
    flags[()] = original & ~_IMMUTABLE
    try:
        setattr(cls, name, value)
    finally:
        flags[()] = cls.__flags__ | (original & _IMMUTABLE)
