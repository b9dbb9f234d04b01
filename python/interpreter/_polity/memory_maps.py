"""Supplies `mmap`, which WASI lacks, as a copy of the file in memory.

Changes reach the file when the map is flushed or closed, when the file is opened again, and when
the script ends.
"""

import contextlib
import errno
import operator
import os
import sys
import weakref
from typing import Any

import numpy

from .notes import note

ACCESS_DEFAULT, ACCESS_READ, ACCESS_WRITE, ACCESS_COPY = range(4)
MAP_SHARED, MAP_PRIVATE, MAP_ANONYMOUS = 1, 2, 32
PROT_READ, PROT_WRITE = 1, 2
# Files are compared and written in blocks of this size.
_BLOCK_BYTES = 1 << 16

# The copies that follow their file, in the order in which they were made.
_copies: list["_FileCopy"] = []
_is_watching = False


class _FileCopy:
    """A part of a file in memory."""

    def __init__(self, descriptor: int, offset: int, size: int, writes: bool) -> None:
        self.inode = os.fstat(descriptor).st_ino
        self.offset = offset
        self.data = bytearray(size)
        for start in range(0, size, _BLOCK_BYTES):
            block = os.pread(descriptor, min(_BLOCK_BYTES, size - start), offset + start)
            self.data[start : start + len(block)] = block
        # What the file had at the last look. Only differences from it are written, so that other
        # writes to the file stay.
        self.saved = self.data.copy() if writes else None
        self._given = descriptor
        self._own = _reopen(self.inode) if writes else None

    def descriptor(self) -> int | None:
        """None if the file is closed, and has no name or is only read."""
        if self._own is not None:
            return self._own
        with contextlib.suppress(OSError):
            if os.fstat(self._given).st_ino == self.inode:
                return self._given
        return None

    def save(self, start: int = 0, end: int | None = None) -> None:
        """Writes the changed bytes to the file, and to the other copies of it."""
        descriptor = self.descriptor()
        if self.saved is None or descriptor is None:
            return
        end = len(self.data) if end is None else end
        for at in range(start, end, _BLOCK_BYTES):
            part = slice(at, min(at + _BLOCK_BYTES, end))
            new, old = self.data[part], self.saved[part]
            if new != old:
                in_file = os.pread(descriptor, len(new), self.offset + at).ljust(len(new), b"\0")
                merged = _merge(in_file, old, new)
                os.pwrite(descriptor, merged, self.offset + at)
                self.data[part] = self.saved[part] = merged
                for other in _copies_of(self.inode):
                    other.receive(self.offset + at, merged)

    def receive(self, position: int, written: bytes) -> None:
        """Takes what another copy has written to the file, and keeps its own changes."""
        start = position - self.offset
        part = slice(max(start, 0), min(start + len(written), len(self.data)))
        if part.start < part.stop:
            written = written[part.start - start : part.stop - start]
            if self.saved is None:
                self.data[part] = written
            else:
                self.data[part] = _merge(written, self.saved[part], self.data[part])
                self.saved[part] = written

    def close(self) -> None:
        """Saves the changes, and stops following the file."""
        self.save()
        _copies.remove(self)
        if self._own is not None:
            os.close(self._own)


def _merge(base: bytes, old: bytearray, new: bytearray) -> bytes:
    """`base` with the bytes in which `new` differs from `old`."""
    kept, before, after = (numpy.frombuffer(data, numpy.uint8) for data in (base, old, new))
    return bytes(numpy.where(before == after, kept, after).tobytes())


def _copies_of(inode: int) -> list[_FileCopy]:
    return [copy for copy in _copies if copy.inode == inode]


def _reopen(inode: int) -> int | None:
    """Opens a file again, because the script may close its descriptor and WASI has no `dup`."""
    for directory, directories, files in os.walk("/"):
        if directory == "/":
            directories[:] = [name for name in directories if name not in ("dev", "in", "usr")]
        for name in files:
            if os.lstat(path := f"{directory}/{name}").st_ino == inode:
                return os.open(path, os.O_RDWR)
    return None


