"""Tells a script that asks numpy to report floating-point errors that numpy cannot see them."""

import functools
from typing import Any

import numpy

from .callers import called_by_script
from .notes import note

_NOTE = (
    "numpy cannot raise or warn when floating-point numbers overflow, are divided by zero or "
    "become nan, because WebAssembly has no flags for that; check results with np.isfinite"
)
_REPORTING = frozenset(["raise", "warn", "call", "print", "log"])

_seterr = numpy.seterr
_init_errstate = numpy.errstate.__init__


@functools.wraps(_seterr)
def _noting_seterr(*modes: Any, **named: Any) -> Any:
    previous = _seterr(*modes, **named)
    # `np.seterr(**previous)` restores the default, and asks for nothing.
    if named != _DEFAULT and _REPORTING & {*modes, *named.values()} and called_by_script():
        note(_NOTE)
    return previous


@functools.wraps(_init_errstate)
def _noting_errstate(self: Any, **named: Any) -> None:
    _init_errstate(self, **named)
    for mode in named.values():
        if isinstance(mode, str) and mode in _REPORTING and called_by_script():
            note(_NOTE)


_DEFAULT = numpy.geterr()
numpy.seterr = _noting_seterr
numpy.errstate.__init__ = _noting_errstate  # type: ignore[method-assign]
