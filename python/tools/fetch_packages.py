"""Fetches the packages that a script needs and the interpreter lacks.

Usage: fetch_packages.py INTERPRETER REQUIREMENTS CACHE

Prints a directory in CACHE with wheels that any interpreter can import without unpacking them. The
same requirements give the same directory again. `polity run --requirements` and the package
`polity` start this with the user's own Python and pip.

A list from `pip freeze` describes another machine, and cannot be met as it stands. Notes on stderr
then say which versions differ and which packages are left out.
"""

from __future__ import annotations

import codecs
import hashlib
import importlib.metadata
import importlib.util
import io
import os
import re
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from email.parser import BytesHeaderParser
from pathlib import Path
from typing import BinaryIO, NamedTuple
from urllib.parse import unquote, urlsplit

PYTHON = sys.executable
if importlib.util.find_spec("pip") is None:
    # The Python that created a virtual environment may have pip.
    PYTHON = f"{sys.base_exec_prefix}/bin/python3.{sys.version_info.minor}"
# That one would refuse otherwise, if the user wants a virtual environment.
ENVIRONMENT = {**os.environ, "PIP_REQUIRE_VIRTUALENV": "0", "PYTHONSAFEPATH": "1"}
LIBRARY = "file:/usr/local/lib/python"
MINOR = 15
VERSION = f"3.{MINOR}"
# `-m pip` would import modules of the working directory, which `-c` lists as an empty path.
SAFE_PATH = "import sys; sys.path[:] = filter(None, sys.path); "
# `--python-version` only selects wheels. For markers, pip asks `platform` (pip's issue 11664).
AS_INTERPRETER = (
    f"import platform; platform.python_version = lambda: '{VERSION}.0'; "
    "platform.python_version_tuple = lambda: tuple(platform.python_version().split('.')); "
)
RUN_PIP = (
    f"{SAFE_PATH}{AS_INTERPRETER}import runpy; "
    "runpy.run_module('pip', run_name='__main__', alter_sys=True)"
)
# Like pip, this ignores an invalid `Requires-Python`. pip itself reports an invalid marker.
EVALUATE = """
from pip._vendor.packaging.markers import Marker
from pip._vendor.packaging.specifiers import SpecifierSet
for line in sys.stdin.read().splitlines():
    try:
        print(bool({}))
    except ValueError:
        print(True)
"""
# The interpreter imports these with pandas before a script starts, so no wheel can replace them.
PRELOADED = ("numpy", "pandas", "python_dateutil", "six")
OWN_VERSIONS = "The job uses the interpreter's versions of these packages"
# The maximum size of a requirements file, and the maximum depth of includes.
FILE_BYTES, INCLUDE_DEPTH = 1 << 20, 8
# The maximum number of concurrent pip processes, and the maximum depth of dependencies.
PIPS, NEED_DEPTH = 8, 32
# With more packages than these, the user learns why the command waits.
MANY_PACKAGES = 20
# The byte order mark of UTF-32 begins with that of UTF-16.
ENCODINGS = (
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
SOURCES = (".tar.gz", ".tgz", ".zip")
NAME = r"[A-Za-z0-9][A-Za-z0-9._-]*"
# pip reports an index that it cannot read in the same words as a package without a wheel. Only its
# log tells them apart.
UNREACHABLE = re.compile(r"Could not fetch URL \S+ (?!404)(.*)")


class FetchError(Exception):
    """Why there are no packages."""


class Requirement(NamedTuple):
    """A line that names a package."""

    line: str
    # Empty for a path or a URL.
    name: str = ""
    extras: str = ""
    versions: str = ""
    marker: str = ""
    # Whether the job can run without it: lists from `pip freeze` name everything that is installed.
    optional: bool = False

    @classmethod
    def parse(cls, line: str) -> Requirement:
        """Reads the parts that matter here, and leaves all checks to pip."""
        plain, _, marker = line.partition(" --hash")[0].partition(";")
        found = re.fullmatch(rf"({NAME})\s*(?:\[(.*?)\])?\s*([@(<>=!~].*)?", plain.strip())
        if not found or found[1].endswith((".whl", *SOURCES)):
            return cls(line)
        versions = re.sub(r"[\s()]", "", found[3] or "")
        is_pinned = re.fullmatch(r"===?[^,*]+", versions) is not None
        return cls(line, found[1], found[2] or "", versions, marker.strip(), is_pinned)

    @property
    def key(self) -> str:
        """The normalised name."""
        return normal(self.name)


class Requirements:
    """The lines of a file of requirements and of the files that it includes."""

    def __init__(self, path: Path) -> None:
        self.packages: list[Requirement] = []
        self.options: list[str] = []
        # Packages that are directories or repositories, which pip would have to build.
        self.unbuilt: list[str] = []
        # The content of all files.
        self.content = b""
        # Whether lines name other files, whose changes nobody would notice.
        self.names_files = False
        # The file, if pip can read it as it stands.
        self.original: Path | None = path if path.is_file() else None
        self._read(path, INCLUDE_DEPTH)

    def keep_lines_for_this_python(self) -> None:
        """Drops a marker that holds here, if no line of its package holds for the interpreter.

        Poetry limits every line to the project's versions of Python.
        """
        marked = [package for package in self.packages if "python_" in package.marker]
        markers = {package.marker for package in marked}
        here = select(markers, "Marker(line).evaluate()")
        there = select(markers, "Marker(line).evaluate()", AS_INTERPRETER)
        covered = {it.key for it in self.packages if not it.marker or it.marker in there}
        for at, package in enumerate(self.packages):
            if package.marker in here and package.key not in covered:
                line = re.sub(rf";\s*{re.escape(package.marker)}", "", package.line)
                self.packages[at] = package._replace(line=line, marker="")
                self.original = None

    def _read(self, path: Path, depth: int) -> None:
        with path.open("rb") as file:
            content = file.read(FILE_BYTES + 1)
        if len(content) > FILE_BYTES or not depth:
            reason = "it is larger than 1 MiB" if depth else "it includes itself"
            raise FetchError(f"{path}: {reason}")
        self.content += content
        for line in logical_lines(path, content):
            option = re.fullmatch(r"(--[\w-]+|-\w)[\s=]*(.*)", line)
            if not option:
                self._add_package(line)
                continue
            name, value = option[1], option[2].strip("'\"")
            beside = path.parent / value
            if name in ("-e", "--editable"):
                self._leave_out(value)
            elif name in ("-r", "--requirement") and "://" not in value:
                self._read(beside, depth - 1)
            elif name in ("-r", "--requirement", "-c", "--constraint", "-f", "--find-links"):
                is_here = os.path.exists(beside)  # noqa: PTH110 (a URL can be too long for a path)
                self.names_files = True
                self.options.append(f'{name} "{beside.resolve()}"' if is_here else line)
            else:
                self.options.append(line)

    def _add_package(self, line: str) -> None:
        package = Requirement.parse(line)
        if package.name and not package.versions.startswith("@"):
            self.packages.append(package)
            return
        place = package.versions[1:] if package.name else line
        url = urlsplit(place)
        is_gone = url.scheme == "file" and not Path(unquote(url.path)).exists()
        if package.name and is_gone and re.search(r"_\d{10,}/work(/|$)", url.path):
            # conda names the directory in which it built the package, and no version.
            self.original = None
            line = package.name + installed_version(package.name, url.path)
            self.packages.append(Requirement.parse(line)._replace(optional=True))
        elif package.name and (is_gone or not url.path.endswith(".whl")):
            self._leave_out(package.name)
        elif "+" in url.scheme or url.path.endswith(SOURCES) or os.path.isdir(place):  # noqa: PTH112
            self._leave_out(place)
        else:
            self.names_files = True
            self.packages.append(package)

    def _leave_out(self, place: str) -> None:
        self.original = None
        # The rest of a URL can have a password.
        egg = re.search(rf"egg=({NAME})", place)
        self.unbuilt.append(egg[1] if egg else place.rstrip("/").rpartition("/")[2])


def select(lines: set[str], condition: str, setup: str = "") -> set[str]:
    """The lines that meet a condition. It runs in the Python that has pip, with pip's parsers."""
    if not lines:
        return set()
    command = [PYTHON, "-c", SAFE_PATH + setup + EVALUATE.format(condition)]
    text = "\n".join(lines)
    ran = subprocess.run(command, input=text, env=ENVIRONMENT, capture_output=True, text=True)
    if ran.returncode:
        raise FetchError(ran.stderr.strip())
    answers = ran.stdout.split()
    return {line for at, line in enumerate(lines) if answers[at] == "True"}


def logical_lines(path: Path, content: bytes) -> list[str]:
    """The lines of a file without comments, with continued lines joined."""
    encoding = next((name for mark, name in ENCODINGS if content.startswith(mark)), "utf-8-sig")
    # Names of packages are ASCII, so a code page can only matter in comments.
    text = content.decode(encoding, errors="replace")
    if "\0" in text:
        raise FetchError(f"{path}: this is not text; save it as UTF-8")
    text = "\n".join(re.sub(r"(^|\s)#.*", "", line) for line in text.splitlines())
    lines = (line.strip() for line in text.replace("\\\n", "").split("\n"))
    return [re.sub(r"\s+--hash", " --hash", line) for line in lines if line]


def installed_version(name: str, path: str) -> str:
    """`==VERSION` for a package from conda, if its path or this machine knows the version."""
    if path.endswith(".whl") and "-" in Path(path).name:
        return "==" + Path(path).name.split("-")[1]
    try:
        return "==" + importlib.metadata.version(name)
    except importlib.metadata.PackageNotFoundError:
        return ""


def read_number(program: BinaryIO) -> int:
    """Reads an unsigned number in LEB128."""
    number = shift = 0
    while True:
        byte = program.read(1)[0]
        number |= (byte & 127) << shift
        shift += 7
        if byte < 128:
            return number


def library(program: BinaryIO) -> zipfile.ZipFile | None:
    """The library that the interpreter carries in a custom section. Not every one has packages."""
    program.seek(8)
    while kind := program.read(1):
        size = read_number(program)
        end = program.tell() + size
        if kind == b"\0":
            name = program.read(read_number(program)).decode()
            if name.startswith(LIBRARY):
                return zipfile.ZipFile(io.BytesIO(program.read(end - program.tell())))
        program.seek(end)
    return None


def carried(packages: zipfile.ZipFile) -> Iterator[tuple[str, bytes]]:
    """Name and version, as wheels have them, and the metadata of every package in the library."""
    for path in packages.namelist():
        found = re.fullmatch(r"([^/]+)\.dist-info/METADATA", path)
        if found:
            yield found[1], packages.read(path)


def normal(name: str) -> str:
    """Normalises the name of a package."""
    return re.sub(r"[-_.]+", "_", name).lower()


def write_stand_in(directory: Path, name: str, metadata: bytes) -> None:
    """Writes a wheel without content, so that pip considers the package available."""
    with zipfile.ZipFile(directory / f"{name}-py3-none-any.whl", "w") as wheel:
        info = f"{name}.dist-info"
        tags = "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
        wheel.writestr(f"{info}/METADATA", metadata)
        wheel.writestr(f"{info}/WHEEL", tags)
        wheel.writestr(f"{info}/RECORD", "")


class Download(NamedTuple):
    """The result of one run of pip."""

    wheels: list[Path]
    # What pip printed, if it failed.
    error: str = ""
    # Whether it failed only because a package has no wheel in pure Python.
    has_no_wheel: bool = False


class Pip:
    """Runs pip, which considers the packages of the interpreter available."""

    def __init__(self, program: Path, options: list[str], directory: Path) -> None:
        self._options = options
        self._directory = directory
        # A release may exclude a Python that its authors could not know. pip would then silently
        # take an older release, which knew even less.
        self.ignores_python = True
        self._stand_ins = directory / "packages"
        self._stand_ins.mkdir()
        with program.open("rb") as opened:
            found = library(opened)
            packages = dict(carried(found)) if found else {}
        for name, metadata in packages.items():
            write_stand_in(self._stand_ins, name, metadata)
        parts = (name.rsplit("-", 1) for name in packages)
        # The version of each package of the interpreter.
        self.carried = {normal(name): version for name, version in parts}
        constraints = directory / "constraints.txt"
        constraints.write_text("".join(f"{name}=={at}\n" for name, at in self.carried.items()))
        # The option with which pip takes no other versions of them.
        self.only_carried = f"--constraint={constraints}"

    def download(self, wanted: Path | list[Requirement], *options: str) -> Download:
        """Has pip choose and fetch the packages of a file or a list."""
        own = Path(tempfile.mkdtemp(dir=self._directory))
        file = wanted if isinstance(wanted, Path) else own / "requirements.txt"
        if not isinstance(wanted, Path):
            lines = [*self._options, *(package.line for package in wanted)]
            file.write_text("\n".join(lines), encoding="utf-8-sig")
        command = [PYTHON, "-c", RUN_PIP, "download", "--quiet", "--disable-pip-version-check"]
        command += ["--only-binary=:all:", f"--python-version={VERSION}", "--implementation=py"]
        command += ["--abi=none", "--platform=any", f"--find-links={self._stand_ins}"]
        command += [f"--dest={own}", f"--log={own / 'log'}", f"--requirement={file}", *options]
        if self.ignores_python:
            command.append("--ignore-requires-python")
        ran = subprocess.run(command, env=ENVIRONMENT, capture_output=True, check=False)
        if not ran.returncode:
            return Download([wheel for wheel in own.glob("*.whl") if not self._is_carried(wheel)])
        error = ran.stderr.decode(errors="replace").strip() or f"pip ended with {ran.returncode}"
        if "No matching distribution found" not in error:
            return Download([], error)
        unreachable = UNREACHABLE.search((own / "log").read_text("utf-8", "replace"))
        if unreachable:
            return Download([], f"{error}\npip could not read an index: {unreachable[1]}")
        return Download([], error, has_no_wheel=True)

    def _is_carried(self, wheel: Path) -> bool:
        name, version = wheel.name.split("-")[:2]
        return self.carried.get(normal(name)) == version

    def differs(self, package: Requirement) -> bool:
        """Whether a line excludes the interpreter's version of its package."""
        if package.versions in ("", f"=={self.carried[package.key]}"):
            return False
        if package.optional and not package.marker:
            return True
        line = f"{package.name}{package.versions}" + f"; {package.marker}" * bool(package.marker)
        found = self.download([Requirement(line)], "--no-deps", "--no-index")
        if found.error and not found.has_no_wheel:
            raise FetchError(found.error)
        return found.has_no_wheel


def fields(wheel: Path, name: str) -> list[str]:
    """The values of a field in a wheel's metadata, each on one line."""
    with zipfile.ZipFile(wheel) as opened:
        _, metadata = next(carried(opened))
    values = BytesHeaderParser().parsebytes(metadata).get_all(name, [])
    return [" ".join(str(value).split()) for value in values]


def excluding(wheels: list[Path], minors: range) -> list[str]:
    """Describes the wheels that support none of these versions of Python 3."""
    limits = {wheel: it for wheel in wheels for it in fields(wheel, "Requires-Python") if it}
    versions = [f"3.{minor}.0" for minor in minors]
    met = select({*limits.values()}, f"any(SpecifierSet(line).filter({versions}))")
    return sorted(
        f"{' '.join(wheel.name.split('-')[:2])} (Python {limit})"
        for wheel, limit in limits.items()
        if limit not in met
    )


def needs(wheel: Path, parent: Requirement) -> Iterator[Requirement]:
    """What a wheel needs, with the extras that were asked for. pip evaluates the other markers."""
    extras = {normal(extra.strip()) for extra in parent.extras.split(",")}

    def evaluated(extra: re.Match[str]) -> str:
        return f'python_version {">" if normal(extra[1]) in extras else "<"} "0"'

    for line in fields(wheel, "Requires-Dist"):
        line, count = re.subn(r"""extra\s*==\s*["'](.*?)["']""", evaluated, line)
        if not count or 'python_version > "0"' in line:
            yield Requirement.parse(line)._replace(optional=parent.optional)


def has_hashes(packages: list[Requirement]) -> bool:
    """Whether pip checks the hashes of these packages, which no stand-in has."""
    return any(" --hash" in package.line for package in packages)


def fetch_one_by_one(pip: Pip, packages: list[Requirement]) -> tuple[list[Path], list[str]]:
    """Fetches the listed versions without comparing them, and then what they need besides.

    Returns the wheels, and the optional packages that have none.
    """

    def download(package: Requirement) -> Download:
        pinned = ["--ignore-requires-python"] if package.versions.startswith("==") else []
        return pip.download([package], "--no-deps", *pinned)

    wheels: dict[str, Path] = {}
    left_out = []
    listed = {*pip.carried, *(package.key for package in packages)}
    tried: set[str] = set()
    # Nothing may come without its hash.
    is_complete = has_hashes(packages)
    for _ in range(NEED_DEPTH):
        with ThreadPoolExecutor(min(PIPS, 2 * (os.cpu_count() or 1))) as pool:
            downloads = list(pool.map(download, packages))
        further: list[Requirement] = []
        for at, package in enumerate(packages):
            found = downloads[at]
            if found.has_no_wheel and package.optional:
                left_out.append(package.name + package.versions)
            elif found.error:
                raise FetchError(found.error)
            for wheel in found.wheels:
                first = wheels.setdefault(normal(wheel.name.partition("-")[0]), wheel)
                if first.name != wheel.name and package.key in listed:
                    raise FetchError(f"the requirements name both {first.name} and {wheel.name}")
                further += [] if is_complete else needs(wheel, package)
        # Of several lines for one package, each may be for another system.
        new = {(need.key, need.marker): need for need in further if need.line not in tried}
        packages = [need for need in new.values() if need.key not in {*listed, *wheels}]
        tried |= {need.line for need in further}
        if not packages:
            return list(wheels.values()), left_out
    raise FetchError(f"these packages need each other in a chain of more than {NEED_DEPTH}")


def choose(pip: Pip, wanted: Requirements) -> tuple[list[Path], list[str]]:
    """The wheels that meet the requirements as far as possible, and notes about the rest."""
    # What the interpreter has is preferred, unless the requirements exclude it.
    for options in ([pip.only_carried], []):
        exact = pip.download(wanted.original or wanted.packages, *options)
        if not exact.error:
            return exact.wheels, []
    own = [it for it in wanted.packages if it.key in pip.carried and "@" not in it.versions]
    others = [package for package in wanted.packages if package not in own]
    differences = [
        f"{package.name} {pip.carried[package.key]} (not {package.versions.lstrip('=')})"
        for package in own
        if pip.differs(package)
    ]
    notes = note(OWN_VERSIONS, differences)
    rest = pip.download(others, pip.only_carried) if others else Download([])
    if not rest.error:
        return rest.wheels, notes
    if not any(package.optional for package in others):
        raise FetchError(rest.error if differences else exact.error)
    if len(others) > MANY_PACKAGES:
        text = f"pip fetches {len(others)} packages one by one, which can take minutes"
        print(f"{text}; later runs find them in the cache", file=sys.stderr, flush=True)
    wheels, left_out = fetch_one_by_one(pip, others)
    if not (differences or left_out or wanted.original is None or has_hashes(others)):
        # Nothing but a conflict between the lines explains why pip failed.
        raise FetchError(exact.error)
    text = "These packages are left out, because pip finds no wheel of them without compiled code"
    return wheels, notes + note(text, left_out)


def choose_runnable(pip: Pip, wanted: Requirements) -> tuple[list[Path], list[str]]:
    """Like `choose`, without the wheels that the interpreter cannot import."""
    wheels, notes = choose(pip, wanted)
    if excluding(wheels, range(MINOR + 1)):
        # These are for Python 2, or need a later Python.
        pip.ignores_python = False
        wheels, notes = choose(pip, wanted)
    runnable, differences = [], []
    for wheel in sorted(wheels):
        name, version = wheel.name.split("-")[:2]
        if normal(name) in PRELOADED and normal(name) in pip.carried:
            differences.append(f"{name} {pip.carried[normal(name)]} (not {version})")
        else:
            runnable.append(wheel)
    text = f"These packages run on Python {VERSION}, which they do not claim to support"
    unsupported = note(text, excluding(runnable, range(MINOR, MINOR + 1)))
    return runnable, notes + note(OWN_VERSIONS, differences) + unsupported


def note(text: str, items: list[str]) -> list[str]:
    """One line that names the items, or none."""
    return [f"{text}: {', '.join(dict.fromkeys(items))}"] if items else []


def fetch(program: Path, wanted: Requirements, target: Path) -> list[str]:
    """Leaves the wheels in a directory, and returns the notes for the user."""
    notes: list[str] = []
    if wanted.packages or wanted.names_files:
        with tempfile.TemporaryDirectory(dir=target.parent) as temporary:
            wanted.keep_lines_for_this_python()
            wheels, notes = choose_runnable(Pip(program, wanted.options, Path(temporary)), wanted)
            for wheel in wheels:
                wheel.rename(target / wheel.name)
    text = "These packages are left out, because they are not wheels; give the job their directory"
    return notes + note(f"{text} as an input if the script imports them", wanted.unbuilt)


def digest(directory: Path) -> str:
    """A name for the wheels in a directory, which differs if one of them does."""
    wheels = hashlib.sha256()
    for wheel in sorted(directory.iterdir()):
        wheels.update(wheel.name.encode() + b"\0" + hashlib.sha256(wheel.read_bytes()).digest())
    return wheels.hexdigest()


def kept(program: Path, requirements: Path, cache: Path) -> tuple[Path, str]:
    """The directory in the cache with the wheels, which are fetched if they are not there.

    The notes stay beside it, because they hold for every run.
    """
    wanted, program = Requirements(requirements), program.resolve()
    about = program.stat()
    key = os.fsencode(f"{program}\n{about.st_size}\n{about.st_mtime_ns}\n") + wanted.content
    directory = cache / hashlib.sha256(key).hexdigest()
    notes_file = directory.with_suffix(".notes")
    if directory.is_dir() and not wanted.names_files:
        return directory, notes_file.read_text("utf-8") if notes_file.exists() else ""
    cache.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=cache) as temporary:
        fetched = Path(temporary, "wheels")
        fetched.mkdir()
        notes = "".join(f"{line}\n" for line in fetch(program, wanted, fetched))
        if wanted.names_files:
            directory = cache / digest(fetched)
        elif notes:
            draft = Path(temporary, "notes")
            draft.write_text(notes, "utf-8")
            draft.replace(notes_file)
        try:
            fetched.rename(directory)
        except OSError:
            # Another command was faster, and its wheels stay.
            if not directory.is_dir():
                raise
    return directory, notes


def main() -> None:
    """Runs the program."""
    try:
        directory, notes = kept(*(Path(path) for path in sys.argv[1:]))
    except (OSError, ValueError, FetchError) as error:
        sys.exit(str(error))
    sys.stderr.write(notes)
    sys.stdout.buffer.write(os.fsencode(directory))


main()
