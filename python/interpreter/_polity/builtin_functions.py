"""Lets a function in Python take the place of one in C."""

import functools
from collections.abc import Callable
from typing import Any


class _Builtin:
    """Unlike a function, it is not bound when a class stores it. Pickle finds it by its name."""

    def __init__(self, module: str, name: str, function: Callable[..., Any]) -> None:
        functools.update_wrapper(self, function)
        vars(self).update(__module__=module, __name__=name, __qualname__=name)
        self._function = function

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return self._function(*args, **kwargs)

    def __reduce__(self) -> str:
        return str(vars(self)["__name__"])


def set_functions(module: Any, /, **functions: Callable[..., Any]) -> None:
    """Adds or replaces functions of a module."""
    for name, function in functions.items():
        original = getattr(module, name, None)
        replacement = _Builtin(module.__name__, name, function)
        setattr(module, name, replacement)
        # `os` lists the functions that take each option, and `shutil` does without the others.
        for option in ("dir_fd", "fd", "follow_symlinks"):
            supporting: set[object] = getattr(module, f"supports_{option}", set())
            if original in supporting:
                supporting.add(replacement)
