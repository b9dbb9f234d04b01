"""Implements the part of the package `zstandard` that pandas uses."""

import builtins
import io
from typing import Any

import _polity_formats

_BUFFER_BYTES = 1 << 17


class ZstdDecompressor:
    """Has no options."""


class ZstdCompressor:
    """The options of `to_csv(compression={"method": "zstd", ...})`."""

    def __init__(self, level: int = 3, threads: int = 0, write_checksum: bool = True) -> None:
        self.level = level


class _Stream(io.RawIOBase):
    """Closes the compressed file only if this stream opened it."""

    def __init__(self, target: Any, mode: str) -> None:
        self._own = builtins.open(target, mode) if isinstance(target, str) else None  # noqa: PTH123, SIM115
        self._file = self._own or target

    def close(self) -> None:
        super().close()
        if own := getattr(self, "_own", None):
            own.close()


class _Reader(_Stream):
    def __init__(self, target: Any) -> None:
        super().__init__(target, "rb")
        file = self._file
        self._handle = _polity_formats.zstd_reader(lambda _offset, size: file.read(size))

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        try:
            content = _polity_formats.zstd_read(self._handle, len(buffer))
        except ValueError as error:
            raise OSError(f"the Zstandard file is damaged ({error}); compress it again") from None
        buffer[: len(content)] = content
        return len(content)


class _Writer(_Stream):
    _handle = None

    def __init__(self, target: Any, mode: str, level: int) -> None:
        super().__init__(target, mode)
        self._handle = _polity_formats.zstd_writer(self._file.write, level)

    def writable(self) -> bool:
        return True

    def write(self, content: Any) -> int:
        _polity_formats.zstd_write(self._handle, content)
        return len(content)

    def close(self) -> None:
        handle, self._handle = self._handle, None
        try:
            if handle is not None:
                _polity_formats.zstd_finish(handle)
        finally:
            super().close()


def open(target: Any, mode: str, cctx: Any = None, dctx: Any = None) -> Any:  # noqa: A001
    """Takes a path or a binary file."""
    if "r" in mode:
        return io.BufferedReader(_Reader(target), _BUFFER_BYTES)
    return io.BufferedWriter(_Writer(target, mode, cctx.level), _BUFFER_BYTES)
