"""Section "Witnesses": a task's verdict, from the owners that support it or dissent."""

from collections import Counter, defaultdict

from .encoding import Map, cbor, decode_file
from .ledger import Ledger, max_faulty
from .receipt import Receipt
from .shapes import WITNESSES, check_shape
from .tasks import is_lent, is_native
from .verdict import Verdict, require


class Witnesses:
    """The checked content of `witnesses.polity`, which is empty if the file is absent."""

    def __init__(self, data: bytes | None, trusted_hash: str) -> None:
        self.ledgers: list[Ledger] = []
        # The outcome of each node, by task key.
        self.outcomes: dict[bytes, dict[bytes, bytes]] = defaultdict(dict)
        if data is None:
            return
        content = decode_file(data, b"POLITYW1")
        check_shape(content, WITNESSES, "witnesses")
        members, receipts = content
        ledger = Ledger(members["genesis"], members["hand_overs"], trusted_hash)
        if members["membership"] is not None:
            ledger.add_members(members["membership"], parts=[])
        self.ledgers.append(ledger)
        for packed in receipts:
            receipt = Receipt(packed, trusted_hash)
            require(not is_native(receipt.job), "a native job cannot be a witness")
            self.ledgers.append(receipt.ledger)
            for index, outcome in receipt.outcomes.items():
                key = receipt.tasks[index].key(receipt.job)
                for node in receipt.executors[index]:
                    self.outcomes[key].setdefault(node, _comparable(outcome))


class Judge:
    """Gives the tasks of one receipt their verdicts."""

    def __init__(self, judged: Receipt, witnesses: Witnesses) -> None:
        self._judged = judged
        self._outcomes = witnesses.outcomes
        ledgers = [judged.ledger, *witnesses.ledgers]
        epochs = _combine_epochs(ledgers)
        self._owners = _combine_owners(ledgers)
        self._validators = epochs[-1]
        self._doubtful = any(self._is_doubtful(validators) for validators in epochs)
        self.has_dominant_owner = any(self._is_dominated(validators) for validators in epochs)

    def verdict(self, index: int) -> Verdict:
        """Judges one index that has an outcome."""
        judged = self._judged
        executors = judged.executors[index]
        by_author = all(judged.ledger.owners[node] == judged.author for node in executors)
        if is_native(judged.job):
            return Verdict.AGREED if is_lent(judged.job) and not by_author else Verdict.AUTHOR_ONLY
        task = judged.tasks[index]
        claimed = _comparable(judged.outcomes[index])
        outcomes = [(node, claimed) for node in executors]
        outcomes += self._outcomes[task.key(judged.job)].items()
        owners_by_outcome = defaultdict(set)
        for node, outcome in outcomes:
            if node in self._owners:
                owners_by_outcome[outcome].add(self._owners[node])
        supporting = owners_by_outcome.pop(claimed, set())

        if not self._doubtful and not self._have_majority(supporting):
            remaining = set(self._owners.values())
            for dissenting in owners_by_outcome.values():
                may_all_lie = self._seats(dissenting) <= max_faulty(len(self._validators))
                require(may_all_lie, f"witnesses agree on another outcome of {task.name!r}")
                remaining -= dissenting - supporting
            require(self._have_majority(remaining), f"too many witnesses contradict {task.name!r}")

        if by_author and self._seats(supporting - {judged.author}) == 0:
            return Verdict.AUTHOR_ONLY
        if not self._doubtful and self._have_majority(supporting):
            return Verdict.WITNESSED
        return Verdict.AGREED

    def _is_doubtful(self, validators: list[bytes]) -> bool:
        seats = Counter(self._owners.get(node) for node in validators)
        return None in seats or 2 * max(seats.values()) > len(validators)

    def _is_dominated(self, validators: list[bytes]) -> bool:
        seats = Counter(self._owners[node] for node in validators if node in self._owners)
        return any(count > max_faulty(len(validators)) for count in seats.values())

    def _seats(self, owners: set[bytes]) -> int:
        return sum(self._owners.get(node) in owners for node in self._validators)

    def _have_majority(self, owners: set[bytes]) -> bool:
        return 2 * self._seats(owners) > len(self._validators)


def _combine_epochs(ledgers: list[Ledger]) -> list[list[bytes]]:
    longest = max(ledgers, key=lambda ledger: len(ledger.epochs))
    for ledger in ledgers:
        headers = ledger.hand_over_headers
        require(headers == longest.hand_over_headers[: len(headers)], "the hand-overs conflict")
    return longest.epochs


def _combine_owners(ledgers: list[Ledger]) -> dict[bytes, bytes]:
    owners: dict[bytes, bytes] = {}
    for ledger in ledgers:
        for node, owner in ledger.owners.items():
            if node not in ledger.temporary_nodes:
                require(owners.get(node, owner) == owner, "a node has two owners")
                owners[node] = owner
    return owners


def _comparable(outcome: Map) -> bytes:
    return cbor([outcome[field] for field in ("end", "fuel", "outputs", "stdout", "stderr")])
