"""Section "Confirmations": the network, keys and confirmations that the reader trusts."""

import codecs
import posixpath
from collections.abc import Iterable
from pathlib import Path

from .encoding import Map, base32, cbor, cid_text, decode_json, tagged_hash
from .ledger import network_hash
from .receipt import Receipt
from .shapes import CONFIRMATION, check_json_shape
from .ssh import check_signature, read_keys
from .tasks import Task, is_linux
from .verdict import RefusalError, Verdict, require
from .witnesses import Judge, Witnesses, repeated_fields

UNCHECKED = "labs install whatever the lock names, and this verifier looks no package up"
INCLUDED = "study/.polity/confirmations"


class Confirmation:
    """The statement of a file whose signature the caller has checked."""

    def __init__(self, content: bytes) -> None:
        statement = decode_json(content.removeprefix(codecs.BOM_UTF8))
        check_json_shape(statement, CONFIRMATION, "the confirmation")
        # All results of each task key, with None for a run that did not repeat.
        self._results: dict[str, set[str | None]] = {}
        for step in statement["steps"]:
            for task in step["repeated"]:
                self._results.setdefault(task["key"].lower(), set()).add(task["result"].lower())
            for task in step["not_repeated"]:
                self._results.setdefault(task["key"].lower(), set()).add(None)
        # Whether each lock has a package that differs from its channel's.
        self.is_altered: dict[str, bool] = {}
        for look_up in statement["environments"]:
            is_altered = "other_hash" in look_up["unlisted"].values()
            self.is_altered.setdefault(look_up["lock"], is_altered)

    def confirms(self, receipt: Receipt, index: int) -> bool:
        """Whether this index repeated with the receipt's result."""
        job = receipt.job
        task = receipt.tasks[index]
        result = result_digest(job, task, receipt.outcomes[index])
        return self._results.get(base32(task.key(job))) == {base32(result)}


class Reader:
    """Serves one verification. `notes` qualify its verdict."""

    def __init__(
        self,
        network: str | None,
        signers: Iterable[Path] = (),
        given: Iterable[Path] = (),
        trusts_labs: bool = False,
    ) -> None:
        self.is_pinned = network is not None
        self._network = network or ""
        self.networks: set[str] = set()
        self.keys = {key for path in signers for key in read_keys(path.read_bytes())}
        self._accepts_labs = self.is_pinned and (trusts_labs or not self.keys)
        self.notes: list[str] = []
        self._confirmations: list[Confirmation] = []
        for path in given:
            signature_path = Path(f"{path}.sig")
            signature = signature_path.read_bytes() if signature_path.is_file() else b""
            self._add(path.name, path.read_bytes(), signature)

    def add_included(self, files: dict[str, bytes]) -> None:
        """Reads the confirmations that came with a publication."""
        for path, content in files.items():
            directory, name = posixpath.split(path)
            if directory == INCLUDED and not name.startswith(".") and not name.endswith(".sig"):
                self._add(name, content, files.get(f"{path}.sig", b""))

    def network_of(self, genesis: Map, is_linux_job: bool) -> str:
        """The hash that a receipt must have. Each Linux step may have a network of its own."""
        if is_linux_job:
            return network_hash(genesis)
        self._network = self._network or network_hash(genesis)
        return self._network

    def labs_in(self, data: bytes | None, receipts: Iterable[Receipt]) -> Witnesses | None:
        """Checks the file of labs beside these receipts, and returns it unless it is ignored."""
        if data is None:
            return None
        labs = Witnesses(data, None)
        if not self.is_pinned:
            return labs
        is_related = any(
            receipt.ledger.hash_text == self._network
            or any(receipt.tasks[at].key(receipt.job) in labs.outcomes for at in receipt.outcomes)
            for receipt in receipts
        )
        return labs if is_related and labs.ledgers[0].hash_text == self._network else None

    def check_networks(self) -> None:
        """Call this when all receipts are read."""
        is_met = not self.is_pinned or self._network in self.networks
        require(is_met, "no step ran in the network that you named")

    def verdict(self, judge: Judge, receipt: Receipt, index: int) -> Verdict:
        """Combines the witnesses, the labs and the confirmations of one index."""
        verdict = judge.verdict(index)
        is_trusted = self.is_pinned and judge.network == self._network
        lock = cid_text(receipt.job["program"]) if is_linux(receipt.job) else ""
        is_altered = any(confirmation.is_altered.get(lock) for confirmation in self._confirmations)
        if lock and len(self.networks) > 1 and not is_trusted:
            verdict = Verdict.AUTHOR_ONLY
        if lock and (is_altered or not self._accepts_labs):
            verdict = min(verdict, Verdict.AGREED)
        if self._confirmations and (not self.is_pinned or judge.has_dominant_owner):
            verdict = min(verdict, Verdict.AGREED)
        if receipt.job.get("kind") == "image" or is_altered:
            return verdict
        if any(confirmation.confirms(receipt, index) for confirmation in self._confirmations):
            return max(verdict, Verdict.CONFIRMED)
        if verdict == Verdict.CONFIRMED and UNCHECKED not in self.notes:
            self.notes.append(UNCHECKED)
        return verdict

    def _add(self, name: str, content: bytes, signature: bytes) -> None:
        try:
            check_signature(content, signature, self.keys)
            self._confirmations.append(Confirmation(content))
        except RefusalError as refusal:
            self.notes.append(f"{name!r} confirms nothing: {refusal}")


def result_digest(job: Map, task: Task, outcome: Map) -> bytes:
    """The digest of what a rerun compares."""
    return tagged_hash("polity confirmed result", cbor(repeated_fields(job, task, outcome)))
