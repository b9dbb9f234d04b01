"""Lets a script make and remove the directories `out` and `tmp`, which every task has already.

It also notices writes to a missing directory, whose errors look like those of a missing input.
"""

import _io
import builtins
import errno
import functools
import io
import os
from typing import Any

from .builtin_functions import set_functions

_open = io.open
_mkdir = os.mkdir
_rmdir = os.rmdir
# Those that the script has not made yet, or has removed.
_unclaimed = {"/out", "/tmp"}
# The last file or directory that could not be created.
_failed_target: Any = None


def target_directory(error: OSError) -> str | None:
    """The directory in which a failed call tried to create something. None if it tried to read."""
    if error.errno != errno.ENOENT or not isinstance(error.filename, str):
        return None
    if isinstance(error.filename2, str) and os.access(error.filename, os.F_OK):
        return error.filename2.rpartition("/")[0]
    if error.filename != _failed_target:
        return None
    return error.filename.rstrip("/").rpartition("/")[0]


class _Open(staticmethod):  # type: ignore[type-arg]
    """Like a function of `set_functions`, but it adds no frame to a traceback."""

    def __reduce__(self) -> str:
        return "open"


@functools.wraps(_open)
def _open_file(file: Any, mode: str = "r", *args: Any, **options: Any) -> Any:
    global _failed_target
    try:
        return _open(file, mode, *args, **options)
    except OSError as error:
        _failed_target = None if "r" in mode else error.filename
        # The traceback ends at the caller's line, as on the user's machine.
        error.__traceback__ = error.__traceback__ and error.__traceback__.tb_next
        raise


@functools.wraps(_mkdir)
def _make_directory(path: Any, mode: int = 0o777, *, dir_fd: int | None = None) -> None:
    global _failed_target
    try:
        _mkdir(path, mode, dir_fd=dir_fd)
    except FileNotFoundError as error:
        _failed_target = error.filename
        raise
    except FileExistsError:
        fixed = _fixed_directory(path, dir_fd)
        if fixed not in _unclaimed:
            raise
        _unclaimed.remove(fixed)


@functools.wraps(_rmdir)
def _remove_directory(path: Any, *, dir_fd: int | None = None) -> None:
    try:
        _rmdir(path, dir_fd=dir_fd)
    except OSError as error:
        is_refused = error.errno in (errno.EBUSY, errno.EINVAL)
        fixed = _fixed_directory(path, dir_fd) if is_refused else None
        if fixed is None:
            raise
        # Libraries keep their settings in hidden files of /tmp, which is the home directory.
        if any(fixed == "/out" or name[0] != "." for name in os.listdir(fixed)):  # noqa: PTH208
            raise OSError(errno.ENOTEMPTY, os.strerror(errno.ENOTEMPTY), path) from None
        _unclaimed.add(fixed)


def _fixed_directory(path: Any, dir_fd: int | None) -> str | None:
    found = os.stat(path, dir_fd=dir_fd, follow_symlinks=False)
    same = (top for top in ("/out", "/tmp") if os.path.samestat(found, os.lstat(top)))
    return next(same, None)


set_functions(os, mkdir=_make_directory, rmdir=_remove_directory)
vars(_io)["open"] = vars(io)["open"] = vars(builtins)["open"] = _Open(_open_file)
