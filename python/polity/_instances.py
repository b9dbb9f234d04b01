"""Objects in results, as plain values: the name of their class, and their fields.

Results come from machines of strangers. So an object is made from its fields without its
constructor, and only if nothing runs when it vanishes. This file also travels to those machines, so
it imports only `_parts.py` of this package.
"""

from __future__ import annotations

import collections
import enum
import importlib
import re
import sys
import types
from collections.abc import Callable, Iterator, KeysView, Mapping, ValuesView
from typing import Any

if __package__:
    from . import _parts as check
else:
    import _polity_parts as check  # type: ignore[no-redef]

# CPython's `Py_TPFLAGS_HEAPTYPE`: the type was not compiled into the interpreter.
_HEAP_TYPE = 1 << 9
# Objects of classes that are made from these have the same content.
_CONTENTS = (tuple, list, dict, set, frozenset, int, float, complex, str, bytes)
_FACTORIES = {kind.__name__: kind for kind in (bool, bytearray, *_CONTENTS)}
# A flag with more bits than this and than all of its members takes long to get its name.
_MAX_FLAG_BITS = 128
# A traceback has a mark for each column up to the end of a syntax error.
_MAX_COLUMN = 10_000_000
ZONE_NAME = r"(?!dateutil/)[A-Za-z][\w+:-]{0,31}(/[\w+-]{1,32}){0,3}"
"""Time zones are found as files, and pandas takes any path after `dateutil/`."""

NameClass = Callable[[type], tuple[str, str] | None]
"""The module and name by which the other side finds a class."""
FindClass = Callable[[str, str], type | None]
"""Finds a class by its module and name."""


def find_loaded(module: str, name: str) -> type | None:
    """The class with this name, if its module is loaded."""
    found: Any = sys.modules.get(module)
    for part in name.split("."):
        # Some modules import others when they are asked for a name that they lack.
        found = getattr(found, "__dict__", {}).get(part)
    return found if isinstance(found, type) else None


def is_harmless(kind: type) -> bool:
    """Whether an object of any module can only be data: an error, a named tuple, an enumeration."""
    is_named_tuple = issubclass(kind, tuple) and hasattr(kind, "_fields")
    return is_named_tuple or issubclass(kind, Exception | enum.Enum)


def parts_of(value: Any, name_class: NameClass) -> list[Any] | None:
    """The module and name of an object's class, its content and its attributes.

    None if the other side cannot make it from them.
    """
    kind, name = type(value), name_class(type(value))
    # What a subclass of `defaultdict` is made from differs between versions of Python.
    if name is None or hasattr(kind, "__del__") or issubclass(kind, collections.defaultdict):
        return None
    if isinstance(value, enum.Flag):
        # Members that are combined have no name of their own.
        return [*name, value.value, {}]
    if isinstance(value, enum.Enum):
        return [*name, value.name, {}]
    base: Any = _base(kind)
    content = None
    if issubclass(base, BaseException):
        content = list(value.args)
    elif base in _CONTENTS:
        content = base(value)
    else:
        try:
            object.__new__(kind)
        except TypeError:
            # It has content that only its own constructor can set.
            return None
    return [*name, content, _attributes(value)]


def make(find_class: FindClass, module: str, name: str, content: Any, attributes: Any) -> Any:
    """The object with these parts. Raises ValueError if this side lacks its class."""
    kind: Any = find_class(module, name)
    if kind is None or hasattr(kind, "__del__") or issubclass(kind, collections.defaultdict):
        raise ValueError(f"no class {module}.{name} is here that a result can have")
    if issubclass(kind, enum.Flag):
        bits = [member.value.bit_length() for member in kind.__members__.values()]
        if check.checked(content, int).bit_length() > max([_MAX_FLAG_BITS, *bits]):
            raise ValueError(f"malformed {name}")
        return kind(content)
    if issubclass(kind, enum.Enum):
        return kind.__members__[check.checked(content, str)]
    base: Any = _base(kind)
    expected = list if issubclass(base, BaseException) else base if base in _CONTENTS else None
    if (expected and type(content) is not expected) or type(attributes) is not dict:
        raise ValueError(f"malformed {name}")
    check.items([*attributes], str)
    if issubclass(base, BaseException):
        check_error_arguments(base, content)
        check.items(attributes.get("__notes__", []), str)
        made = base.__new__(kind, *content)
        base.__init__(made, *content)
    elif base in _CONTENTS:
        made = base.__new__(kind, content)
        if base in (list, dict, set):
            base.__init__(made, content)
        if base is tuple and len(getattr(kind, "_fields", made)) != len(made):
            raise ValueError(f"the class {name} has other fields here")
    else:
        made = base.__new__(kind)
    slots = _slots(kind)
    for attribute in attributes:
        if attribute in slots:
            slots[attribute].__set__(made, attributes[attribute])
        else:
            made.__dict__[attribute] = attributes[attribute]
    return made


def check_error_arguments(kind: type, arguments: list[Any]) -> None:
    """Checks the arguments of the built-in errors that copy a sequence or trust a position."""
    names = {base.__name__ for base in kind.__mro__}
    if names & {"SyntaxError", "BaseExceptionGroup"} and len(arguments) == 2:
        check.checked(arguments[1], tuple, list)
    if "SyntaxError" in names and len(arguments) == 2:
        columns = check.items([*arguments[1][2::3]], int, check.NONE)
        if any(abs(column or 0) > _MAX_COLUMN for column in columns):
            raise ValueError("the position of an error is out of range")
    # Some versions of Python read the byte at the start for the message, wherever that is.
    has_start = "UnicodeDecodeError" in names and len(arguments) == 5
    if has_start and check.checked(arguments[2], int) < 0:
        raise ValueError("the position of an error is out of range")


