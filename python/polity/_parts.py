"""Checks the parts of a value before a constructor gets them. This file also travels.

Results come from machines of strangers. A few bytes can describe a range that takes all memory as a
list, or a text that a constructor parses for hours. So every reader states the exact types that it
expects, and its work stays in proportion to the size of the result.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

NONE = type(None)
# Kinds of numpy's types without references to Python objects: numbers, times and text.
_KINDS = "biufcmMSU"
_INSTEAD = "give its values: numbers, texts, lists, dictionaries, arrays, tables"

# The processor time for the keys of a result: honest ones need a twentieth of it.
_HASHING_SECONDS, _HASHING_SECONDS_PER_BYTE = 1.0, 0.5e-6
# How many keys are added between two looks at the clock. Numbers are quick to compare.
_NUMBERS_PER_STEP, _OBJECTS_PER_STEP = 1024, 16
_FEW_NUMBERS = 64
_COLLIDING = "too many of its keys have similar hashes; return a list instead"
# The memory allowed for values that are much larger when loaded than when encoded.
_EXPANSION_BYTES, _EXPANSION_PER_BYTE = 32 << 20, 64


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


def has_plain_items(dtype: Any) -> bool:
    """Whether numpy's arrays of a type have no references to Python objects."""
    # The size of a long double differs between machines.
    return dtype.kind in _KINDS and dtype.char not in "gG"


def checked(part: Any, *kinds: type) -> Any:
    """The part, if it has exactly one of these types. Raises ValueError otherwise."""
    if type(part) not in kinds:
        raise ValueError(f"a {type(part).__name__} where a {kinds[0].__name__} belongs")
    return part


def fields(parts: Any, *kinds: type | tuple[type, ...]) -> list[Any]:
    """A list with one item for each type, or tuple of types. `object` stands for any type."""
    if len(checked(parts, list)) != len(kinds):
        raise ValueError(f"{len(parts)} parts where {len(kinds)} belong")
    for part, kind in zip(parts, kinds, strict=True):
        if kind is not object and type(part) is not kind:
            checked(part, *(kind if isinstance(kind, tuple) else (kind,)))
    return list(parts)


def items(parts: Any, *kinds: type) -> list[Any]:
    """A list of any length, whose items have these types."""
    found: list[Any] = checked(parts, list)
    for kind in set(map(type, found)).difference(kinds):
        raise ValueError(f"a {kind.__name__} where a {kinds[0].__name__} belongs")
    return found


def positions(array: Any, start: int, end: int) -> Any:
    """An array with one dimension and integers in a range. Compiled code trusts such positions."""
    import numpy

    if checked(array, numpy.ndarray).ndim != 1 or array.dtype.kind != "i":
        raise ValueError("positions are not a list of integers")
    if array.size and not start <= int(array.min()) <= int(array.max()) < end:
        raise ValueError("a position is out of range")
    return array


class Budget:
    """Limits the hashing time and the memory that loading one result may take.

    An attacker can choose numbers whose hashes collide, which makes insertion take quadratic time,
    and can repeat a value that is short to encode but large in memory.
    """

    def __init__(self, size_bytes: int | None) -> None:
        """Without a size there is no limit."""
        self._is_limited = size_bytes is not None
        self._left_seconds = _HASHING_SECONDS + (size_bytes or 0) * _HASHING_SECONDS_PER_BYTE
        self._left_bytes = _EXPANSION_BYTES + (size_bytes or 0) * _EXPANSION_PER_BYTE
        self.has_huge_values = False
        """Whether the result has a huge integer or a long range. A single comparison of those can
        take hours: `Decimal` converts the integer, and a number of numpy lists the range."""

    def reserve(self, size_bytes: int, what: str, advice: str) -> None:
        """Counts memory that a value is about to take. Raises ValueError if too little is left."""
        self._left_bytes -= size_bytes
        if self._is_limited and self._left_bytes < 0:
            raise ValueError(f"its {what} would take too much memory when loaded; {advice}")

    def dictionary(self, keys: list[Any], values: list[Any]) -> dict[Any, Any]:
        """The dictionary with these keys and values."""
        made: dict[Any, Any] = {}
        self._add(keys, lambda step: made.update(zip(keys[step], values[step], strict=True)))
        return made

    def set_of(self, keys: list[Any]) -> set[Any]:
        """The set of these keys."""
        made: set[Any] = set()
        self._add(keys, lambda step: made.update(keys[step]))
        return made

    def _add(self, keys: list[Any], add: Callable[[slice], None]) -> None:
        kinds = {*map(type, keys)}
        is_quick = kinds <= {str, int, float} and not self.has_huge_values
        # String hashes are randomised per process, so an attacker cannot make them collide.
        if not self._is_limited or kinds <= {str} or (is_quick and len(keys) <= _FEW_NUMBERS):
            add(slice(None))
            return
        count = _NUMBERS_PER_STEP if is_quick else _OBJECTS_PER_STEP
        end = time.thread_time() + self._left_seconds
        first_with_hash: dict[int, Any] = {}
        for first in range(0, len(keys), count):
            step = slice(first, first + count)
            for key in keys[step] if self.has_huge_values else ():
                other = first_with_hash.setdefault(hash(key), key)
                if other is not key and not _is_builtin((key, other)):
                    raise ValueError(_COLLIDING)
            add(step)
            self._left_seconds = end - time.thread_time()
            if self._left_seconds < 0:
                raise ValueError(_COLLIDING)


def _is_builtin(key: Any) -> bool:
    """Whether a key consists of types whose comparisons convert nothing."""
    if type(key) in (tuple, frozenset):
        return all(map(_is_builtin, key))
    return type(key) in (int, float, complex, bool, str, bytes, NONE)
