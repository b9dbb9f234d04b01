"""Tests both verifiers on confirmations of the released study, which OpenSSH signs."""

import base64
import json
import random
import subprocess
import sys

import pytest
from both_verifiers import (
    DELETE,
    NETWORK,
    ROOT,
    compare,
    create_key,
    edit,
    edit_index,
    flip,
    released_study,
    ssh_signature,
    write_zip,
)
from forged_study import OWNERS, ForgedStudy

from tools.second_verifier.encoding import CID_TAG, Cid, base32, decode_file, file_cid
from tools.second_verifier.reader import INCLUDED, result_digest
from tools.second_verifier.receipt import Receipt
from tools.second_verifier.tasks import LINUX_ENGINE, Task

STEPS = ("figure", "segments")
OTHER_DIGEST = base32(bytes(32))
UNPINNED = "unpinned"


def statement_of(files, network=NETWORK):
    """What a rerun would write. Polity accepts it only if it computes the same digests."""
    steps = []
    for step in STEPS:
        receipt = Receipt(decode_file(files[f"study/{step}/receipt.polity"], b"POLITYR2"), network)
        repeated = []
        for index, task in enumerate(receipt.tasks):
            key = base32(task.key(receipt.job))
            result = base32(result_digest(receipt.job, task, receipt.outcomes[index]))
            repeated.append({"task": task.name, "key": key, "result": result})
        steps.append(
            {"step": step, "wrote": [], "repeated": repeated, "not_repeated": [], "not_run": 0}
        )
    remarks = {"meaning": [], "date": "", "polity": "", "processor": "", "sample": False}
    return {"format": "polity confirmation 1", **remarks, "steps": steps, "environments": []}


def encoded(statement):
    return json.dumps(statement, indent=2).encode() + b"\n"


@pytest.fixture
def study():
    """Only two steps, which is quicker to verify. The others' results become raw data."""
    files = {}
    for path, content in released_study().items():
        if ".polity" not in path or path.split("/")[1] in STEPS:
            files[path] = content
    edit_index(files, steps=STEPS)
    return files


@pytest.fixture
def key(tmp_path):
    return create_key(tmp_path / "key")


@pytest.fixture
def check(tmp_path, study, key):
    """Gives both verifiers a confirmation and a key, and by default no network's hash."""

    def compare_with(content, expected, signature=None, signers=key, network=None, files=study):
        given = tmp_path / "rerun.json"
        given.write_bytes(content)
        (tmp_path / "rerun.json.sig").write_bytes(signature or ssh_signature(content, key))
        compare(tmp_path / "paper.zip", files, network, expected, [signers], [given])

    return compare_with


@pytest.mark.parametrize("kind", ["ed25519", "rsa", "ecdsa", "ecdsa -b 384", "ecdsa -b 521"])
def test_every_kind_of_key_confirms_only_what_it_signed(tmp_path, study, check, kind):
    key = create_key(tmp_path / "other", kind)
    content = encoded(statement_of(study))
    signature = ssh_signature(content, key)
    check(content, "confirmed", signature, key)
    check(content + b" ", UNPINNED, signature, key)


def test_a_signature_that_does_not_hold_confirms_nothing(tmp_path, study, key, check):
    content = encoded(statement_of(study))
    signature = ssh_signature(content, key)
    check(content, "confirmed", ssh_signature(content, key, "-Ohashalg=sha256"))
    check(content, "confirmed", signature.replace(b"\n", b" \r\n\r\n"))
    check(content.replace(b"\n", b"\r\n"), UNPINNED, signature)
    check(content, UNPINNED, ssh_signature(content, key, namespace="file"))
    check(content, UNPINNED, ssh_signature(content, create_key(tmp_path / "stranger")))
    first, *lines, last = signature.splitlines(keepends=True)
    blob = base64.b64decode(b"".join(lines))
    for damaged in [blob[:-1], blob + b"\0", blob[:-64] + flip(blob[-64:], random.Random(0))]:
        text = base64.b64encode(damaged)
        lines = [text[start : start + 70] + b"\n" for start in range(0, len(text), 70)]
        check(content, UNPINNED, b"".join([first, *lines, last]))


