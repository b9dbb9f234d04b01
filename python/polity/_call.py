"""Runs calls of functions on another machine. The modules in `_dispatch.py` travel there."""

from __future__ import annotations

import errno
import os
import sys
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

if __package__:
    from . import _attributes as attributes
    from . import _instances as instances
    from . import _objects as objects
    from . import _parts as check
    from . import _values as values
else:
    import _polity_attributes as attributes  # type: ignore[no-redef]
    import _polity_instances as instances  # type: ignore[no-redef]
    import _polity_objects as objects  # type: ignore[no-redef]
    import _polity_parts as check  # type: ignore[no-redef]
    import _polity_values as values  # type: ignore[no-redef]

# The names of files in the directory where a call runs.
FUNCTION, CALLS, INITIALIZER = "_polity_function", "_polity_calls", "_polity_initializer"
RESULT = "_polity_result"
# What the caller may have to be warned of: pairs of a kind and a text. Most tasks have none.
NOTES = "_polity_notes"
# The directory with the packages that travel with every call.
PACKAGES_DIR = "_polity_packages"
# The parameter with the calls, if they are short.
VARIABLE = "CALLS"
# A parameter that differs for each task, so that equal calls get different random numbers.
NUMBER = "TASK"
# Stands for the names of all variables of the environment.
ALL_VARIABLES = "="
# The modules that read the environment for others.
_READING_MODULES = ("os", "collections.abc", "_collections_abc", "posixpath")

# The variables of the environment that the caller's code has read, and those that were set here.
_read_variables: set[str] = set()
_set_variables: set[str] = set()


class _WatchedEnvironment(os._Environ):  # type: ignore[type-arg]
    """Records the variables that user code reads, to warn about those that were not sent."""

    def __getitem__(self, name: str) -> Any:
        _note_read(name)
        return super().__getitem__(name)

    def __setitem__(self, name: str, value: str) -> None:
        super().__setitem__(name, value)
        _set_variables.add(name)

    def __iter__(self) -> Iterator[str]:
        _note_read(ALL_VARIABLES)
        return super().__iter__()


def _note_read(name: Any) -> None:
    frame: Any = sys._getframe(2)
    while frame.f_globals.get("__name__") in _READING_MODULES:
        frame = frame.f_back
    module = str(frame.f_globals.get("__name__"))
    is_own = module == __name__ or objects.is_of_caller(module)
    if is_own and type(name) is str and name not in _set_variables:
        _read_variables.add(name)


def _object_json(value: Any, json_of: Callable[[Any], Any]) -> dict[str, Any]:
    """The JSON of an object in a result."""
    standard = instances.standard_parts_of(value)
    tag, parts = standard or ("instance", instances.parts_of(value, objects.name_for_caller))
    if parts is None:
        raise values.NotPlainError(check.type_name(value), instances.instead_of(value))
    return {tag: json_of(parts)}


def answer(function: Any, arguments: list[Any], named: dict[str, Any]) -> list[Any]:
    """Calls a function. The answer is its result, or the error as plain values."""
    try:
        result = function(*arguments, **named)
        try:
            values.encode(result, _object_json)
        except values.NotPlainError as error:
            name = getattr(function, "__qualname__", "the function")
            message = f"{name} returned a {error}, which cannot travel: {error.instead}"
            raise TypeError(message) from None
    except BaseException as error:
        return ["error", *_described(error)]
    return ["result", result]


