"""Writes zip files for the tests of both verifiers into a directory.

It prints a row for each: its path, whether it is valid, and its one file or its refusal.
"""

import io
import json
import struct
import sys
import warnings
import zipfile
import zlib
from pathlib import Path
from unittest.mock import patch

# Offsets in a record of the central directory.
FLAGS, PACKED_SIZE, SIZE, ATTRIBUTES = 8, 20, 24, 38


def packed(*names: str, method: int = zipfile.ZIP_DEFLATED, extra: bytes = b"") -> bytes:
    """Return a zip file in which each file has the content "text"."""
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w") as archive:
        for name in names:
            entry = zipfile.ZipInfo(name)
            entry.extra = extra
            archive.writestr(entry, "" if name.endswith("/") else "text", method)
    return output.getvalue()


def with_field(offset: int, value: int) -> bytes:
    """Return a zip file with another value in its central directory."""
    content = bytearray(packed("fit.py"))
    struct.pack_into("<I", content, content.index(b"PK\1\2") + offset, value)
    return bytes(content)


def declared(path: str, *names: str) -> bytes:
    """Return a publication whose TRACE declaration has this path."""
    output = io.BytesIO(packed(*names))
    with zipfile.ZipFile(output, "a") as archive:
        archive.writestr("a/tro.jsonld", f'{{"trov:path": "{path}"}}')
    return output.getvalue()


def unlisted(position: int) -> bytes:
    """Return a zip file whose central directory lacks one of three entries."""
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w") as archive:
        for name in "abc":
            archive.writestr(name, "text")
        archive.filelist.pop(position)
    return output.getvalue()


def streamed(
    data: bytes, content: bytes = b"text", name: str = "a", form: str = "<4sIII", gap: bytes = b""
) -> bytes:
    """Return a zip file with this data, and a data descriptor in this form after it."""
    entry = zipfile.ZipInfo(name)
    entry.flag_bits = 8
    entry.header_offset = 0
    entry.compress_type = zipfile.ZIP_STORED if data == content else zipfile.ZIP_DEFLATED
    entry.CRC, entry.compress_size, entry.file_size = zlib.crc32(content), len(data), len(content)
    descriptor = struct.pack(form, b"PK\7\10", entry.CRC, len(data), len(content))
    output = io.BytesIO()
    output.write(entry.FileHeader() + data + descriptor + gap)
    with zipfile.ZipFile(output, "w") as archive:
        archive.filelist.append(entry)
        if name != "a":
            archive.writestr("a", "text")
    return output.getvalue()


warnings.filterwarnings("ignore", "Duplicate name")
plain = packed("fit.py")
with patch("zipfile.ZIP64_LIMIT", 1):
    zip64 = packed("fit.py")