STATEMENT_DAMAGE = [
    ("surprise", 1, "confirmed"),
    ("format", "polity confirmation 2", UNPINNED),
    ("sample", DELETE, UNPINNED),
    ("steps.0.repeated.0.key", OTHER_DIGEST, UNPINNED),
    ("steps.0.repeated.0.result", OTHER_DIGEST, UNPINNED),
    ("steps.1.repeated.0", DELETE, UNPINNED),
    ("steps.0", lambda step, _: step | {"not_repeated": step["repeated"]}, UNPINNED),
    ("steps.0.repeated", lambda one, _: [*one, one[0] | {"result": OTHER_DIGEST}, *one], UNPINNED),
]


@pytest.mark.parametrize(("path", "change", "expected"), STATEMENT_DAMAGE)
def test_a_signed_statement_must_have_every_result(study, check, path, change, expected):
    statement = statement_of(study)
    edit(statement, path, change, None)
    check(encoded(statement), expected)


def test_a_confirmation_is_weaker_than_witnesses_and_stronger_than_agreement(study, check):
    statement = statement_of(study)
    check(encoded(statement), "witnessed", network=NETWORK)
    unwitnessed = {path: data for path, data in study.items() if "figure/witnesses" not in path}
    check(encoded(statement), "confirmed", network=NETWORK, files=unwitnessed)
    del statement["steps"][0]
    check(encoded(statement), "agreed", network=NETWORK, files=unwitnessed)


def test_beside_a_confirmation_the_witnesses_of_a_dominated_ledger_do_not_count(
    tmp_path, study, check
):
    forged = ForgedStudy(study)
    for receipt in forged.receipts():
        receipt["membership"]["nodes"][0][0]["owner"] = OWNERS[0]
        forged.sign_from("block", receipt)
    files, network = forged.publish()
    compare(tmp_path / "paper.zip", files, network, "witnessed")
    statement = statement_of(files, network)
    check(encoded(statement), "confirmed", network=network, files=files)
    del statement["steps"][0]
    check(encoded(statement), "agreed", network=network, files=files)


def test_an_included_confirmation_needs_the_readers_key(tmp_path, study, key):
    content = encoded(statement_of(study))
    study[f"{INCLUDED}/a.json"] = content
    study[f"{INCLUDED}/a.json.sig"] = ssh_signature(content, key)
    paper = tmp_path / "paper.zip"
    compare(paper, study, None, UNPINNED)
    allowed = tmp_path / "allowed_signers"
    allowed.write_text(f'# Editors\neditor@example.org namespaces="polity" {key.read_text()}')
    compare(paper, study, None, "confirmed", [allowed])
    compare(paper, study, OTHER_DIGEST, "another network", [allowed])
    allowed.write_text(f'editor@example.org namespaces="git" {key.read_text()}')
    assert run_second_verifier(paper, "--signers", allowed).startswith("unknown")

    study[f"{INCLUDED}/b.json"] = content
    write_zip(paper, study)
    verdict, note = run_second_verifier(paper, "--signers", key).splitlines()
    assert verdict.startswith("confirmed")
    assert note.startswith("'b.json' confirms nothing")


def run_second_verifier(*arguments):
    command = [sys.executable, "-m", "second_verifier", *arguments]
    return subprocess.run(command, cwd=ROOT / "python/tools", capture_output=True, text=True).stdout


def test_the_specification_has_these_digests(study):
    page = (ROOT / "docs/reference/specification.md").read_text(encoding="utf-8")
    assert statement_of(study)["steps"][0]["repeated"][0]["result"] in page

    lock = "bafkreialqp4xhcf2is2o4dqmmce7llklr5gwtrgdpmm5t4reeyx4y3yyhy"
    program = Cid(CID_TAG, b"\0" + base64.b32decode(lock[1:].upper() + "======"))
    job = {"kind": "linux", "program": program, "engine": LINUX_ENGINE, "seed": bytes(32)}
    job["limits"] = {"output_bytes": 2**34}
    table = {"args": ["sort", "-o", "b.txt", "a.txt"]}
    table["common"] = {"env": [["POLITY_RECORDED_IN", ""]]}
    inputs = [{"name": "a.txt", "cid": file_cid(b"2\n1\n")}]
    task = Task(None, table, {"name": "", "inputs": inputs, "stdin": None})
    outputs = [{"path": "b.txt", "cid": file_cid(b"1\n2\n"), "size_bytes": 4}]
    result = result_digest(job, task, {"end": {"exit": 0}, "outputs": outputs})
    assert all(text in page for text in [lock, *map(base32, [LINUX_ENGINE, task.key(job), result])])
