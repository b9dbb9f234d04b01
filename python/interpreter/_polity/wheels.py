"""Lets the packages of `--requirements` run from their wheels, which are not unpacked."""

import builtins
import errno
import functools
import io
import os
import stat
import sys
from typing import Any

from .builtin_functions import set_functions
from .imports import after_import

_open = io.open
_stat = os.stat


@functools.wraps(_open)
def _open_in_wheels(
    file: Any,
    mode: str = "r",
    buffering: int = -1,
    encoding: str | None = None,
    errors: str | None = None,
    newline: str | None = None,
    *args: Any,
    **kwargs: Any,
) -> Any:
    """Also reads the data files that a package looks for beside its `__file__`."""
    try:
        return _open(file, mode, buffering, encoding, errors, newline, *args, **kwargs)
    except NotADirectoryError:
        if not set(mode) <= set("rbt") or (data := _read_member(file)) is None:
            raise
    content = io.BytesIO(data)
    content.name = os.fspath(file)
    return content if "b" in mode else io.TextIOWrapper(content, encoding, errors, newline)


@functools.wraps(_stat)
def _stat_in_wheels(path: Any, **options: Any) -> os.stat_result:
    try:
        return _stat(path, **options)
    except NotADirectoryError:
        # `linecache` asks the importer for a source only if it finds no file.
        if os.fsdecode(path).endswith(".py") or (data := _read_member(path)) is None:
            raise
    times = {f"st_{kind}time{unit}": 0 for kind in "amc" for unit in ("", "_ns")}
    return os.stat_result((stat.S_IFREG | 0o444, 0, 0, 1, 0, 0, len(data), 0, 0, 0), times)


def _read_member(path: Any) -> bytes | None:
    """None if the path does not lead into a wheel."""
    import zipfile

    wheel, _, member = os.path.normpath(os.fsdecode(path)).partition(".whl/")
    if not member:
        return None
    with zipfile.ZipFile(f"{wheel}.whl") as archive:
        if member in archive.namelist():
            return archive.read(member)
    raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path) from None


def _notice_wheel(path: str) -> Any:
    """Changes functions only in runs that import from a wheel, and leaves the import to others."""
    if path.endswith(".whl"):
        # Unlike a function, a static method is not bound when a class stores it.
        vars(io)["open"] = vars(builtins)["open"] = staticmethod(_open_in_wheels)
        set_functions(os, stat=_stat_in_wheels)
    raise ImportError


@after_import("h5netcdf")
def _read_with_pyfive(_: Any) -> None:
    """The default, h5py, is compiled. With this, xarray reads netCDF-4."""
    os.environ.setdefault("H5NETCDF_READ_BACKEND", "pyfive")


sys.path_hooks.insert(0, _notice_wheel)
