"""Section "Differences between lenders": the signed results that did not become a task's."""

from collections import defaultdict

from .body import commitment, outcome_digest
from .encoding import Map, ascending, check_signed, cid_of, is_included, merkle_root
from .ledger import Ledger
from .paths import is_plain_path
from .shapes import MAX_LEAVES
from .tasks import is_compared
from .verdict import require, unknown_if


def check_differences(body: Map, ledger: Ledger) -> None:
    """Checks `contests` and `dissent`. The caller has checked that each task is listed once."""
    job = body["order"]["payload"]
    contests = body.get("contests", [])
    dissented = [task for task, reason in body["unsettled"] if reason == "dissent"]
    if not is_compared(job):
        unknown_if(contests or dissented or body["dissent"], "disputed tasks")
        return
    require(ascending(contest["task"] for contest in contests), "the contests do not ascend")
    results = {outcome["task"]: outcome_digest(outcome) for outcome in body["outcomes"]}
    for contest in contests:
        require(contest["task"] < job["tasks"], "a contest has an unknown task")
        _check_contest(contest, results.get(contest["task"]), job, ledger)

    require(dissented or not body["dissent"], "no task has the reason 'dissent'")
    revealed = defaultdict(set)
    for batch in body["dissent"]:
        leaves = batch["leaves"]
        check_signed(batch["statement"], "reveals", ledger.network)
        statement = {"job": cid_of(job), "count": len(leaves), "root": merkle_root(leaves)}
        require(batch["statement"]["payload"] == statement, "a dissent has other leaves")
        require(len(leaves) <= MAX_LEAVES, "a batch has too many reveals")
        require(ascending(leaf[:2] for leaf in leaves), "the reveals do not ascend")
        for task, _, _, outcome, _ in leaves:
            revealed[task].add(outcome)
    for task in dissented:
        require(len(revealed[task]) > 1, f"no two reveals of task {task} differ")


def check_outputs(outcome: Map) -> None:
    """Requires ascending plain paths."""
    paths = [output["path"] for output in outcome["outputs"]]
    require(ascending(paths), "the outputs do not ascend")
    for path in paths:
        require(is_plain_path(path), f"the output {path!r} is not a plain path")


def _check_contest(contest: Map, result: bytes | None, job: Map, ledger: Ledger) -> None:
    task = contest["task"]
    nodes = [claim["commit"]["statement"]["by"] for claim in contest["claims"]]
    require(ascending(nodes), "the claims do not ascend")
    claimed = {_check_claim(claim, task, job, ledger) for claim in contest["claims"]}
    require(result not in claimed, "a claim has the task's result")
    require(len(claimed) >= (1 if result else 2), "a contest shows no difference")
    digests = [outcome_digest(outcome) for outcome in contest["outcomes"]]
    require(ascending(digests), "the outcomes of a contest do not ascend")
    require(claimed.issuperset(digests), "nobody claimed an outcome of a contest")
    for outcome in contest["outcomes"]:
        found = (outcome["job"], outcome["task"], outcome["fingerprint"], "logs" in outcome)
        require(found == (cid_of(job), task, job["engine"], True), "an outcome is not the task's")
        check_outputs(outcome)


def _check_claim(claim: Map, task: int, job: Map, ledger: Ledger) -> bytes:
    """Returns the digest of the claimed outcome."""
    node = claim["commit"]["statement"]["by"]
    require(node in ledger.owners, "a claim has no known owner")
    for name, domain in (("commit", "commits"), ("reveal", "reveals")):
        statement, leaf, proof = (claim[name][field] for field in ("statement", "leaf", "proof"))
        check_signed(statement, domain, ledger.network)
        batch = statement["payload"]
        is_signed = is_included(leaf, proof, batch["root"]) and proof["size"] == batch["count"]
        require(is_signed and batch["count"] <= MAX_LEAVES, "a claim is not in its batch")
        about = (statement["by"], batch["job"], leaf[0])
        require(about == (node, cid_of(job), task), "a claim is about another task")
    _, attempt, _, outcome, salt = claim["reveal"]["leaf"]
    opened = [task, attempt, commitment(node, salt, outcome)]
    require(claim["commit"]["leaf"] == opened, "a claim's reveal does not match its commit")
    return bytes(outcome)
