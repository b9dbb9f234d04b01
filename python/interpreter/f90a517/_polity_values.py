"""Plain values as bytes: one line of JSON, and after it the content of arrays and byte strings.

Reading them runs no code, because results come from machines of strangers. This file also travels
to those machines, so it imports only `_tables.py` of this package, which travels with it.

Every object in the JSON is a tag with one name: `{"tuple": [1, 2]}`. Lists, texts, floats, integers
of usual size, True, False and None stand for themselves.
"""

from __future__ import annotations

import json
import struct
import sys
from collections.abc import Callable
from typing import Any

# Python refuses to read longer numbers as decimal text.
_LARGE = 1 << 1024
_PLAIN = {type(None), bool, float, str}
# Kinds of numpy's types without references to Python objects: numbers, times and text.
_KINDS = "biufcmMSU"
# The tags of objects of pandas.
_OF_PANDAS = ("table", "index", "timestamp", "duration", "missing")
# numpy's names of numbers as `struct` has them.
_NUMBERS = {
    "b1": "?",
    "i1": "b",
    "i2": "h",
    "i4": "i",
    "i8": "q",
    "u1": "B",
    "u2": "H",
    "u4": "I",
    "u8": "Q",
    "f2": "e",
    "f4": "f",
    "f8": "d",
}


_INSTEAD = "give its values: numbers, texts, lists, dictionaries, arrays, tables"


class NotPlainError(TypeError):
    """A value that is not plain. The message is the name of its type."""

    def __init__(self, name: str, instead: str = _INSTEAD) -> None:
        super().__init__(name)
        self.instead = instead
        """What to use instead."""


def type_name(value: Any) -> str:
    """The name of a value's type, with its module."""
    kind = type(value)
    module = "" if kind.__module__ == "builtins" else f"{kind.__module__}."
    return f"{module}{kind.__qualname__}"


class Writer:
    """Collects values for one sequence of bytes.

    `other` gives the JSON of values that are not plain.
    """

    def __init__(self, other: Callable[[Any], Any] | None = None) -> None:
        self.other = other
        self._buffers: list[bytes] = []
        self._size = 0

    def json_of(self, value: Any) -> Any:
        """The JSON of a value, whose arrays and byte strings the writer keeps."""
        kind = type(value)
        if kind in _PLAIN:
            return value
        if kind is int:
            return value if -_LARGE < value < _LARGE else {"int": hex(value)}
        if kind is list:
            # Most long lists need no changes.
            plain = set(map(type, value)) <= _PLAIN
            return value if plain else [self.json_of(item) for item in value]
        if kind is tuple:
            return {"tuple": [self.json_of(item) for item in value]}
        if kind is dict:
            return {"dict": [[self.json_of(key), self.json_of(value[key])] for key in value]}
        if kind is set or kind is frozenset:
            # Replicas must write the same bytes.
            return {kind.__name__: sorted(map(self.json_of, value), key=json.dumps)}
        if kind is complex:
            return {"complex": [value.real, value.imag]}
        if kind is range:
            return {"range": [self.json_of(part) for part in (value.start, value.stop, value.step)]}
        if kind is bytes or kind is bytearray:
            return {kind.__name__: self._keep(bytes(value))}
        times = sys.modules.get("datetime")
        if times and kind is times.timedelta:
            return {"timedelta": [value.days, value.seconds, value.microseconds]}
        if times and kind in (times.date, times.time, times.datetime) and _has_no_region(value):
            return {kind.__name__: value.isoformat()}
        numpy = sys.modules.get("numpy")
        if numpy and isinstance(value, numpy.generic) and has_plain_items(value.dtype):
            return {"scalar": [value.dtype.str, value.tobytes().hex()]}
        if numpy and kind is numpy.ndarray and has_plain_items(value.dtype):
            return {"array": [value.dtype.str, list(value.shape), *self._keep(value.tobytes())]}
        if kind.__module__.partition(".")[0] == "pandas":
            found = _tables().parts_of(value)
            if found is not None:
                return {found[0]: self.json_of(found[1])}
        if self.other is None:
            raise NotPlainError(type_name(value))
        return self.other(value)

    def _keep(self, content: bytes) -> list[int]:
        self._buffers.append(content)
        self._size += len(content)
        return [self._size - len(content), len(content)]

    def finish(self, value: Any) -> bytes:
        """All bytes, of which `value` is the JSON."""
        line = json.dumps(value, separators=(",", ":")).encode()
        return b"".join([line, b"\n", *self._buffers]) if self._buffers else line


