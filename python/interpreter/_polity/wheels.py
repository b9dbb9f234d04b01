"""Lets the packages of `--requirements` run from their wheels, which are not unpacked."""

import builtins
import errno
import functools
import io
import os
import sys
from typing import Any

from .imports import after_import

_open = io.open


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
        wheel, _, member = os.path.normpath(os.fsdecode(file)).partition(".whl/")
        if not member or not set(mode) <= set("rbt"):
            raise
    import zipfile

    with zipfile.ZipFile(f"{wheel}.whl") as archive:
        if member not in archive.namelist():
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), file)
        content = io.BytesIO(archive.read(member))
    content.name = os.fspath(file)
    return content if "b" in mode else io.TextIOWrapper(content, encoding, errors, newline)


def _notice_wheel(path: str) -> Any:
    """Changes `open` only in runs that import from a wheel, and leaves the import to others."""
    if path.endswith(".whl"):
        # Unlike a function, a static method is not bound when a class stores it.
        vars(io)["open"] = vars(builtins)["open"] = staticmethod(_open_in_wheels)
    raise ImportError


@after_import("h5netcdf")
def _read_with_pyfive(_: Any) -> None:
    """The default, h5py, is compiled. With this, xarray reads netCDF-4."""
    os.environ.setdefault("H5NETCDF_READ_BACKEND", "pyfive")


sys.path_hooks.insert(0, _notice_wheel)
