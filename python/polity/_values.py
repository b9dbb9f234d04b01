"""Plain values as bytes: one line of JSON, and after it the content of arrays and byte strings.

Reading them runs no code, because results come from machines of strangers. This file also travels
to those machines, so it imports only modules of this package that travel with it.

Every object in the JSON is a tag with one name: `{"tuple": [1, 2]}`. Lists, texts, floats, integers
of usual size, True, False and None stand for themselves.
"""

from __future__ import annotations

import itertools
import json
import re
import struct
import sys
from collections.abc import Callable
from typing import Any

if __package__:
    from . import _parts as check
    from . import _scientific as scientific
    from . import _tables as tables
else:
    import _polity_parts as check  # type: ignore[no-redef]
    import _polity_scientific as scientific  # type: ignore[no-redef]
    import _polity_tables as tables  # type: ignore[no-redef]

NotPlainError = check.NotPlainError

# Python refuses to read longer numbers as decimal text.
_LARGE = 1 << 1024
# Division and conversion to decimal digits take quadratic time, which shows above this size.
_HUGE_BITS = 4096
# The length of a long range, and that of all ranges in a result which count as much together.
_LONG_RANGE, _LONG_RANGES = 10_000, 1_000_000
_MAX_DIGITS = 1000
# Deeper nesting overflows the stack in a program that has raised Python's limit of recursion.
_MAX_DEPTH = 2000
_PLAIN = {type(None), bool, float, str}
_DTYPE = r"[<>|]([biufcSU]\d{1,9}|[mM]8(\[([1-9]\d{0,8})?[A-Za-z]{1,2}\])?)"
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


class Writer:
    """Collects values for one sequence of bytes.

    `other` gives the JSON of values that are not plain.
    """

    def __init__(self, other: Callable[[Any], Any] | None = None) -> None:
        self.other = other
        self.text: Callable[[str], Any] | None = None
        """Gives the JSON of texts, if they need a closer look."""
        self._buffers: list[bytes] = []
        self._size = 0

    def json_of(self, value: Any) -> Any:
        """The JSON of a value, whose arrays and byte strings the writer keeps."""
        kind = type(value)
        if kind in _PLAIN:
            return self.text(value) if self.text and kind is str else value
        if kind is int:
            return value if -_LARGE < value < _LARGE else {"int": hex(value)}
        if kind is list:
            # Most long lists need no changes.
            kinds = set(map(type, value))
            plain = kinds <= _PLAIN and not (self.text and str in kinds)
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
        numpy: Any = sys.modules.get("numpy")
        is_array = numpy and (kind is numpy.ndarray or isinstance(value, numpy.generic))
        if is_array and check.has_plain_items(value.dtype):
            if kind is not numpy.ndarray:
                return {"scalar": [value.dtype.str, value.tobytes().hex()]}
            if value.dtype.kind == "b":
                # A view of other bytes can have further values than 0 and 1.
                value = numpy.asarray(value.view("u1") != 0)
            return {"array": [value.dtype.str, list(value.shape), *self._keep(value.tobytes())]}
        if numpy and isinstance(value, numpy.dtype) and check.has_plain_items(value):
            return {"dtype": value.str}
        package = kind.__module__.partition(".")[0]
        if package in ("pandas", "scipy", "networkx"):
            found = (tables if package == "pandas" else scientific).parts_of(value)
            if found is not None:
                return self._of_package(value, *found)
        if self.other is None:
            raise NotPlainError(check.type_name(value))
        return self.other(value)

    def _of_package(self, value: Any, tag: str, parts: Any) -> dict[str, Any]:
        try:
            return {tag: self.json_of(parts)}
        except NotPlainError as error:
            if tag != "result":
                raise
            name = f"{type(value).__name__} with a {error}"
            raise NotPlainError(name, "take the fields that you need from it") from None

    def mark(self) -> int:
        """A point to which `forget` can return."""
        return len(self._buffers)

    def kept_since(self, mark: int) -> list[bytes]:
        """The content of the arrays and byte strings that were kept after a mark."""
        return self._buffers[mark:]

    def forget(self, mark: int) -> None:
        """Drops the arrays and byte strings that were kept after a mark."""
        self._size -= sum(map(len, self._buffers[mark:]))
        del self._buffers[mark:]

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


