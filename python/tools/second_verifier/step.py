"""Section "Steps": compares the files of one run with its receipt, and judges its tasks."""

import posixpath
from dataclasses import dataclass

from .archive import Archive
from .encoding import Cid, Map, cid_text, decode_file, decode_json, file_cid
from .receipt import Receipt
from .shapes import PACKED, RUN, check_json_shape, check_shape
from .tasks import CHECKPOINT, SUCCESS
from .verdict import Verdict, checking, require, unknown_if
from .witnesses import Witnesses

EMPTY_CID = cid_text(file_cid(b""))


@dataclass(frozen=True)
class File:
    """A file of the publication. A made file has a step and a task, and may be absent."""

    path: str
    cid: str
    step: "Step | None" = None
    task: str = ""


class Step:
    """A directory whose receipt, witnesses and result files the constructor has checked."""

    def __init__(self, archive: Archive, directory: str, trusted_hash: str) -> None:
        self._archive = archive
        self.directory = directory
        self.made: list[File] = []
        self.verdicts: dict[str, Verdict] = {}

        self._check_layout()
        with checking("receipt.polity"):
            packed = decode_file(archive.files[self.path("receipt.polity")], b"POLITYR2")
            check_shape(packed, PACKED, "receipt")
            self.receipt = Receipt(packed, trusted_hash)
            require(self.receipt.outcomes, "no task has an outcome")
        with checking("witnesses.polity"):
            data = archive.files.get(self.path("witnesses.polity"))
            witnesses = Witnesses(self.receipt, data, trusted_hash)
        for task, segments in self.receipt.segments.items():
            settled = [index for index in segments if index in self.receipt.outcomes]
            if settled:
                self._check_files(task, [self.receipt.outcomes[index] for index in settled])
                self.verdicts[task] = min(witnesses.verdict(index) for index in settled)

    def path(self, relative: str) -> str:
        """The path from the top for a path in the step."""
        return posixpath.join(self.directory, relative)

    def _check_layout(self) -> None:
        files = self._archive.files
        require(self._archive.has_directory(self.path(".polity")), ".polity is missing")
        unknown_if(self.path(".polity/collected") in files, "joined tables")
        if self.path(".polity/run") in files:
            run = decode_json(files[self.path(".polity/run")])
            check_json_shape(run, RUN, ".polity/run")
            require(set(run) <= {*RUN, "known"}, ".polity/run has other fields")
            unknown_if(run.get("known", []) != [], "reused results")
        require(self.path("receipt.polity") in files, "receipt.polity is missing")

    def _check_files(self, task: str, outcomes: list[Map]) -> None:
        *checkpoints, result = outcomes
        if "checkpoints" in self.receipt.job.get("terms", {}) and outcomes[0]["end"] == CHECKPOINT:
            unknown_if(result["end"] != SUCCESS, "tasks with checkpoints that did not succeed")
        for output in result["outputs"]:
            self._add_made(task, self._output_path(task, result, output["path"]), output["cid"])
        for stream, cid in _streams(result):
            self._add_made(task, f".polity/{stream}/{task}", cid)

        seen_states = set()
        for number, checkpoint in enumerate(checkpoints, start=1):
            directory = f".polity/segments/{task}/{number}"
            for stream, cid in _streams(checkpoint):
                self._add_made(task, f"{directory}/{stream}", cid, optional=True)
            for state in checkpoint["outputs"]:
                if state["cid"] not in seen_states:
                    seen_states.add(state["cid"])
                    self._compare(f"{directory}/state/{state['path']}", state["cid"])

    def _output_path(self, task: str, result: Map, output: str) -> str:
        looks_like_step = posixpath.basename(output) in ("receipt.polity", "witnesses.polity")
        unknown_if(looks_like_step, f"outputs named {output!r}")
        named_after_task = len(result["outputs"]) == 1 and output == task
        place = output if self.receipt.job["tasks"] == 1 or named_after_task else f"{task}/{output}"
        reserved = place.split("/")[0] in ("receipt.polity", ".polity")
        usual = f".polity/out/{place}" if reserved else place
        if isinstance(result["end"], dict) and "exit" in result["end"]:
            return usual
        partial = f".polity/partial/{place}"
        files = self._archive.files
        return usual if self.path(usual) in files and self.path(partial) not in files else partial

    def _add_made(self, task: str, relative: str, cid: Cid, optional: bool = False) -> None:
        file = File(self.path(relative), cid_text(cid), self, task)
        if not optional and file.cid not in self._archive.withheld:
            require(file.path in self._archive.files, f"the result {relative!r} is missing")
        self._compare(relative, cid)
        self.made.append(file)

    def _compare(self, relative: str, cid: Cid) -> None:
        changed = self._archive.differs(self.path(relative), cid_text(cid))
        require(not changed, f"{relative!r} differs from the signed result")


def _streams(outcome: Map) -> list[tuple[str, Cid]]:
    names = ("stdout", "stderr")
    return [(name, outcome[name]) for name in names if cid_text(outcome[name]) != EMPTY_CID]
