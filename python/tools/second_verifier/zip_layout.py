"""Section "The zip file": the entries leave no room for others."""

import re
import struct
import zlib
from collections.abc import Iterator
from zipfile import ZIP_STORED, ZipInfo

from .verdict import require

DESCRIPTOR_FLAG = 0x8
DESCRIPTOR_SIGNATURE = b"PK\7\10"
ZIP64_FIELD = 1
ATTRIBUTES_FIELD = 0x6C78
UNICODE_PATH_FIELD = 0x7075
IN_ZIP64 = 0xFFFFFFFF


def check_layout(data: bytes, entries: list[ZipInfo]) -> None:
    """Checks the bytes before the central directory, which Python's library passes over."""
    end = data.rindex(b"PK\5\6")
    size, directory = struct.unpack_from("<II", data, end + 12)
    if data.startswith(b"PK\6\7", end - 20):
        end -= 76
        size, directory = struct.unpack_from("<QQ", data, end + 40)
    require(directory + size == end, "the central directory has a wrong size")
    starts = [entry.header_offset for entry in entries] + [directory]
    require(starts[0] == 0, "no entry starts at byte 0")
    for entry, following in zip(entries, starts[1:], strict=True):
        _check_entry(data[entry.header_offset : following], entry)


def _check_entry(data: bytes, entry: ZipInfo) -> None:
    hides = f"{entry.filename!r} may hide other data"
    flags, method, packed, size, name_bytes, extra_bytes = struct.unpack_from("<6xHH8xIIHH", data)
    name = data[30 : 30 + name_bytes]
    start = 30 + name_bytes + extra_bytes
    local_fields = list(_fields(data[30 + name_bytes : start]))
    for field, value in [*local_fields, *_fields(entry.extra)]:
        require(field != ATTRIBUTES_FIELD, f"{name!r} may be a symbolic link")
        # The name follows a version and a CRC-32.
        require(field != UNICODE_PATH_FIELD or value[5:] == name, f"{name!r} has a second name")
    wide = next((value for field, value in local_fields if field == ZIP64_FIELD), b"")
    has_descriptor = flags & DESCRIPTOR_FLAG
    for local, central in [(size, entry.file_size), (packed, entry.compress_size)]:
        found = local
        if local == IN_ZIP64:
            (found,) = struct.unpack_from("<Q", wide)
            wide = wide[8:]
        require(found == central or (has_descriptor and found == 0), hides)
    end = start + entry.compress_size
    require(method == entry.compress_type and end <= len(data), hides)
    require(data[end:] in (_descriptors(entry) if has_descriptor else [b""]), hides)
    body = data[start:end]
    if method != ZIP_STORED and body:
        stream = zlib.decompressobj(-zlib.MAX_WBITS)
        stream.decompress(body, entry.file_size + 1)
        require(stream.eof and not stream.unused_data, hides)
    elif has_descriptor and method == ZIP_STORED:
        require(not _has_early_descriptor(data[start:], len(body)), hides)


def _has_early_descriptor(data: bytes, size: int) -> bool:
    """The true descriptor follows the first `size` bytes."""
    crc = previous = 0
    for match in re.finditer(DESCRIPTOR_SIGNATURE, data[:size]):
        crc = zlib.crc32(data[previous : match.start()], crc)
        previous = match.start()
        found_crc, found_size = struct.unpack_from("<II", data, match.end())
        if found_crc == crc or found_size == match.start():
            return True
    return False


def _descriptors(entry: ZipInfo) -> list[bytes]:
    values = (entry.CRC, entry.compress_size, entry.file_size)
    bare = [struct.pack(layout, *values) for layout in ("<III", "<IQQ")]
    signed = [DESCRIPTOR_SIGNATURE + descriptor for descriptor in bare]
    return signed if entry.compress_type == ZIP_STORED else bare + signed


def _fields(extra: bytes) -> Iterator[tuple[int, bytes]]:
    while len(extra) >= 4:
        field, length = struct.unpack_from("<HH", extra)
        yield field, extra[4 : 4 + length]
        extra = extra[4 + length :]