def decode(
    content: bytes, other: Callable[[str, Any], Any] | None = None, *, trusted: bool = False
) -> Any:
    """The value of some bytes. `other` gives the value of further tags.

    `trusted` bytes come from the caller of a function. They can refer to objects that are made
    later, so `other` gets the tags of packages, too, and passes them on to `read_of_package`.

    Raises ValueError if the bytes are malformed.
    """
    line, _, buffers = content.partition(b"\n")
    reader = _Reader(buffers, other, None if trusted else len(content))
    options: dict[str, Any] = {}
    if not trusted:
        _check_depth(line)
        # The program may have lifted Python's own limit of digits.
        if b"0" * _MAX_DIGITS in line.translate(bytes.maketrans(b"123456789", b"0" * 9)):
            options["parse_int"] = _short_integer
    try:
        return json.loads(line.decode("ascii"), object_hook=reader.tagged, **options)
    except (ValueError, ImportError):
        raise
    except Exception as error:
        raise ValueError(f"malformed value: {error}") from error


def read_of_package(tag: str, parts: Any, budget: check.Budget) -> Any:
    """The object of pandas, scipy or networkx that a tag and its parts stand for."""
    return (tables if tag in tables.TAGS else scientific).read(tag, parts, budget)


class _Reader:
    """Makes the values of the tags in one sequence of bytes."""

    def __init__(
        self, buffers: bytes, other: Callable[[str, Any], Any] | None, size_bytes: int | None
    ) -> None:
        """The size is that of bytes from a stranger."""
        self._buffers = memoryview(buffers)
        self._unread_bytes = len(buffers)
        self._other = other
        self._is_trusted = size_bytes is None
        self._budget = check.Budget(size_bytes)
        self._items_of_ranges = 0

    def tagged(self, tag: dict[str, Any]) -> Any:
        """The value of an object in the JSON."""
        ((name, item),) = tag.items()
        read = _READERS.get(name)
        if read is not None:
            return read(self, item)
        if not self._is_trusted and (name in tables.TAGS or name in scientific.TAGS):
            return read_of_package(name, item, self._budget)
        if self._other is None:
            raise ValueError(f"unknown value: {name}")
        return self._other(name, item)

    def kept(self, place: Any) -> memoryview:
        """Some of the bytes after the JSON."""
        start, length = check.fields(place, int, int)
        if not 0 <= start <= start + length <= len(self._buffers):
            raise ValueError("a value points outside of its bytes")
        # Otherwise a result could fill the memory with copies of the same bytes.
        self._unread_bytes -= length
        if self._unread_bytes < 0:
            raise ValueError("several values point to the same bytes")
        return self._buffers[start : start + length]

    def dictionary(self, pairs: Any) -> dict[Any, Any]:
        """The dictionary of a list of pairs."""
        # Most dictionaries have only texts as keys, whose hashes nobody else knows.
        made = {key: value for key, value in check.checked(pairs, list) if type(key) is str}
        if len(made) != len(pairs):
            keys = [key for key, _ in pairs]
            made = self._budget.dictionary(keys, [value for _, value in pairs])
        # numpy reads any address that an object names in its `__array_interface__`, also as
        # pointers to objects. A label of a Series is enough to give it that attribute.
        if "typestr" in made and ("data" in made or "shape" in made) and not self._is_trusted:
            raise ValueError("a dictionary describes memory to numpy; rename its key 'typestr'")
        return made

    def set_of(self, items: Any) -> set[Any]:
        """The set of a list."""
        return self._budget.set_of(check.checked(items, list))

    def integer(self, digits: Any) -> int:
        """The integer with these hexadecimal digits."""
        number = int(check.checked(digits, str), 16)
        self._budget.has_huge_values |= number.bit_length() > _HUGE_BITS
        return number

    def range_of(self, parts: Any) -> range:
        """The range with this start, stop and step."""
        if any(part.bit_length() > _HUGE_BITS for part in check.fields(parts, int, int, int)):
            raise ValueError("the numbers of a range are too large")
        made = range(*parts)
        self._items_of_ranges += len(made[:_LONG_RANGE])
        is_long = bool(made[_LONG_RANGE:]) or self._items_of_ranges > _LONG_RANGES
        self._budget.has_huge_values |= is_long
        return made

    def array(self, parts: Any) -> Any:
        """An array of numpy."""
        name, shape, *place = check.fields(parts, str, list, int, int)
        return _array(name, check.items(shape, int), self.kept(place))


