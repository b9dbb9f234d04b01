"""Section "Links": finds each input's origin, and refuses files that only look like it."""

import posixpath
import re
from dataclasses import dataclass, field
from itertools import pairwise

from .archive import Archive
from .encoding import Map, cid_text
from .paths import directories_above, is_within
from .step import EMPTY_CID, File, Step
from .tasks import Task, is_linux, is_native
from .verdict import checking, require, unknown_if

CHECKPOINT_MODULE = "polity_checkpoint.py"
CHECKPOINT_CIDS = (
    "bafkreicly6ihzfbvrestt4e4ctjzidi2xy44agw7fcficjjq6d5efhlrbm",
    "bafkreigvhcyft4yvwbu3eobtwyl73gx2djzl4wdrmyx455q6b5wjkczwym",
)
TOP_FILES = (
    "publication.json",
    "README.md",
    "verify.html",
    "genesis.polity",
    "ro-crate-metadata.json",
    "tro.jsonld",
)
# No input can have these names, because they are not plain paths.
STDIN = "/stdin"
PROGRAM = "/program"
INTERPRETERS = re.compile("Rscript|R|python|python3|bash|sh|julia|perl|octave|node")
SOURCE_NAME = re.compile(
    r"(gnumake|make|snake)file|.*\.(r|rmd|qmd|rnw|py|ipynb|pyx|js|mjs|sh|bash|jl|m|c|cc|cpp|h|hpp"
    r"|f|f90|pl|pm|rb|lua|awk|stan|mk|smk|sty|cls)(\.(\d+|gz|bz2|xz|zst))*"
)


@dataclass
class Need:
    """Content that some tasks of a step read."""

    step: Step
    name: str
    path: str
    cid: str
    is_script: bool
    may_be_script: bool
    tasks: set[str] = field(default_factory=set)
    candidates: list[File] = field(default_factory=list)
    placed: bool = False
    origin: File | None = None


class Links:
    """The inputs of all steps, which the constructor resolves and checks."""

    def __init__(self, archive: Archive, steps: list[Step], tables: list[File]) -> None:
        self._archive = archive
        self.made: list[File] = []
        self.needs: list[Need] = []
        for step in sorted(steps, key=lambda step: step.time, reverse=True):
            self.made += step.made
            self.needs += _list_needs(step)
        self.made += tables
        made_paths = {file.path for file in self.made}
        others = [File(path, cid) for path, cid in archive.cids.items() if path not in made_paths]
        places = {_recorded_place(need) for need in self.needs}
        self.raw = [file for file in others if file.path in places or archive.is_visible(file.path)]
        self.read: set[File] = set()
        self._all_files = self.made + others
        self._needed = {(need.step, need.cid) for need in self.needs}
        # Each step, with all steps that link to it directly or not.
        self._downstream = {step: {step} for step in steps}

        for need in self.needs:
            if place := _recorded_place(need):
                need.candidates = [file for file in self._all_files if file.path == place]
                need.placed = True
            elif need.name not in (STDIN, PROGRAM):
                self._find_candidates(need)
        for need in sorted(self.needs, key=lambda need: bool(_raw_matches(need))):
            self._resolve(need)
        for need in self.needs:
            with checking(need.step.directory):
                self._check_origin(need)
                self._check_candidates(need)
                self._check_copies(need)
        for file in self.made:
            self._check_not_shadowed(file)

    def _find_candidates(self, need: Need) -> None:
        if "/" in need.path:
            directories = [need.step.directory, *directories_above(need.step.directory)]
            places = {posixpath.join(directory, need.path) for directory in directories}
            for file in self._all_files:
                if file.path in places and file.step is not need.step:
                    need.candidates.append(file)
                    need.placed = True
        if not need.placed:
            name = need.name.removeprefix("packages/") if need.name.endswith(".whl") else need.name
            need.candidates = self._ending_with(need.path) or self._ending_with(name)

    def _ending_with(self, ending: str) -> list[File]:
        files = []
        for file in self.made + self.raw:
            tail = file.path[-len(ending) :]
            whole_components = f"/{file.path}".endswith(f"/{tail}")
            if whole_components and tail.replace("_", "/") == ending.replace("_", "/"):
                files.append(file)
        return files

    def _resolve(self, need: Need) -> None:
        disregarded = self._downstream[need.step]
        need.candidates = [file for file in need.candidates if file.step not in disregarded]
        made_candidates = [file for file in need.candidates if file.step and file.cid == need.cid]
        raw_candidates = _raw_matches(need)
        other_made = []
        other_raw = []
        if need.cid != EMPTY_CID:
            for file in self.made:
                passed_through = (file.step, file.cid) in self._needed
                if file.cid == need.cid and file.step not in disregarded and not passed_through:
                    other_made.append(file)
            other_raw = [file for file in self.raw if file.cid == need.cid]

        origins = made_candidates or other_made or raw_candidates or other_raw
        if not origins:
            return
        need.origin = origins[0]
        if raw_candidates and not made_candidates:
            self.read.add(raw_candidates[0])
        if need.origin.step is None:
            self.read.add(need.origin)
        else:
            for downstream in self._downstream.values():
                if need.origin.step in downstream:
                    downstream.update(disregarded)

    def _check_origin(self, need: Need) -> None:
        withheld = need.cid in self._archive.withheld
        if not need.origin or need.origin.path not in self._archive.files:
            require(not need.is_script, f"the script {need.name!r} is missing or changed")
            excusable = withheld or need.name.endswith(".ipynb")
            unknown_if(need.may_be_script and excusable, f"whether {need.name!r} may be absent")
        if need.origin:
            self._check_not_shadowed(need.origin)
            return
        unknown_if(need.name == PROGRAM and not withheld, "programs outside the publication")
        require(withheld, f"the input {need.name!r} is missing or changed")
        self._archive.check_withheld(need.cid)

    def _check_candidates(self, need: Need) -> None:
        matched = any(file.cid == need.cid for file in need.candidates)
        excused = need.cid in self._archive.withheld and not need.placed
        for file in need.candidates:
            exempt = file.path in TOP_FILES or file.step in self._downstream[need.step]
            if file.cid != need.cid and not exempt:
                used = file.step is not None or file in self.read
                require(used, f"{file.path!r} looks like the input {need.name!r}, but differs")
                require(matched or excused, f"the step read another version of {file.path!r}")

    def _check_copies(self, need: Need) -> None:
        step = need.step
        if step.root is not None:
            return
        paths = [step.path(f".polity/inputs/{need.name}")]
        beside_results = step.path(posixpath.basename(need.name))
        if all(file.path != beside_results for file in step.made):
            if need.is_script:
                paths.append(beside_results)
            elif need.may_be_script:
                differs = self._archive.differs(beside_results, need.cid)
                unknown_if(differs, f"whether {beside_results!r} may differ from the input")
        for path in paths:
            if self._archive.differs(path, need.cid):
                copy = (step, need.name, self._archive.cids[path])
                signed = any((other.step, other.name, other.cid) == copy for other in self.needs)
                require(signed, f"{path!r} is not a copy of the input")

    def _check_not_shadowed(self, file: File) -> None:
        if not is_within(file.path, "study"):
            shadowed = self._archive.differs(f"study/{file.path}", file.cid)
            require(not shadowed, f"the study has another version of {file.path!r}")


