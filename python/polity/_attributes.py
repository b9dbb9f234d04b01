"""Gives classes, functions and modules the values that they have for the caller.

This file travels. The other machine makes an object from its source, and then sets the values that
`_present.py` has listed.
"""

from __future__ import annotations

import enum
import types
from collections.abc import Callable
from typing import Any, NoReturn

# Objects of these types are the same whenever their source runs, so they need not travel.
_STATELESS = (
    "lock RLock _local Event Condition Semaphore BoundedSemaphore TextIOWrapper mappingproxy "
    "Struct TypeVar ParamSpec NewType TypeAliasType ContextVar staticmethod classmethod property"
)

WARNINGS: list[str] = []
"""Warnings about values that could not be sent, for which calls use the source's value."""
# The attributes that have been set. The first message with a value for one decides.
_claimed: dict[tuple[int, Any], Any] = {}


class _Absent:
    """Stands for a value that could not travel. Any use of it raises an error that says why."""

    def __init__(self, reason: str) -> None:
        self._reason = reason

    def _refuse(self, *_: Any, **__: Any) -> NoReturn:
        raise TypeError(self._reason)

    def __getattr__(self, name: str) -> NoReturn:
        raise AttributeError(name) if is_special(name) else TypeError(self._reason)

    __call__ = __bool__ = __len__ = __iter__ = __getitem__ = __enter__ = __exit__ = _refuse
    __eq__ = __lt__ = __gt__ = __str__ = __float__ = __index__ = __array__ = _refuse
    __add__ = __radd__ = __mul__ = __rmul__ = __matmul__ = __rmatmul__ = _refuse


def claim(owner: Any, name: Any) -> bool:
    """Returns true only on the first call for an attribute, so that it is set once."""
    key = (id(owner), name)
    is_first = key not in _claimed
    # An object that is gone could leave its id to another one.
    _claimed[key] = owner
    return is_first


def match_class(kind: Any, present: list[str], values: dict[str, Any]) -> None:
    """Removes the attributes that the caller has deleted, and compares an enumeration's members."""
    if not issubclass(kind, enum.Enum):
        for name in [name for name in vars(kind) if name not in present and name[0] != "_"]:
            delattr(kind, name)
    for name, value in values.items():
        here = getattr(kind.__members__.get(name), "value", None)
        if repr(here) != repr(value):
            raise ValueError(
                f"{kind.__qualname__}.{name} is {value!r} for the caller, but its source now gives "
                f"{here!r}: a variable in it has changed since. Define the enumeration again"
            )


def apply(target: Any, owner: str, setting: list[Any], resolve: Callable[[Any], Any]) -> None:
    """Sets an attribute below a class, function or module.

    A setting is its path, the name of its value's type, the value, and why that could not travel.
    """
    path, kind, value, reason = setting
    holder, name = _holder(target, path)
    if not claim(holder if type(holder) is not types.ModuleType else vars(holder), name):
        return
    if reason is None:
        try:
            _set(holder, name, resolve(value))
            return
        except Exception as error:
            reason = f"{label(owner, path)} cannot be made on other machines: {error!r}"
    current = _get(holder, name)
    is_same_type = type(current).__name__ == kind
    if is_same_type and (kind in _STATELESS.split() or isinstance(current, types.FunctionType)):
        return
    # A private variable that starts as None is usually filled on its first use.
    is_lazy = current is None and str(name).startswith("_") and "__kwdefaults__" not in path
    if is_same_type or is_lazy:
        WARNINGS.append(f"calls get the value from the source, without later changes: {reason}")
    else:
        _set(holder, name, _Absent(reason))


def label(owner: str, path: list[Any]) -> str:
    """What messages call the value at the end of a path."""
    names = [step for step in path if isinstance(step, str) and not is_special(step)]
    is_default = {"__defaults__", "__kwdefaults__"} & set(path)
    return ("a default of " if is_default else "") + ".".join([owner, *names])


def is_special(name: str) -> bool:
    """Whether a name is one of Python's own, such as `__init__`."""
    return name.startswith("__") and name.endswith("__")


def _holder(target: Any, path: list[Any]) -> tuple[Any, Any]:
    """The object that holds a path's last step, and that step: a name, key or default's index."""
    *steps, name = path
    for step in steps[:-1] if type(name) is int else steps:
        target = target[step] if type(target) is dict else getattr(target, step)
        target = target.__func__ if isinstance(target, types.MethodType) else target
    return target, name


def _get(holder: Any, name: Any) -> Any:
    if type(name) is int:
        return holder.__defaults__[name]
    variables = holder if type(holder) is dict else getattr(holder, "__dict__", {})
    return variables.get(name, NotImplemented)


def _set(holder: Any, name: Any, value: Any) -> None:
    if type(name) is int:
        defaults = list(holder.__defaults__)
        defaults[name] = value
        holder.__defaults__ = tuple(defaults)
    elif type(holder) is dict:
        holder[name] = value
    elif isinstance(holder, type):
        # A metaclass may forbid changes.
        type.__setattr__(holder, name, value)
    else:
        setattr(holder, name, value)