_READERS: dict[str, Callable[[_Reader, Any], Any]] = {
    "tuple": lambda _, item: tuple(check.checked(item, list)),
    "dict": _Reader.dictionary,
    "set": _Reader.set_of,
    "frozenset": lambda reader, item: frozenset(reader.set_of(item)),
    "int": _Reader.integer,
    "complex": lambda _, item: complex(*check.fields(item, float, float)),
    "range": _Reader.range_of,
    "timedelta": lambda _, item: _datetime("timedelta")(*check.fields(item, int, int, int)),
    "date": lambda _, item: _datetime("date").fromisoformat(item),
    "time": lambda _, item: _datetime("time").fromisoformat(item),
    "datetime": lambda _, item: _datetime("datetime").fromisoformat(item),
    "bytes": lambda reader, item: bytes(reader.kept(item)),
    "bytearray": lambda reader, item: bytearray(reader.kept(item)),
    "scalar": lambda _, item: _scalar(*check.fields(item, str, str)),
    "array": _Reader.array,
    "dtype": lambda _, item: _dtype(item),
}


def _check_depth(line: bytes) -> None:
    if sys.getrecursionlimit() <= _MAX_DEPTH or line.count(b"[") + line.count(b"{") <= _MAX_DEPTH:
        return
    pieces = line.replace(b"\\\\", b"").replace(b'\\"', b"").split(b'"')
    others = bytes(set(range(256)) - set(b"[]{}"))
    steps = b"".join(pieces[::2]).translate(bytes.maketrans(b"[{]}", b"\1\1\xff\xff"), others)
    if max(itertools.accumulate(memoryview(steps).cast("b")), default=0) > _MAX_DEPTH:
        raise ValueError("a value is nested too deeply")


def _short_integer(digits: str) -> int:
    if len(digits) >= _MAX_DIGITS:
        raise ValueError("a number has too many decimal digits")
    return int(digits)


def _has_no_region(time: Any) -> bool:
    """Whether text can hold the zone of a time: an offset, and no rules of a region."""
    zone = getattr(time, "tzinfo", None)
    return zone is None or type(zone).__name__ == "timezone"


def _datetime(name: str) -> Any:
    import datetime

    return getattr(datetime, name)


def _scalar(name: str, digits: str) -> Any:
    content = bytes.fromhex(digits)
    try:
        # An empty text has no bytes to make an array of.
        return _dtype(name).type() if name[1:] in ("U0", "S0") else _array(name, [], content)[()]
    except ImportError:
        # Without numpy a number is a number of Python.
        order = ">" if name[0] == ">" else "<"
        return struct.unpack(order + _NUMBERS[name[1:]], content)[0]


def _dtype(name: str) -> Any:
    import numpy

    # numpy also reads descriptions of records and of arrays inside of arrays.
    dtype = numpy.dtype(name) if re.fullmatch(_DTYPE, name) else None
    if dtype is None or not check.has_plain_items(dtype):
        raise ValueError(f"unknown type of array: {name}")
    return dtype


def _array(name: str, shape: list[int], content: bytes | memoryview) -> Any:
    import numpy

    dtype = _dtype(name)
    # Compiled code trusts that characters and truth values are valid.
    unit, highest = {"U": (f"{name[0]}u4", sys.maxunicode), "b": ("u1", 1)}.get(dtype.kind, ("", 0))
    if unit and numpy.frombuffer(content, unit).max(initial=0) > highest:
        raise ValueError(f"an array of the type {name} has invalid items")
    # A copy, because an array over bytes cannot be changed.
    return numpy.frombuffer(content, dtype).reshape(shape).copy()
