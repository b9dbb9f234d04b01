"""Sections "Steps" and "Recorded steps": checks the files of one run, and judges its tasks."""

import posixpath
from collections import defaultdict
from dataclasses import dataclass, replace

from .archive import Archive
from .encoding import Cid, Map, cid_text, file_cid
from .paths import project_root
from .reader import Reader
from .run import Run, RunTask
from .tasks import SUCCESS, is_linux
from .verdict import Verdict, checking, require, unknown_if
from .witnesses import Judge, Witnesses

EMPTY_CID = cid_text(file_cid(b""))
RESERVED_NAMES = ("receipt.polity", ".polity")


@dataclass(frozen=True)
class File:
    """A file of the publication. A made file has a step and tasks, and may be absent."""

    path: str
    cid: str
    step: "Step | None" = None
    tasks: tuple[str, ...] = ()


class Step:
    """A directory with valid receipts. `check` covers its files and its witnesses."""

    def __init__(self, archive: Archive, directory: str, reader: Reader) -> None:
        self._archive = archive
        self._reader = reader
        self.directory = directory
        # Only a recorded step has a root.
        self.root = project_root(directory)
        self.made: list[File] = []
        self._optional_paths: set[str] = set()
        self.verdicts: dict[str, Verdict] = {}
        self.rests_on_network = False
        # For joined tables: the files by task and output, and each task's stdout in order.
        self.output_paths: dict[tuple[str, str], str] = {}
        self.stdout_paths: dict[str, list[str]] = defaultdict(list)

        if self.root is None:
            require(archive.has_directory(self.path(".polity")), ".polity is missing")
        self.run = Run(archive, directory, reader)
        self.time = max(receipt.time for receipt in self.run.receipts.values())
        self._labs = None
        receipts = self.run.receipts.values()
        if all(is_linux(receipt.job) for receipt in receipts):
            with checking("labs.polity"):
                data = archive.files.get(self._own_path("labs.polity"))
                self._labs = reader.labs_in(data, receipts)
        ledgers = self._labs.ledgers if self._labs else [receipt.ledger for receipt in receipts]
        reader.networks.update(ledger.hash_text for ledger in ledgers)
        for name, task in self.run.tasks.items():
            if self.root is not None:
                _check_recording(task)
            if task.outcomes:
                self._list_files(name, task)

    def check(self) -> None:
        """Compares the files and gives the verdicts, once each path belongs to one step."""
        with checking("witnesses.polity"):
            data = self._archive.files.get(self.path("witnesses.polity"))
            witnesses = Witnesses(data, next(iter(self.run.receipts.values())).ledger.hash_text)
        with checking("labs.polity" if self._labs else "witnesses.polity"):
            witnesses = self._labs or witnesses
            judges = {receipt: Judge(receipt, witnesses) for receipt in self.run.receipts.values()}
        for file in self.made:
            if file.path not in self._optional_paths and file.cid not in self._archive.withheld:
                name = file.path.removeprefix(f"{self.directory}/")
                require(file.path in self._archive.files, f"the result {name!r} is missing")
            self._compare(file.path, file.cid)
        for name, task in self.run.tasks.items():
            judge = judges[task.receipt]
            verdicts = [
                self._reader.verdict(judge, task.receipt, outcome["task"])
                for outcome in task.outcomes
            ]
            self.rests_on_network |= Verdict.AGREED in verdicts or Verdict.WITNESSED in verdicts
            if verdicts:
                self.verdicts[name] = min(verdicts)
        for path, receipt in self.run.receipts.items():
            only_checkpoints = all(map(receipt.is_checkpoint, receipt.outcomes.values()))
            require(not only_checkpoints, f"no task in {path} has a result")
            if is_linux(receipt.job):
                lock = self._own_path("environment.lock")
                changed = self._archive.differs(lock, cid_text(receipt.job["program"]))
                unknown_if(changed, "locks with other bytes than the signed ones")

    def path(self, relative: str) -> str:
        """The path from the top for a path in the step."""
        return posixpath.join(self.directory, relative)

    def _own_path(self, name: str) -> str:
        return self.path(f".polity/{name}" if self.root is None else name)

    def input_place(self, name: str) -> str:
        """Where the signed version of a recorded step's input belongs."""
        [task] = self.run.tasks.values()
        usual = posixpath.join(self.root or "", name)
        kept = self.path(f"inputs/{name}")
        wrote = any(output["path"] == name for output in task.outcomes[0]["outputs"])
        exists = self._archive.exists
        return kept if wrote or (exists(kept) and not exists(usual)) else usual

    def _list_files(self, name: str, task: RunTask) -> None:
        job = task.receipt.job
        *checkpoints, result = task.outcomes
        if task.receipt.is_checkpoint(task.outcomes[0]):
            unknown_if(result["end"] != SUCCESS, "tasks with checkpoints that did not succeed")
        seen_states = set()
        for number, checkpoint in enumerate(checkpoints, start=1):
            directory = f".polity/segments/{name}/{number}"
            for stream, cid in _streams(checkpoint):
                path = self.path(f"{directory}/{stream}")
                self.made.append(File(path, cid_text(cid), self, (name,)))
                self._optional_paths.add(path)
                if stream == "stdout":
                    self.stdout_paths[name].append(path)
            for state in checkpoint["outputs"]:
                if state["cid"] not in seen_states:
                    seen_states.add(state["cid"])
                    path = self.path(f"{directory}/state/{state['path']}")
                    self._compare(path, cid_text(state["cid"]))

        for output in result["outputs"]:
            path = self._output_path(name, result, output["path"])
            self.output_paths[name, output["path"]] = path
            if not task.signed.is_log(job, output["path"]):
                self.made.append(File(path, cid_text(output["cid"]), self, (name,)))
        for stream, cid in _streams(result):
            path = self.path(f".polity/{stream}/{name}")
            if not task.signed.is_log_stream(job, stream):
                self.made.append(File(path, cid_text(cid), self, (name,)))
            if stream == "stdout":
                self.stdout_paths[name].append(path)

    def _output_path(self, task: str, result: Map, output: str) -> str:
        looks_like_step = posixpath.basename(output) in ("receipt.polity", "witnesses.polity")
        unknown_if(looks_like_step, f"outputs named {output!r}")
        if self.root is not None:
            return posixpath.join(self.root, output)
        named_after_task = len(result["outputs"]) == 1 and output == task
        place = output if self.run.task_count == 1 or named_after_task else f"{task}/{output}"
        reserved = place.split("/")[0] in RESERVED_NAMES
        usual = self.path(f".polity/out/{place}" if reserved else place)
        if isinstance(result["end"], dict) and "exit" in result["end"]:
            return usual
        partial = self.path(f".polity/partial/{place}")
        files = self._archive.files
        return usual if usual in files and partial not in files else partial

    def _compare(self, path: str, cid: str) -> None:
        require(not self._archive.differs(path, cid), f"{path!r} differs from the signed result")