def _described(error: BaseException) -> list[Any]:
    """An error: its nearest built-in type and the arguments of that, its traceback, and the parts
    of the error itself, from which a caller makes it that has its class.
    """
    kinds = [kind for kind in type(error).__mro__ if kind.__module__ == "builtins"]
    kind = kinds[0] if issubclass(kinds[0], Exception) else RuntimeError
    try:
        arguments = list(error.args)
        if isinstance(error, OSError) and error.errno is not None:
            # Systems have different numbers for the same error.
            code = errno.errorcode.get(error.errno, error.errno)
            arguments = [code, error.strerror, error.filename]
        values.encode(arguments, _object_json)
    except values.NotPlainError:
        arguments = [str(error)]
    parts = None
    if kind is not type(error):
        parts = _parts_of_error(error, arguments)
        arguments = [f"{type(error).__qualname__}: {error}"]
    # The first line is the call in this file.
    frames = error.__traceback__ and error.__traceback__.tb_next
    text = "".join(traceback.format_exception(type(error), error, frames))
    return [kind.__name__, arguments, text, parts]


def _parts_of_error(error: BaseException, arguments: list[Any]) -> list[Any] | None:
    parts = (
        instances.parts_of(error, objects.name_for_caller) if isinstance(error, Exception) else None
    )
    if parts is None:
        return None
    module, name, _, own = parts
    # An error can refer to something that it had to do with, such as a connection.
    plain = {key: own[key] for key in own if _is_plain(own[key])}
    return [module, name, arguments, plain]


def _is_plain(value: Any) -> bool:
    try:
        values.encode(value, _object_json)
    except values.NotPlainError:
        return False
    return True


def _random_states() -> dict[str, str]:
    """A fingerprint of each global generator of random numbers."""
    states = {}
    if "random" in sys.modules:
        states["random"] = sys.modules["random"].getstate()[1]
    if "numpy.random" in sys.modules:
        state = sys.modules["numpy.random"].get_state(legacy=False)["state"]
        states["numpy.random"] = (
            (*state["key"][:4].tolist(), state["pos"]) if "pos" in state else ()
        )
    return {name: str((*state[:4], *state[-1:])) for name, state in states.items()}


def _answers(messages: list[bytes], notes: list[list[str]]) -> list[Any]:
    """The answer of each call, or a single one that says why none could begin."""
    try:
        function, calls, *initializers = objects.read(messages)
    except Exception as error:
        return [["unprepared", *_described(error)]]
    if not initializers:
        return [answer(function, arguments, named) for arguments, named in calls]
    ((initializer, initargs),) = initializers
    before = _random_states()
    try:
        initializer(*initargs)
    except BaseException as error:
        return [["broken", *_described(error)]]
    seeded = _random_states()
    answers = [answer(function, arguments, named) for arguments, named in calls]
    after = _random_states()
    for name, state in seeded.items():
        if before.get(name) != state != after.get(name):
            notes.append(["seed", f"{name} {state}"])
    return answers


def main() -> None:
    """Runs the calls that are in this directory, and writes their answers."""
    # A function may change the working directory.
    here = Path.cwd()
    # Compiled modules would count as files that the calls wrote.
    sys.dont_write_bytecode = True
    if str(here) not in sys.path:
        sys.path.insert(0, str(here))
    if os.path.isdir(PACKAGES_DIR):  # noqa: PTH112 (faster)
        # Before the library, as in PYTHONPATH.
        sys.path[1:1] = [str(wheel) for wheel in sorted((here / PACKAGES_DIR).iterdir())]
    text = os.environ.pop(VARIABLE, None)
    os.environ.pop(NUMBER, None)
    os.environ.__class__ = _WatchedEnvironment
    messages = [Path(FUNCTION).read_bytes()]
    messages.append(Path(CALLS).read_bytes() if text is None else text.encode())
    if os.path.exists(INITIALIZER):  # noqa: PTH110 (faster)
        messages.append(Path(INITIALIZER).read_bytes())
    notes: list[list[str]] = []
    (here / RESULT).write_bytes(values.encode(_answers(messages, notes), _object_json))
    if ALL_VARIABLES in _read_variables:
        # A copy of the environment reads each of its variables.
        _read_variables.difference_update([*os.environ])
    notes += [["variable", name] for name in sorted(_read_variables)]
    notes += [["attribute", text] for text in attributes.WARNINGS]
    if notes:
        (here / NOTES).write_bytes(values.encode(notes))
