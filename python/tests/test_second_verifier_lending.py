"""Tests that both verifiers give the same answers about jobs that ran at lenders."""

import json
import random

import pytest
from both_verifiers import (
    DELETE,
    ROOT,
    compare,
    compare_zip,
    create_key,
    edit,
    flip,
    released_study,
    ssh_signature,
)
from forged_study import MEMBERS, NODES, STRANGER, ForgedStudy, replace, sign

from tools.second_verifier.body import Unpacker, commitment, outcome_digest
from tools.second_verifier.encoding import base32, cid_of, file_cid, merkle_root
from tools.second_verifier.reader import result_digest
from tools.second_verifier.tasks import ENGINES, LINUX_ENGINE

STEP = "cleaned"
RECEIPT = f"study/{STEP}/receipt.polity"
OTHER_CID = file_cid(b"other")
KINDS = ("linux", "image")


@pytest.fixture(scope="module")
def intact_forged():
    forged = ForgedStudy(released_study(), lambda genesis: genesis["params"].update(rules=11))
    forged.keep_only(STEP)
    witnesses = f"study/{STEP}/witnesses.polity"
    del forged.files[witnesses], forged.decoded[witnesses]
    return forged


@pytest.fixture
def paper(tmp_path):
    return tmp_path / "paper.zip"


def lend(intact_forged, kind):
    """Turns the step into a lent one, whose lenders agree on all tasks."""
    forged = intact_forged.copy()
    receipt = forged.decoded[RECEIPT]
    job = receipt["order"]["payload"]
    job.update(kind=kind, engine=ENGINES[kind][-1], terms={"borrows": True})
    for outcome in receipt["outcomes"]:
        outcome["l"] = []
    for part in receipt["parts"]:
        part.pop("firsts", None)
        for task in part["tasks"]:
            task[3] = []
    forged.sign_from("table", receipt)
    return forged, receipt


def claim(forged, node, outcome):
    salt = bytes(16)
    digest = outcome_digest(outcome)
    leaves = {
        "commit": [outcome["task"], 9, commitment(node, salt, digest)],
        "reveal": [outcome["task"], 9, bytes(32), digest, salt],
    }
    proven = {}
    for name, leaf in leaves.items():
        payload = {"job": outcome["job"], "count": 1, "root": merkle_root([leaf])}
        statement = {"payload": payload, "by": node}
        sign(statement, f"{name}s", forged.network)
        proof = {"index": 0, "size": 1, "path": []}
        proven[name] = {"statement": statement, "leaf": leaf, "proof": proof}
    return proven


def contest(forged, outcomes_by_node):
    outcomes = list(outcomes_by_node.values())
    return {
        "task": outcomes[0]["task"],
        "claims": [claim(forged, *side) for side in sorted(outcomes_by_node.items())],
        "outcomes": sorted(outcomes, key=outcome_digest),
    }


def differ(intact_forged, kind="linux"):
    """A member is outvoted in the first task, and one more task does not repeat."""
    forged, receipt = lend(intact_forged, kind)
    job = receipt["order"]["payload"]
    extra = job["tasks"]
    job["tasks"] += 1
    receipt["tasks"].append(["extra", [], None, []])
    receipt["unsettled"] = [[extra, "dissent"]]
    forged.sign_from("table", receipt)
    result = Unpacker(receipt).body["outcomes"][0]
    other = result | {"stdout": OTHER_CID}
    sides = {NODES[1]: result | {"task": extra}, NODES[2]: other | {"task": extra}}
    receipt["contests"] = [contest(forged, {MEMBERS[0]: other}), contest(forged, sides)]
    for side in receipt["contests"][1]["claims"]:
        reveal = replace(side["reveal"], {})
        receipt["dissent"].append({"statement": reveal["statement"], "leaves": [reveal["leaf"]]})
    forged.sign_from("seal", receipt)
    return forged, receipt


def test_a_publication_of_real_lenders_is_agreed(paper):
    """It has a Linux step with logs and a task that did not repeat, and an image."""
    paper.write_bytes((ROOT / "web/tests/lent.zip").read_bytes())
    compare_zip(paper, "34eetmc2uxjtpejmd7heschwnmefw7u2g5cxg3orda5el3mmdxha", "agreed")
    compare_zip(paper, None, "unpinned")


@pytest.mark.parametrize("kind", KINDS)
def test_lenders_give_agreed_only_with_the_networks_hash(paper, intact_forged, kind):
    for forged, _ in (lend(intact_forged, kind), differ(intact_forged, kind)):
        files, network = forged.publish()
        compare(paper, files, network, "agreed")
        compare(paper, files, None, "unpinned")


@pytest.mark.parametrize("kind", KINDS)
def test_no_lender_signs_stderr_or_logs(paper, intact_forged, kind):
    forged, receipt = lend(intact_forged, kind)
    receipt.setdefault("common", {})["env"] = [["POLITY_LOGS", "~log:~more"]]
    for outcome in receipt["outcomes"]:
        outcome["l"] = ["~log", "~more"]
    forged.sign_from("table", receipt)
    _, _, _, outputs, _, _ = last = receipt["outcomes"][-1]["o"]
    receipt["cids"].append(OTHER_CID)
    last[5] = len(receipt["cids"]) - 1
    forged.sign_from("seal", receipt)
    compare(paper, *forged.publish(), "agreed")

    outputs.append(["~log/a.txt", last[5], 5])
    forged.sign_from("seal", receipt)
    compare(paper, *forged.publish(), "agreed")

    outputs[-1][0] = "~logarithm"
    forged.sign_from("seal", receipt)
    compare(paper, *forged.publish(), "not in their block")