def _raw_matches(need: Need) -> list[File]:
    return [file for file in need.candidates if file.step is None and file.cid == need.cid]


def _recorded_place(need: Need) -> str | None:
    if need.step.root is None:
        return None
    return need.step.path("stdin") if need.name == STDIN else need.step.input_place(need.name)


def _list_needs(step: Step) -> list[Need]:
    needs: dict[tuple[str, str, str, bool, bool], Need] = {}
    for task_name, run_task in step.run.tasks.items():
        task = run_task.signed
        linux = is_linux(run_task.receipt.job)
        native = is_native(run_task.receipt.job)
        script = None if native else _script_name(task.table)
        cids = {file["name"]: cid_text(file["cid"]) for file in task.inputs}
        if script not in cids and not native:
            cids[PROGRAM] = cid_text(run_task.receipt.job["program"])
        if task.row["stdin"] is not None and cid_text(task.row["stdin"]) != EMPTY_CID:
            cids[STDIN] = cid_text(task.row["stdin"])
        for name, cid in cids.items():
            if name != CHECKPOINT_MODULE or cid not in CHECKPOINT_CIDS:
                may_be_script = linux and _may_be_script(task, name)
                key = (name, task.input_path(name), cid, name == script, may_be_script)
                needs.setdefault(key, Need(step, *key)).tasks.add(task_name)
    return list(needs.values())


def _may_be_script(task: Task, name: str) -> bool:
    command = task.arguments
    if name == STDIN:
        has_only_options = all(argument.startswith("-") for argument in command[1:])
        return has_only_options and any(map(INTERPRETERS.fullmatch, command[:1]))
    words = re.findall(r"""[^\s"'();,=&|<>]+""", " ".join(command))
    started = command[:1]
    for first, second in [*pairwise(command), *pairwise(words)]:
        if INTERPRETERS.fullmatch(first):
            started.append(second)
    name = posixpath.basename(name)
    return name in map(posixpath.basename, started) or bool(SOURCE_NAME.fullmatch(name.lower()))


def _script_name(table: Map) -> str | None:
    position = 1 if table["args"][:1] == ["--std"] else 0
    if position >= len(table["args"]):
        return None
    name: str = table["args"][position]
    literal = position in table.get("common", {}).get("literal_args", [])
    if name.startswith("-") or ("{" in name and not literal):
        return None
    unknown_if(name.endswith(".ipynb"), "notebooks")
    return name if name.endswith((".py", ".js")) else None
