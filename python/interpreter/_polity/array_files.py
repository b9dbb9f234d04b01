"""Supplies `numpy.fromfile` and `ndarray.tofile`, whose originals need `dup`, which WASI lacks."""

import contextlib
import functools
import io
import itertools
import operator
import os
import re
from collections.abc import Iterator
from typing import Any, Literal

import numpy

from .builtin_types import set_attribute

# An array is written in pieces of this size, so that it needs little more memory.
_PIECE_BYTES = 1 << 20


@functools.wraps(numpy.fromfile)
def _fromfile(
    file: Any,
    dtype: Any = float,
    count: int = -1,
    sep: str = "",
    offset: int = 0,
    *,
    like: Any = None,
) -> Any:
    dtype, count = numpy.dtype(dtype), operator.index(count)
    if sep and offset:
        raise TypeError("'offset' argument only permitted for binary files")
    if dtype.hasobject:
        raise ValueError("Cannot read into object array")
    with _unbuffered(file, "rb") as raw:
        array = _read_text(raw, dtype, count, sep) if sep else _read(raw, dtype, count, offset)
    return array if like is None else numpy.asarray(array, like=like)


def _read(raw: io.FileIO, dtype: Any, count: int, offset: int) -> Any:
    start = raw.seek(offset, os.SEEK_CUR)
    if dtype.itemsize == 0:
        return numpy.empty(max(count, 0), dtype)
    if count < 0:
        count = max(os.fstat(raw.fileno()).st_size - start, 0) // dtype.itemsize
    array = numpy.empty(count, dtype)
    target = array.reshape(-1).view(numpy.uint8).data
    filled = 0
    while filled < len(target) and (size := raw.readinto(target[filled:])):
        filled += size
    return array if filled == len(target) else array[: filled // dtype.itemsize].copy()


def _read_text(raw: io.FileIO, dtype: Any, count: int, sep: str) -> Any:
    start = raw.tell()
    text = raw.readall()
    if count >= 0:
        # The next read begins after the last number and its separator.
        mark = rb"\s*".join(map(re.escape, sep.encode().split()))
        item = re.compile(rb"\s*\S+?(?:\s*%b|\s+|\Z)" % mark if mark else rb"\s*\S+\s*")
        ends = [found.end() for found in itertools.islice(item.finditer(text), count)]
        text = text[: ends[-1] if ends else 0]
        raw.seek(start + len(text))
    return numpy.fromstring(text, dtype, sep=sep) if text.strip() else numpy.empty(0, dtype)


@functools.wraps(numpy.ndarray.tofile)
def _tofile(self: Any, /, file: Any, sep: str = "", format: str = "") -> None:  # noqa: A002
    array = numpy.asarray(self)
    if not sep and array.dtype.hasobject:
        raise OSError("cannot write object arrays to a file in binary mode")
    step = max(_PIECE_BYTES // max(array.itemsize, 1), 1)
    flat = array.reshape(-1) if array.flags.c_contiguous else array.flat
    with _unbuffered(file, "wb") as raw:
        for start in range(0, array.size, step):
            piece = flat[start : start + step]
            if sep:
                texts = (format % (item,) if format else str(item) for item in piece.tolist())
                data = ((sep if start else "") + sep.join(texts)).encode("ascii")
            else:
                data = piece.tobytes()
            while data:
                data = data[raw.write(data) :]


@contextlib.contextmanager
def _unbuffered(file: Any, mode: Literal["rb", "wb"]) -> Iterator[io.FileIO]:
    """Opens a path, or lends the descriptor of an open file at the position of that file."""
    if isinstance(file, str | bytes | os.PathLike):
        with open(file, mode, buffering=0) as raw:  # noqa: PTH123
            yield raw
        return
    file.flush()
    with io.FileIO(file.fileno(), mode, closefd=False) as raw:
        if not raw.seekable():
            yield raw
            return
        # A buffered file has read ahead, and expects its descriptor where it left it.
        position, ahead = file.tell(), raw.tell()
        raw.seek(position)
        try:
            yield raw
        finally:
            position = raw.tell()
            raw.seek(ahead)
            if mode == "wb":
                # This empties the buffer, which may hold what was in the file before.
                file.seek(0, os.SEEK_END)
            file.seek(position)


vars(numpy)["fromfile"] = _fromfile
set_attribute(numpy.ndarray, "tofile", _tofile)