def _save_before_open(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "open" and _copies:
        try:
            inode = os.stat(arguments[0]).st_ino  # noqa: PTH116 (it may be a descriptor)
        except (OSError, ValueError):
            return
        for copy in _copies_of(inode):
            copy.save()


def _follow(copy: _FileCopy) -> None:
    global _is_watching
    _copies.append(copy)
    same = _copies_of(copy.inode)
    if len(same) > 1 and any(other.saved is not None for other in same):
        note("two memory maps of one file see each other's changes only after flush()")
    if copy.saved is not None and not _is_watching:
        _is_watching = True
        sys.addaudithook(_save_before_open)


def flush_all() -> None:
    """Writes the changes of all maps that are still open."""
    for copy in _copies.copy():
        copy.save()


class mmap:  # noqa: N801 (the name in the standard library)
    """The interface of `mmap.mmap` on Linux, without `resize`."""

    def __init__(
        self,
        fileno: int,
        length: int,
        flags: int = MAP_SHARED,
        prot: int = PROT_READ | PROT_WRITE,
        access: int = ACCESS_DEFAULT,
        offset: int = 0,
        *,
        trackfd: bool = True,
    ) -> None:
        length, offset = operator.index(length), operator.index(offset)
        if length < 0 or offset < 0:
            raise OverflowError("the length and offset of a memory map must not be negative")
        if access == ACCESS_DEFAULT:
            writing = ACCESS_COPY if flags & MAP_PRIVATE else ACCESS_WRITE
            access = writing if prot & PROT_WRITE else ACCESS_READ
        self.closed = False
        self._is_readonly = access == ACCESS_READ
        self._position = 0
        self._copy: _FileCopy | None = None
        if fileno == -1:
            self._data, self._size = bytearray(length), length
            return
        self._size = os.fstat(fileno).st_size
        if self._size == 0 and length == 0:
            raise ValueError("cannot mmap an empty file")
        if offset >= self._size or offset + length > self._size:
            raise ValueError("mmap length or offset is greater than file size")
        if access == ACCESS_WRITE:
            _check_writable(fileno)
        for other in _copies_of(os.fstat(fileno).st_ino):
            other.save()
        copy = _FileCopy(fileno, offset, length or self._size - offset, access == ACCESS_WRITE)
        self._data = copy.data
        if access != ACCESS_COPY:
            self._copy = copy
            _follow(copy)
            release: Any = weakref.finalize(self, copy.close)
            # The script's own exit handlers may still write. `flush_all` comes after them.
            release.atexit = False
            self._release = release

    def _open_data(self) -> bytearray:
        if self.closed:
            raise ValueError("mmap closed or invalid")
        return self._data

    def __buffer__(self, flags: int) -> memoryview:
        view = memoryview(self._open_data())
        return view.toreadonly() if self._is_readonly else view

    def __enter__(self) -> "mmap":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __reduce__(self) -> Any:
        raise TypeError("cannot pickle 'mmap.mmap' object")

    def __len__(self) -> int:
        return len(self._open_data())

    def __iter__(self) -> Any:
        return (bytes([byte]) for byte in self._open_data())

    def __getitem__(self, index: Any) -> Any:
        found = self._open_data()[index]
        return bytes(found) if isinstance(index, slice) else found

    def __setitem__(self, index: Any, value: Any) -> None:
        if self._is_readonly:
            raise TypeError("mmap can't modify a readonly memory map.")
        if not isinstance(index, slice):
            start = range(len(self))[index]
            index, value = slice(start, start + 1), bytes([value])
        places, value = range(len(self))[index], bytes(memoryview(value))
        if len(places) != len(value):
            raise IndexError("mmap slice assignment is wrong size")
        if places:
            self._data[index] = value
            if self._copy is not None:
                self._copy.save(min(places[0], places[-1]), max(places[0], places[-1]) + 1)

    def close(self) -> None:
        """Keeps the memory, because arrays may still point into it."""
        self.closed = True
        if self._copy is not None:
            self._release()

    def flush(self, offset: int = 0, size: int = -1) -> None:
        """Writes all changes, whatever the range."""
        self._open_data()
        if self._copy is not None:
            self._copy.save()

    def size(self) -> int:
        """The size of the file when it was mapped."""
        return self._size

    def resize(self, size: int) -> None:
        """Refuses, because arrays may point into the memory."""
        advice = "close it, change the size of the file and map it again"
        raise OSError(errno.ENOTSUP, f"a task cannot resize a memory map; {advice}")

    def madvise(self, option: int, start: int = 0, length: int = 0) -> None:
        """Does nothing: the whole map is in memory."""

    def seekable(self) -> bool:
        """Always true."""
        return True

    def tell(self) -> int:
        """The position."""
        return self._position

    def seek(self, position: int, whence: int = os.SEEK_SET) -> int:
        """Sets the position."""
        position = operator.index(position) + (0, self._position, len(self))[whence]
        if not 0 <= position <= len(self):
            raise ValueError("seek out of range")
        self._position = position
        return position

    def read(self, size: int | None = None) -> bytes:
        """Reads at most `size` bytes at the position."""
        end = None if size is None or size < 0 else self._position + size
        data: bytes = self[self._position : end]
        self._position += len(data)
        return data

    def read_byte(self) -> int:
        """Reads one byte at the position."""
        if data := self.read(1):
            return data[0]
        raise ValueError("read byte out of range")

    def readline(self) -> bytes:
        """Reads to the end of the line."""
        end = self.find(b"\n")
        return self.read(None if end < 0 else end + 1 - self._position)

    def write(self, data: Any) -> int:
        """Writes at the position."""
        size = memoryview(data).nbytes
        if self._position + size > len(self):
            raise ValueError("data out of range")
        self[self._position : self._position + size] = data
        self._position += size
        return size

    def write_byte(self, byte: int) -> None:
        """Writes one byte at the position."""
        self.write(bytes([byte]))

    def move(self, target: int, source: int, count: int) -> None:
        """Copies bytes within the map."""
        if min(target, source, count) < 0 or max(target, source) + count > len(self):
            raise ValueError("source, destination, or count out of range")
        self[target : target + count] = self[source : source + count]

    def find(self, part: Any, start: int | None = None, end: int | None = None) -> int:
        """The first index of `part`, by default after the position, or -1."""
        return self._open_data().find(part, self._position if start is None else start, end)

    def rfind(self, part: Any, start: int | None = None, end: int | None = None) -> int:
        """The last index of `part`, by default after the position, or -1."""
        return self._open_data().rfind(part, self._position if start is None else start, end)


def _check_writable(descriptor: int) -> None:
    try:
        os.pwrite(descriptor, b"", 0)
    except OSError:
        raise PermissionError(errno.EACCES, os.strerror(errno.EACCES)) from None


def install(module: Any) -> None:
    """Fills the interpreter's module `mmap`, whose class only raises an error."""
    prefixes = ("ACCESS_", "MAP_", "PROT_")
    vars(module).update({name: it for name, it in globals().items() if name.startswith(prefixes)})
    module.mmap, module.error = mmap, OSError