deflated = zlib.compress(b"text")[2:-4]
hidden = plain[: plain.index(b"PK\1\2")]
ends_early = b"PK\7\10" + bytes(12) + hidden
decoys = b"PK\7\10text" * 600 + bytes(5000)
ends_at_crc = decoys + b"PK\7\10" + struct.pack("<I", zlib.crc32(decoys))
link_field = b"xl\7\0\5\x1e\3" + struct.pack("<I", 0o120777 << 16)
linked = packed("fit.py", extra=link_field)
polish = declared("Wrocław", "a/study/Wroc_aw").replace(b"c_a", "cła".encode("cp852"))
valid = [
    *((streamed(deflated, form=form), "a") for form in ("<4sIII", "<0sIII", "<4sIQQ", "<0sIQQ")),
    (streamed(b"text"), "a"),
    (streamed(decoys, decoys, ".DS_Store"), "a"),
    (streamed(streamed(deflated), streamed(deflated), ".DS_Store"), "a"),
    (declared("u\u0308-ö", "a/study/u\u0308-o\u0308", ".DS_Store"), "a/study/u\u0308-ö"),
    (declared("Maß", "a/study/Ma_").replace(b"Ma_", "Maß".encode("cp850")), "a/study/Maß"),
    (packed("fit.py", method=zipfile.ZIP_STORED), "fit.py"),
    (zip64, "fit.py"),
    (packed("/", "./", "./a/", "./a/b/fit.py"), "a/b/fit.py"),
    (packed("a/Zu\u0308rich", ".DS_Store", "__MACOSX/a/._Zu\u0308rich"), "a/Zürich"),
    (packed("Zu\u0308rich"), "Zu\u0308rich"),
    (packed("a\\Gr___e").replace(b"___", "ößñ".encode("cp850")), "a/Größñe"),
]
refused = [
    (unlisted(0), "other data precedes"),
    (unlisted(1), "at a, or hides"),
    (unlisted(2), "at b, or hides"),
    (streamed(deflated, gap=hidden), "hides"),
    (streamed(deflated, gap=hidden[:8]), "hides"),
    (streamed(deflated + hidden), "hides"),
    (streamed(deflated + hidden, name=".DS_Store"), "hides"),
    (streamed(deflated + hidden, name="folder/"), "hides"),
    (streamed(ends_early, ends_early), "hides"),
    *((streamed(data, data), "hides") for data in (ends_at_crc, ends_at_crc + bytes(8) + hidden)),
    (streamed(b"text", form="<0sIII"), "hides"),
    # A deflate stream without a last block.
    (streamed(b"\0\4\0\xfb\xfftext"), "is damaged at a"),
    # The method and the packed size in the local header, and the size of the directory.
    (plain[:8] + b"\0" + plain[9:], "hides"),
    (plain[:18] + b"\0" + plain[19:], "hides"),
    (plain[:-10] + b"\1" + plain[-9:], "is damaged"),
    (polish, "not in UTF-8: a/study/Wroc"),
    (packed(), "has no files"),
    (plain[:-10], "is damaged"),
    (plain + plain, "is damaged"),
    (packed("other.py") + plain, "is damaged"),
    (packed("../outside"), "forbidden path ../outside"),
    (packed("a\\..\\..\\outside"), "forbidden path a/../../outside"),
    (packed(f"{sys.argv[1]}/outside"), "forbidden path /"),
    (packed("C:\\outside"), "forbidden path C:/outside"),
    (packed("a/" * 3000 + "b"), "forbidden path a/a/"),
    (with_field(ATTRIBUTES, 0o120777 << 16), "symbolic link fit.py"),
    (linked.replace(b"xl", b"zz", 1), "symbolic link at fit.py"),
    (b"zz".join(linked.rsplit(b"xl", 1)), "symbolic link at fit.py"),
    (packed("fit.py", "fit.py"), "two files named fit.py"),
    (packed("a/fit.py", "A/FIT.py."), "two files named A/FIT.py."),
    (packed("u\u0308", "ü"), "two files named ü"),
    (packed("a", "a/b"), "two files named a/b"),
    (packed("a/b", "a"), "two files named a"),
    (plain.replace(b"fit", b"fat", 1), "second name for fit.py"),
    (packed("fit.py", extra=b"up\6\0\1crc.x"), "second name for fit.py, as some Windows"),
    (plain.replace(b"fit", b"f\x9bt"), "not in UTF-8"),
    (with_field(FLAGS, 1), "is encrypted"),
    (with_field(FLAGS, zipfile.ZIP_LZMA << 16), "unsupported compression"),
    (with_field(SIZE, 3 << 30), "zip bomb: with fit.py"),
    (with_field(SIZE, 2), "is damaged at fit.py"),
    (with_field(SIZE, 5), "is damaged at fit.py"),
    (with_field(PACKED_SIZE, 1000), "overlap, such as fit.py"),
]
rows = []
for number, (content, expected) in enumerate(valid + refused):
    path = Path(sys.argv[1], f"{number}.zip")
    path.write_bytes(content)
    rows.append((str(path), number < len(valid), expected))
print(json.dumps(rows))
