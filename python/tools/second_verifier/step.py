"""Section "Steps": compares the files of one run with its receipts, and judges its tasks."""

import posixpath
from collections import defaultdict
from dataclasses import dataclass

from .archive import Archive
from .encoding import Cid, Map, cid_text, file_cid
from .run import Run, RunTask
from .tasks import SUCCESS
from .verdict import Verdict, checking, require, unknown_if
from .witnesses import Judge, Witnesses

EMPTY_CID = cid_text(file_cid(b""))


@dataclass(frozen=True)
class File:
    """A file of the publication. A made file has a step and tasks, and may be absent."""

    path: str
    cid: str
    step: "Step | None" = None
    tasks: tuple[str, ...] = ()


class Step:
    """A directory whose receipts, witnesses and result files the constructor has checked."""

    def __init__(self, archive: Archive, directory: str, trusted_hash: str) -> None:
        self._archive = archive
        self.directory = directory
        self.made: list[File] = []
        self.verdicts: dict[str, Verdict] = {}
        # For joined tables: the files by task and output, and each task's stdout in order.
        self.output_paths: dict[tuple[str, str], str] = {}
        self.stdout_paths: dict[str, list[str]] = defaultdict(list)

        require(archive.has_directory(self.path(".polity")), ".polity is missing")
        self.run = Run(archive, directory, trusted_hash)
        receipts = self.run.receipts.values()
        self.time = max(receipt.time for receipt in receipts)
        with checking("witnesses.polity"):
            witnesses = Witnesses(archive.files.get(self.path("witnesses.polity")), trusted_hash)
            judges = {receipt: Judge(receipt, witnesses) for receipt in receipts}
        for name, task in self.run.tasks.items():
            if task.outcomes:
                self._check_files(name, task)
                indexes = [outcome["task"] for outcome in task.outcomes]
                self.verdicts[name] = min(map(judges[task.receipt].verdict, indexes))
        for path, receipt in self.run.receipts.items():
            only_checkpoints = all(map(receipt.is_checkpoint, receipt.outcomes.values()))
            require(not only_checkpoints, f"no task in {path} has a result")

    def path(self, relative: str) -> str:
        """The path from the top for a path in the step."""
        return posixpath.join(self.directory, relative)

    def _check_files(self, name: str, task: RunTask) -> None:
        *checkpoints, result = task.outcomes
        if task.receipt.is_checkpoint(task.outcomes[0]):
            unknown_if(result["end"] != SUCCESS, "tasks with checkpoints that did not succeed")
        seen_states = set()
        for number, checkpoint in enumerate(checkpoints, start=1):
            directory = f".polity/segments/{name}/{number}"
            for stream, cid in _streams(checkpoint):
                path = self._add_made(name, f"{directory}/{stream}", cid, optional=True)
                if stream == "stdout":
                    self.stdout_paths[name].append(path)
            for state in checkpoint["outputs"]:
                if state["cid"] not in seen_states:
                    seen_states.add(state["cid"])
                    self._compare(f"{directory}/state/{state['path']}", state["cid"])

        for output in result["outputs"]:
            relative = self._output_path(name, result, output["path"])
            self.output_paths[name, output["path"]] = self._add_made(name, relative, output["cid"])
        for stream, cid in _streams(result):
            path = self._add_made(name, f".polity/{stream}/{name}", cid)
            if stream == "stdout":
                self.stdout_paths[name].append(path)

    def _output_path(self, task: str, result: Map, output: str) -> str:
        looks_like_step = posixpath.basename(output) in ("receipt.polity", "witnesses.polity")
        unknown_if(looks_like_step, f"outputs named {output!r}")
        named_after_task = len(result["outputs"]) == 1 and output == task
        place = output if self.run.task_count == 1 or named_after_task else f"{task}/{output}"
        reserved = place.split("/")[0] in ("receipt.polity", ".polity")
        usual = f".polity/out/{place}" if reserved else place
        if isinstance(result["end"], dict) and "exit" in result["end"]:
            return usual
        partial = f".polity/partial/{place}"
        files = self._archive.files
        return usual if self.path(usual) in files and self.path(partial) not in files else partial

    def _add_made(self, task: str, relative: str, cid: Cid, optional: bool = False) -> str:
        file = File(self.path(relative), cid_text(cid), self, (task,))
        if not optional and file.cid not in self._archive.withheld:
            require(file.path in self._archive.files, f"the result {relative!r} is missing")
        self._compare(relative, cid)
        self.made.append(file)
        return file.path

    def _compare(self, relative: str, cid: Cid) -> None:
        changed = self._archive.differs(self.path(relative), cid_text(cid))
        require(not changed, f"{relative!r} differs from the signed result")


def _streams(outcome: Map) -> list[tuple[str, Cid]]:
    names = ("stdout", "stderr")
    return [(name, outcome[name]) for name in names if cid_text(outcome[name]) != EMPTY_CID]
