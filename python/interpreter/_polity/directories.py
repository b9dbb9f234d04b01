"""Lets a script make and remove the directories `out` and `tmp`, which every task has already."""

import errno
import functools
import os
from typing import Any

from .builtin_functions import set_functions

_mkdir = os.mkdir
_rmdir = os.rmdir
# Those that the script has not made yet, or has removed.
_unclaimed = {"/out", "/tmp"}


@functools.wraps(_mkdir)
def _make_directory(path: Any, mode: int = 0o777, *, dir_fd: int | None = None) -> None:
    try:
        _mkdir(path, mode, dir_fd=dir_fd)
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