JOB = "order.payload"
CLAIM = "contests.0.claims.0"
# The field, its change, the first repaired layer, and the answer.
AGREED_DAMAGE = [
    ("outcomes.0.l", ["a"], "batches", "other logs"),
    ("outcomes.0.l", DELETE, "batches", "other logs"),
    (f"{JOB}.terms", DELETE, "table", "several replicas"),
    (f"{JOB}.kind", DELETE, "table", "another engine"),
    (f"{JOB}.kind", "image", "table", "another engine"),
    (f"{JOB}.engine", LINUX_ENGINE, "table", "agreed"),
    (f"{JOB}.placement", "sealed", "table", "is sealed or has a price"),
    (f"{JOB}.terms.price", 5, "table", "is sealed or has a price"),
    ("parts.0.tasks.0.3", [{"node": STRANGER, "reason": "busy"}], "home", "lenders were drawn"),
    ("parts.0.tasks.0.4", True, "home", "unknown"),
]
DIFFERENCE_DAMAGE = [
    ("contests", DELETE, "seal", "agreed"),
    ("contests.0.outcomes", [], "seal", "agreed"),
    ("contests.0.outcomes.0.stderr", OTHER_CID, "seal", "agreed"),
    ("contests.0.outcomes.0.fuel", 1, "seal", "nobody claimed"),
    ("contests", lambda contests, _: contests[::-1], "seal", "contests do not ascend"),
    ("contests.0.task", 1, "seal", "about another task"),
    ("contests.1.task", 99, "seal", "unknown task"),
    ("contests.1.claims", lambda claims, _: claims[::-1], "seal", "claims do not ascend"),
    (
        "contests.1.outcomes",
        lambda outcomes, _: outcomes[::-1],
        "seal",
        "of a contest do not ascend",
    ),
    ("contests.1.claims.0", DELETE, "seal", "shows no difference"),
    (f"{CLAIM}.commit.statement.signature", flip, "seal", "signature of the commits"),
    (f"{CLAIM}.reveal.statement.signature", flip, "seal", "signature of the reveals"),
    (f"{CLAIM}.reveal.leaf.3", flip, "seal", "not in its batch"),
    ("dissent.0", DELETE, "seal", "no two reveals"),
    ("dissent.0.leaves.0.3", flip, "seal", "dissent has other leaves"),
    ("dissent.0.statement.signature", flip, "seal", "signature of the reveals"),
    ("unsettled.0.1", "cancelled", "seal", "no task has the reason"),
    ("unsettled.0.1", "undecided", "seal", "unknown"),
]


@pytest.mark.parametrize(
    ("prepare", "path", "change", "layer", "expected"),
    [
        pytest.param(prepare, *row, id=f"{row[0]} {row[3]}")
        for prepare, table in ((lend, AGREED_DAMAGE), (differ, DIFFERENCE_DAMAGE))
        for row in table
    ],
)
def test_a_changed_lent_receipt(paper, intact_forged, prepare, path, change, layer, expected):
    forged, receipt = prepare(intact_forged, "linux")
    edit(receipt, path, change, random.Random(path))
    forged.sign_from(layer, receipt)
    compare(paper, *forged.publish(), expected)


def test_only_a_members_other_result_is_a_difference(paper, intact_forged):
    forged, receipt = lend(intact_forged, "linux")
    result = Unpacker(receipt).body["outcomes"][0]
    other = result | {"stdout": OTHER_CID}
    without_logs = {field: value for field, value in other.items() if field != "logs"}
    for node, outcome, expected in [
        (MEMBERS[0], other | {"logs": ["a"]}, "agreed"),
        (MEMBERS[0], without_logs, "not the task's"),
        (MEMBERS[0], result | {"stderr": OTHER_CID}, "has the task's result"),
        (MEMBERS[0], other | {"job": cid_of("other")}, "about another task"),
        (STRANGER, other, "no known owner"),
    ]:
        receipt["contests"] = [contest(forged, {node: outcome})]
        forged.sign_from("seal", receipt)
        compare(paper, *forged.publish(), expected)


def test_a_webassembly_outcome_has_no_logs(paper, intact_forged):
    forged = intact_forged.copy()
    receipt = forged.decoded[RECEIPT]
    receipt["outcomes"][0]["l"] = []
    forged.sign_from("batches", receipt)
    compare(paper, *forged.publish(), "other logs")


@pytest.mark.parametrize(("kind", "expected"), [("linux", "confirmed"), ("image", "agreed")])
def test_a_confirmation_counts_for_no_image(paper, intact_forged, kind, expected):
    forged, receipt = lend(intact_forged, kind)
    job = receipt["order"]["payload"]
    unpacked = Unpacker(receipt)
    repeated = []
    for task, outcome in zip(unpacked.tasks, unpacked.body["outcomes"], strict=True):
        result = base32(result_digest(job, task, outcome))
        repeated.append({"task": task.name, "key": base32(task.key(job)), "result": result})
    statement = json.loads((ROOT / "web/tests/recorded-rerun.json").read_bytes())
    statement["steps"] = [statement["steps"][0] | {"repeated": repeated}]
    given = paper.with_name("rerun.json")
    given.write_text(json.dumps(statement))
    key = create_key(paper.with_name("editor"))
    paper.with_name("rerun.json.sig").write_bytes(ssh_signature(given.read_bytes(), key))
    compare(paper, *forged.publish(), expected, [key], [given])