def encode(value: Any, other: Callable[[Any, Callable[[Any], Any]], Any] | None = None) -> bytes:
    """The bytes of a plain value. Raises NotPlainError for any other one.

    `other` gives the JSON of values that are not plain, with a function for that of their parts.
    """
    writer = Writer()
    if other is not None:
        writer.other = lambda item: other(item, writer.json_of)
    try:
        return writer.finish(writer.json_of(value))
    except RecursionError:
        raise NotPlainError("value that contains itself, or is nested too deeply") from None


def decode(content: bytes, other: Callable[[str, Any], Any] | None = None) -> Any:
    """The value of some bytes. `other` gives the value of further tags.

    Raises ValueError if they are malformed.
    """
    line, _, buffers = content.partition(b"\n")

    def kept(start: int, length: int) -> bytes:
        if not 0 <= start <= start + length <= len(buffers):
            raise ValueError("a value points outside of its bytes")
        return buffers[start : start + length]

    kinds: dict[str, Callable[[Any], Any]] = {
        "tuple": tuple,
        "dict": lambda item: {key: value for key, value in item},  # noqa: C416 (copies no range)
        "set": set,
        "frozenset": frozenset,
        "int": lambda item: int(item, 16),
        "complex": lambda item: complex(*item),
        "range": lambda item: range(*item),
        "timedelta": lambda item: _datetime("timedelta")(*item),
        "date": lambda item: _datetime("date").fromisoformat(item),
        "time": lambda item: _datetime("time").fromisoformat(item),
        "datetime": lambda item: _datetime("datetime").fromisoformat(item),
        "bytes": lambda item: kept(*item),
        "bytearray": lambda item: bytearray(kept(*item)),
        "scalar": lambda item: _scalar(item[0], bytes.fromhex(item[1])),
        "array": lambda item: _array(item[0], item[1], kept(*item[2:])),
    }

    def tagged(tag: dict[str, Any]) -> Any:
        ((name, item),) = tag.items()
        # A range takes a few bytes here, and could take all memory as a list.
        if type(item) not in (str, int, list, dict):
            raise ValueError(f"malformed value: {name}")
        if name in kinds:
            return kinds[name](item)
        if name in _OF_PANDAS:
            return _tables().read(name, item)
        if other is None:
            raise ValueError(f"unknown value: {name}")
        return other(name, item)

    try:
        return json.loads(line, object_hook=tagged)
    except (
        TypeError,
        AttributeError,
        RecursionError,
        struct.error,
        LookupError,
        ArithmeticError,
    ) as error:
        raise ValueError(f"malformed value: {error}") from error


def _has_no_region(time: Any) -> bool:
    """Whether text can hold the zone of a time: an offset, and no rules of a region."""
    zone = getattr(time, "tzinfo", None)
    return zone is None or type(zone).__name__ == "timezone"


def _datetime(name: str) -> Any:
    import datetime

    return getattr(datetime, name)


def _tables() -> Any:
    """The part for pandas, which uses this one."""
    if __package__:
        from . import _tables as tables

        return tables
    import _polity_tables

    return _polity_tables


def has_plain_items(dtype: Any) -> bool:
    """Whether numpy's arrays of a type have no references to Python objects."""
    # The size of a long double differs between machines.
    return dtype.kind in _KINDS and dtype.char not in "gG"


def _scalar(dtype: str, content: bytes) -> Any:
    try:
        return _array(dtype, [], content)[()]
    except ImportError:
        # Without numpy a number is a number of Python.
        order = ">" if dtype[0] == ">" else "<"
        return struct.unpack(order + _NUMBERS[dtype[1:]], content)[0]


def _array(name: str, shape: list[int], content: bytes) -> Any:
    import numpy

    dtype = numpy.dtype(name)
    if not has_plain_items(dtype):
        raise ValueError(f"unknown type of array: {name}")
    # A copy, because an array over bytes cannot be changed.
    return numpy.frombuffer(content, dtype).reshape(shape).copy()
