"""Section "Joined tables": repeats what `--collect` did, and compares the files."""

import posixpath
import re

from .archive import Archive
from .encoding import Map, cid_text, decode_json, file_cid
from .shapes import COLLECTED, check_json_shape
from .step import File, Step
from .tasks import SUCCESS
from .verdict import checking, require

MAX_RECORDS = 1000
TEXT = re.compile(rb"[\x07-\x0d\x1b\x20-\x7e\x80-\xff]*")
WHITE_SPACE = b"\t\n\x0c\r "


class Joins:
    """The tables that all steps `made`, and the recorded CIDs that remain `unjoined`."""

    def __init__(self, archive: Archive, steps: list[Step]) -> None:
        self._archive = archive
        self._result_paths = {file.path for step in steps for file in step.made}
        self._differing_paths: list[str] = []
        self.made: list[File] = []
        self.unjoined: set[str] = set()
        for step in steps:
            with checking(step.directory):
                self._add_tables(step)
        made_paths = self._result_paths | {file.path for file in self.made}
        for path in self._differing_paths:
            require(path in made_paths, f"{path!r} differs from the joined results")

    def _add_tables(self, step: Step) -> None:
        files = self._archive.files
        records = decode_json(files.get(step.path(".polity/collected"), b"[]"))
        require(type(records) is list, ".polity/collected is not a list")
        for record in records:
            check_json_shape(record, COLLECTED, "a record of .polity/collected")
        records = records[-MAX_RECORDS:]
        unjoined = {record["content"] for record in records if record.get("content")}
        present = {file.path for file in step.made if file.path in files}
        for record in records:
            sources = _sources(step, record)
            is_complete = all(present.issuperset(paths) for paths in sources.values())
            if step.root is not None or not is_complete:
                continue
            pieces = [b"".join(files[path] for path in paths) for paths in sources.values()]
            cid = cid_text(file_cid(_join(pieces, record["header"])))
            unjoined.discard(cid)
            # Without a `file` this is the step's directory, where no file can be.
            path = posixpath.normpath(step.path(record.get("file") or ""))
            if self._archive.differs(path, cid):
                self._differing_paths.append(path)
            elif sources and (found := path if path in files else self._find_table(cid)):
                self.made.append(File(found, cid, step, tuple(sources)))
        self.unjoined |= unjoined

    def _find_table(self, cid: str) -> str | None:
        """The path of a table that the author has moved, printed or withheld."""
        for path, other_cid in self._archive.cids.items():
            if (
                other_cid == cid
                and path not in self._result_paths
                and self._archive.is_visible(path)
            ):
                return path
        if cid not in self._archive.withheld:
            return None
        self._archive.check_withheld(cid)
        return self._archive.withheld[cid][0]


def _sources(step: Step, record: Map) -> dict[str, list[str]]:
    """The files that make up the piece of each joined task."""
    sources = {}
    for name in record["tasks"]:
        task = step.run.tasks.get(name)
        if task is None or not task.outcomes or task.outcomes[-1]["end"] != SUCCESS:
            continue
        if record.get("output") is None:
            sources[name] = step.stdout_paths[name]
        elif path := step.output_paths.get((name, task.signed.substitute(record["output"], name))):
            sources[name] = [path]
    return sources


def _join(pieces: list[bytes], has_header: bool) -> bytes:
    table = bytearray()
    header = None
    for piece in filter(None, pieces):
        if not piece.endswith(b"\n") and (has_header or TEXT.fullmatch(piece)):
            piece += b"\n"
        first_line, _, rest = piece.partition(b"\n")
        if header is None:
            header = first_line.rstrip(WHITE_SPACE)
        elif has_header and first_line.rstrip(WHITE_SPACE) == header:
            piece = rest
        table += piece
    return bytes(table)
