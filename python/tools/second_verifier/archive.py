"""Sections "The zip file" and "The index": reads a publication into memory."""

import posixpath
import re
import stat
import struct
import zlib
from pathlib import Path
from unicodedata import normalize
from zipfile import ZIP_DEFLATED, ZIP_STORED, BadZipFile, ZipFile, ZipInfo

from .encoding import cid_text, decode_json, file_cid
from .paths import directories_above, is_within, project_root
from .shapes import INDEX, WITHHELD, check_json_shape
from .verdict import RefusalError, UnknownKindError, UnreadableError, require, unknown_if
from .zip_layout import check_layout

MAX_UNPACKED_BYTES = 2**31
MAX_DECLARATION_BYTES = 2**28
MAX_PATH_BYTES = 4096
UTF8_FLAG = 0x800
STEP_FILES = ("receipt.polity", "witnesses.polity", ".polity/run")
RECORDED_STEP_FILES = ("receipt.polity", "environment.lock")
INVISIBLE_NAMES = (
    "venv",
    "lib64",
    "site-packages",
    "node_modules",
    "__pycache__",
    "Thumbs.db",
    "desktop.ini",
    "Icon\r",
)


class Archive:
    """A publication's files and its index. Paths start at the top, and CIDs are text."""

    def __init__(self, zip_path: Path) -> None:
        try:
            self.files = read_files(zip_path)
            self._read_index()
            self._find_steps()
        except UnknownKindError:
            raise
        except RefusalError as refusal:
            raise UnreadableError(str(refusal)) from None
        self.cids = {path: cid_text(file_cid(content)) for path, content in self.files.items()}

    def has_directory(self, directory: str) -> bool:
        """Whether any file is below this path."""
        return any(path.startswith(directory + "/") for path in self.files)

    def exists(self, path: str) -> bool:
        """Whether a file or directory is at this path."""
        return path in self.files or self.has_directory(path)

    def differs(self, path: str, cid: str) -> bool:
        """Whether a file with other content is at this path."""
        return path in self.cids and self.cids[path] != cid

    def check_withheld(self, cid: str) -> None:
        """Refuses other content at the paths of a withheld file."""
        for path in self.withheld[cid]:
            require(not self.differs(path, cid), f"{path!r} is not the withheld file")

    def is_visible(self, path: str) -> bool:
        """Whether a file or directory counts as part of the study."""
        for prefix in [path, *directories_above(path)]:
            parent, name = posixpath.split(prefix)
            if name.startswith("."):
                return False
            if name in INVISIBLE_NAMES:
                in_step = any(is_within(parent, above) for above in self.steps | self._roots)
                if prefix in self.files or not in_step:
                    return False
        return True

    def _read_index(self) -> None:
        indexes = []
        for path in self.files:
            directory, name = posixpath.split(path)
            study = posixpath.join(directory, "study")
            if name == "publication.json" and self.has_directory(study):
                indexes.append(path)
        unknown_if(indexes != ["publication.json"], "folders that `polity publish` did not write")
        index = decode_json(self.files["publication.json"])
        check_json_shape(index, INDEX, "publication.json")
        self.results = [_study_path(path) for path in index["results"]]
        self.steps = {_study_path(path) for path in index["steps"]}
        for path in index["attached"]:
            _study_path(path)
        # The paths of each withheld CID.
        self.withheld: dict[str, list[str]] = {}
        for file in index["withheld"]:
            check_json_shape(file, WITHHELD, "a withheld file")
            self.withheld.setdefault(file["cid"], []).append(_study_path(file["path"]))

    def _find_steps(self) -> None:
        directories = set()
        for path in self.files:
            directories.update(directories_above(path))
        self._roots = set()
        for directory in directories:
            if f"/{directory}".endswith("/.polity/steps"):
                self._roots.add(directory.removesuffix(".polity/steps").removesuffix("/"))
        # Outer directories come first, because a step makes more directories visible.
        for directory in sorted(directories):
            root = project_root(directory)
            markers = STEP_FILES if root is None else RECORDED_STEP_FILES
            marked = any(posixpath.join(directory, name) in self.files for name in markers)
            hidden = posixpath.basename(directory).startswith(".")
            if marked and not hidden and self.is_visible(directory if root is None else root):
                self.steps.add(directory)
        require(self.steps, "the publication has no step")


def _study_path(path: str) -> str:
    """Checks a path of the index, and returns it as a path from the top."""
    escapes = path.startswith("/") or ".." in path.split("/")
    require(not escapes, f"{path!r} in the index is outside the study")
    return posixpath.normpath("study/" + path)


