"""Adds a workaround to the traceback of an error caused by a limit of the interpreter."""

import errno
import functools
import os
import re
import traceback
from typing import Any

from . import directories, lookups
from .working_directory import advice_for_above, leads_above

_WRONG_GUESS = ". Site initialization is disabled"

_PARQUET = (
    "the interpreter lacks pyarrow and fastparquet, so Feather and Arrow's dtypes do not work; "
    "use pd.read_parquet and DataFrame.to_parquet, which need neither"
)
_HDF5 = (
    "HDF5 and netCDF-4 need compiled packages that the interpreter lacks; "
    "to read such files, name pyfive in --requirements and use pyfive.File like h5py.File, "
    "or add h5netcdf too for xarray"
)
_ABSENT_PACKAGES = {
    "pyarrow": _PARQUET,
    "fastparquet": _PARQUET,
    "zstandard": "the interpreter lacks zstandard; pandas reads and writes .zst files without it",
    "h5py": _HDF5,
    "netCDF4": _HDF5,
    "_posixshmem": "a task has no shared memory segments; use multiprocessing.Array",
    "tables": "pandas cannot use HDF5 here, because PyTables is compiled; use CSV files instead",
}
# Patterns in the text of an error, and the advice.
_BY_TEXT = {
    r"`Import pyarrow` failed|dependency 'pyarrow'|pyarrow>=[\d.]+ is required": _PARQUET,
    r"`Import (py)?tables` failed|dependency '(py)?tables'": _ABSENT_PACKAGES["tables"],
    r"No module named 'h5py', backend|IO backends.*h5netcdf": _HDF5,
    r"(de|en)coder jpeg2k not available": (
        "the interpreter cannot read or write JPEG 2000; convert such pictures on your machine"
    ),
    r"(de|en)coder (libtiff|tiff_\w+|group\d) not available": (
        "pillow cannot read or write compressed TIFF here; use PNG or TIFF without compression, "
        "or name tifffile in --requirements, which knows Deflate and PackBits but not LZW"
    ),
    r"statsmodels/datasets/\w+/\w+\.(csv|dta)|sklearn\.datasets\.images": (
        "the interpreter lacks this example data; save it to a file on your machine, "
        "and give that to the job with --input"
    ),
    r"module 'os' has no attribute '(fork|pipe|exec\w+|spawn\w+)'": (
        "a task cannot start other programs or copy itself; use multiprocessing.Pool"
    ),
}
# The errors of pandas and `shutil`.
_FAILED_WRITE = (
    r"(?:Cannot save file into a non-existent directory|Directory does not exist): '?(.*?)['/]"
)

_init = traceback.TracebackException.__init__


def _advice(error: BaseException) -> str | None:
    if not isinstance(error, OSError | ImportError | AttributeError):
        return None
    text = str(error)
    for pattern, advice in _BY_TEXT.items():
        if re.search(pattern, text):
            return advice
    if isinstance(error, ModuleNotFoundError) and error.name:
        return _ABSENT_PACKAGES.get(error.name.partition(".")[0])
    return _advice_for_path(error) if isinstance(error, OSError) else None


def _advice_for_path(error: OSError) -> str | None:
    if error.errno == errno.EROFS:
        return "in/, dev/ and usr/ are read-only in a task; write to another directory"
    # Some libraries name the path only in their text.
    quoted = re.findall(r"""['"]([^'"]*)['"]""", str(error))
    above = [path for path in quoted if leads_above(path)]
    if above and error.errno in (errno.EPERM, errno.ENOTDIR, errno.ENOENT, None):
        lookups.unexplained_above.clear()
        return advice_for_above(above[0])
    named = re.fullmatch(_FAILED_WRITE, str(error))
    directory = named[1] if named else directories.target_directory(error)
    if not directory or os.access(directory, os.F_OK):
        return None
    # `polity run` recognises this line by its beginning, and then suggests no input.
    return (
        f"the task has no directory {directory!r} to write to; "
        f"create it in the script: os.makedirs({directory!r}, exist_ok=True)"
    )


def _without_guess(text: str, module: str) -> str:
    """Replaces CPython's guess about site-packages. `polity run` knows more, and adds its own."""
    text, guess, _ = text.partition(_WRONG_GUESS)
    if guess and "." not in module and module not in _ABSENT_PACKAGES:
        return f"{text}. Add packages with --requirements, and your own modules with --input"
    return text


@functools.wraps(_init)
def _init_with_advice(self: Any, exc_type: Any, exc_value: Any, *args: Any, **kwargs: Any) -> None:
    _init(self, exc_type, exc_value, *args, **kwargs)
    if isinstance(exc_value, ModuleNotFoundError):
        self._str = _without_guess(self._str, exc_value.name or "")
    # Causes have `_seen`. Only the last error of a chain gets advice.
    if kwargs.get("_seen") is None and (advice := _advice(exc_value)):
        self.__notes__ = [*(self.__notes__ or []), f"polity: {advice}"]


traceback.TracebackException.__init__ = _init_with_advice  # type: ignore[method-assign]