def _base(kind: type) -> type:
    """The nearest class that was compiled into the interpreter."""
    return next(base for base in kind.__mro__ if not base.__flags__ & _HEAP_TYPE)


def _slots(kind: type) -> dict[str, Any]:
    """What stores the attributes that are not in an object's dictionary."""
    bases = [vars(base) for base in reversed(kind.__mro__) if "__slots__" in vars(base)]
    members = (item for base in bases for item in base.items())
    return {name: slot for name, slot in members if type(slot) is types.MemberDescriptorType}


def _attributes(value: Any) -> dict[str, Any]:
    slots = [name for name in _slots(type(value)) if hasattr(value, name)]
    return {name: getattr(value, name) for name in slots} | getattr(value, "__dict__", {})


def standard_parts_of(value: Any) -> tuple[str, Any] | None:
    """A tag and the parts of an object of the standard library; None for other ones."""
    kind = type(value)
    module, name = kind.__module__.partition(".")[0], kind.__name__
    parts: Any = None
    if (module, name) == ("decimal", "Decimal") or module == "pathlib":
        parts = str(value)
    elif (module, name) == ("fractions", "Fraction"):
        parts = [value.numerator, value.denominator]
    elif (module, name) == ("uuid", "UUID"):
        parts = value.hex
    elif (module, name) == ("zoneinfo", "ZoneInfo"):
        parts = value.key
    elif module == "datetime" and name in ("datetime", "time"):
        parts = [value.replace(tzinfo=None).isoformat(), value.fold, value.tzinfo]
    elif kind is collections.deque:
        parts = [list(value), value.maxlen]
    elif kind is collections.OrderedDict or kind is collections.Counter:
        parts = dict(value)
    elif kind is types.SimpleNamespace:
        parts = vars(value)
    elif kind is collections.defaultdict:
        factory = value.default_factory
        if factory is None or factory in _FACTORIES.values():
            parts = [factory and factory.__name__, dict(value)]
    return None if parts is None else (f"{module}.{name}", parts)


def _import(module: str, name: str) -> Any:
    return getattr(importlib.import_module(module), name)


def zone_name(name: Any) -> str:
    """The name of a time zone, if it is one."""
    if not re.fullmatch(ZONE_NAME, check.checked(name, str)):
        raise ValueError("malformed time zone")
    return str(name)


def _time(kind: str, parts: Any) -> Any:
    text, fold, zone = check.fields(parts, str, int, object)
    return _import("datetime", kind).fromisoformat(text).replace(fold=fold, tzinfo=zone)


def _fraction(parts: Any) -> Any:
    numerator, denominator = check.fields(parts, int, int)
    if denominator < 1:
        raise ValueError("malformed Fraction")
    # The constructor would reduce it once more, in quadratic time.
    made = _import("fractions", "Fraction")()
    made._numerator, made._denominator = numerator, denominator
    return made


def _defaultdict(parts: Any) -> Any:
    factory, content = check.fields(parts, (str, check.NONE), dict)
    return collections.defaultdict(None if factory is None else _FACTORIES[factory], content)


def _of_text(module: str, name: str) -> Callable[[Any], Any]:
    return lambda parts: _import(module, name)(check.checked(parts, str))


_STANDARD: dict[str, Callable[[Any], Any]] = {
    "decimal.Decimal": _of_text("decimal", "Decimal"),
    "fractions.Fraction": _fraction,
    "uuid.UUID": _of_text("uuid", "UUID"),
    "zoneinfo.ZoneInfo": lambda parts: _import("zoneinfo", "ZoneInfo")(zone_name(parts)),
    "pathlib.PosixPath": _of_text("pathlib", "Path"),
    "pathlib.PurePosixPath": _of_text("pathlib", "PurePosixPath"),
    "pathlib.PureWindowsPath": _of_text("pathlib", "PureWindowsPath"),
    "datetime.datetime": lambda parts: _time("datetime", parts),
    "datetime.time": lambda parts: _time("time", parts),
    "collections.deque": lambda parts: collections.deque(
        *check.fields(parts, list, (int, check.NONE))
    ),
    "collections.OrderedDict": lambda parts: collections.OrderedDict(check.checked(parts, dict)),
    "collections.Counter": lambda parts: collections.Counter(check.checked(parts, dict)),
    "collections.defaultdict": _defaultdict,
    "types.SimpleNamespace": lambda parts: types.SimpleNamespace(**check.checked(parts, dict)),
}


def read(tag: str, parts: Any, find_class: FindClass) -> Any:
    """The object that a tag and its parts stand for."""
    if tag == "instance":
        return make(find_class, *check.fields(parts, str, str, object, dict))
    if tag not in _STANDARD:
        raise ValueError(f"unknown value: {tag}")
    return _STANDARD[tag](parts)


def instead_of(value: Any) -> str:
    """What a function can return instead of an object that cannot travel."""
    for method in ("tolist", "toarray", "to_pandas", "getvalue", "read"):
        if callable(getattr(value, method, None)):
            return f"return what its method {method}() gives"
    if isinstance(value, Iterator | KeysView | ValuesView):
        return "return a list of its items: list(…)"
    if isinstance(value, Mapping):
        return "return a plain dictionary: dict(…)"
    if isinstance(value, types.FunctionType):
        return "return what it computes"
    return "return its values, such as numbers, texts, lists, dictionaries, arrays and tables"