def assign_shared_paths(steps: list[Step]) -> None:
    """Moves each result that a recorded step overwrote to the copy that this step kept."""
    claims = defaultdict(list)
    for step in sorted(steps, key=lambda step: step.time):
        for file in step.made:
            claims[file.path].append((step, file))
    for path, remaining in claims.items():
        recorded = [step for step, _ in remaining if step.root is not None]
        for step in reversed(recorded):
            name = path.removeprefix(f"{step.root}/")
            [task] = step.run.tasks.values()
            read = [cid_text(file["cid"]) for file in task.signed.inputs if file["name"] == name]
            for maker, file in remaining:
                if len(remaining) > 1 and maker is not step and file.cid in read:
                    maker.made[maker.made.index(file)] = replace(file, path=step.input_place(name))
                    remaining.remove((maker, file))
                    break
        require(not recorded or len(remaining) == 1, f"several steps wrote {path!r}")


def _check_recording(task: RunTask) -> None:
    job = task.receipt.job
    signed = task.signed
    is_plain = job["tasks"] == 1 and not signed.row.get("params") and "places" not in signed.common
    require(is_linux(job) and signed.is_recorded and is_plain, "the job is not a recorded step")
    require([outcome["end"] for outcome in task.outcomes] == [SUCCESS], "the task did not succeed")
    for output in task.outcomes[0]["outputs"]:
        require(output["path"].split("/")[0] not in RESERVED_NAMES, "a result has a reserved name")


def _streams(outcome: Map) -> list[tuple[str, Cid]]:
    names = ("stdout", "stderr")
    return [(name, outcome[name]) for name in names if cid_text(outcome[name]) != EMPTY_CID]