def read_files(zip_path: Path) -> dict[str, bytes]:
    """The files of a zip file, by their paths from the top."""
    files = []
    try:
        with ZipFile(zip_path) as archive:
            entries = sorted(archive.infolist(), key=lambda entry: entry.header_offset)
            compressed_bytes = sum(entry.compress_size for entry in entries)
            require(compressed_bytes <= zip_path.stat().st_size, "entries of the zip file overlap")
            unpacked_bytes = sum(entry.file_size for entry in entries)
            unknown_if(unpacked_bytes > MAX_UNPACKED_BYTES, "publications of more than 2 GiB")
            for entry in entries:
                path = _entry_path(entry)
                content = _entry_content(archive, entry)
                if not path.endswith("/"):
                    files.append((path, content))
        check_layout(zip_path.read_bytes(), entries)
    except UnicodeDecodeError:
        raise UnknownKindError("a name in the zip file is not UTF-8") from None
    except (
        BadZipFile,
        EOFError,
        OSError,
        RuntimeError,
        ValueError,
        struct.error,
        zlib.error,
    ) as error:
        raise RefusalError(f"the zip file cannot be read: {error}") from None
    _check_collisions([path for path, _ in files])
    return _below_top(dict(files))


def _entry_path(entry: ZipInfo) -> str:
    name = entry.orig_filename.encode("utf-8" if entry.flag_bits & UTF8_FLAG else "cp437")
    path = name.decode().replace("\\", "/").removeprefix("./")
    if path in ("", "/"):
        return "/"
    require(len(path.encode()) <= MAX_PATH_BYTES, "a path is too long")
    plain = {"", ".", ".."}.isdisjoint(path.removesuffix("/").split("/"))
    has_drive = re.match("[A-Za-z]:/", path)
    require(plain and not has_drive and "\0" not in path, f"{path!r} is an unsafe path")
    return path


def _entry_content(archive: ZipFile, entry: ZipInfo) -> bytes:
    name = entry.filename
    require(not stat.S_ISLNK(entry.external_attr >> 16), f"{name!r} is a symbolic link")
    require(
        entry.compress_type in (ZIP_STORED, ZIP_DEFLATED), f"{name!r} is not stored or deflated"
    )
    # The library stops at the declared size. One more byte reveals an entry that is longer.
    declared_bytes = entry.file_size
    entry.file_size += 1
    # It checks the local header's name and the CRC-32, and refuses encryption.
    with archive.open(entry) as file:
        content = file.read(entry.file_size)
    entry.file_size = declared_bytes
    require(len(content) == declared_bytes, f"{name!r} does not have its declared size")
    return content


def _check_collisions(paths: list[str]) -> None:
    folded_paths = set()
    for path in paths:
        trimmed = "/".join(name.rstrip(". ") for name in path.split("/"))
        folded = normalize("NFC", trimmed).lower()
        require(folded not in folded_paths, f"{path!r} could overwrite another file")
        folded_paths.add(folded)
    for path in folded_paths:
        require(folded_paths.isdisjoint(directories_above(path)), f"{path!r} is below a file")


def _below_top(entries: dict[str, bytes]) -> dict[str, bytes]:
    files = {}
    for path, content in entries.items():
        name = posixpath.basename(path)
        is_resource_fork = path.startswith("__MACOSX/") and name.startswith("._")
        if name != ".DS_Store" and not is_resource_fork:
            files[path] = content
    if len(files) < len(entries):
        files = _as_signed({normalize("NFC", path): content for path, content in files.items()})
    require(files, "the zip file has no files")
    top = ""
    for name in posixpath.commonpath([posixpath.dirname(path) for path in files]).split("/"):
        if name == "" or name.startswith("."):
            break
        top += name + "/"
    return {path.removeprefix(top): content for path, content in files.items()}


def _as_signed(files: dict[str, bytes]) -> dict[str, bytes]:
    """Gives paths in NFC the spelling that the TRACE declaration has."""
    declarations = [path for path in files if posixpath.basename(path) == "tro.jsonld"]
    declaration = min(declarations, key=lambda path: path.count("/"), default=None)
    if declaration is None or len(files[declaration]) > MAX_DECLARATION_BYTES:
        return files
    study = declaration.removesuffix("tro.jsonld") + "study/"
    spellings: dict[str, str] = {}
    for piece in files[declaration].decode(errors="replace").split('"'):
        composed = normalize("NFC", piece)
        if not composed.isascii():
            spellings.setdefault(study + composed, study + piece)
    return {spellings.get(path, path): content for path, content in files.items()}
