"""Tests that Polity and the verifier written from its specification give the same answers."""

import json
import random
import stat
import subprocess
import sys
import zipfile
from pathlib import Path

import cbor2
import pytest
from both_verifiers import (
    DELETE,
    NETWORK,
    ROOT,
    compare,
    compare_zip,
    create_key,
    edit,
    edit_index,
    edit_item,
    flip,
    pick,
    released,
    released_study,
    second_answer,
    withheld,
    write_zip,
)
from forged_study import MEMBERS, NODES, OWNERS, STRANGER, ForgedStudy, replace

from tools.second_verifier.archive import read_files
from tools.second_verifier.encoding import base32, cbor, cid_text, file_cid, sha256, tagged_hash
from tools.second_verifier.tasks import LINUX_ENGINE
from tools.second_verifier.verdict import RefusalError

STEPS = ("cleaned", "fits", "figure", "segments")


@pytest.fixture(scope="module")
def intact_forged():
    return ForgedStudy(released_study())


@pytest.fixture
def study():
    return dict(released_study())


@pytest.fixture
def forged(intact_forged):
    return intact_forged.copy()


@pytest.fixture
def rng(request):
    return random.Random(request.node.name)


@pytest.fixture
def paper(tmp_path):
    return tmp_path / "paper.zip"


def increase(number, _):
    return number + 1


def reverse(items, _):
    return items[::-1]


def repeat_last(items, _):
    return [*items, items[-1]]


def as_linux(job, _):
    return job | {"kind": "linux", "engine": LINUX_ENGINE}


def lengthen_cbor(data, _):
    longer = data[:-32].replace(b"version\x01", b"version\x18\x01")
    return longer + sha256(longer)


def rows(table):
    """Names each case by its texts, so that a new row does not change the seeds of others."""
    cases = []
    for row in table:
        name = " ".join(item for item in row if isinstance(item, str))
        cases.append(pytest.param(*row, id=name.strip()))
    return cases


@pytest.mark.parametrize(
    ("network", "expected", "exit_code"),
    [(NETWORK, "witnessed", 0), (base32(bytes(32)), "another network", 123)],
)
def test_the_released_study_is_witnessed_only_on_its_network(paper, network, expected, exit_code):
    paper.write_bytes(released("v7dd813f/study")["paper.zip"])
    compare_zip(paper, network, expected)
    command = [sys.executable, "-m", "second_verifier", paper, "--genesis", network]
    result = subprocess.run(command, cwd=ROOT / "python/tools", capture_output=True, text=True)
    assert expected in result.stdout
    assert result.returncode == exit_code


def test_the_copies_are_witnessed_before_any_damage(paper, study, forged):
    compare(paper, study, NETWORK, "witnessed")
    compare(paper, *forged.publish(), "witnessed")


@pytest.mark.parametrize("size_bytes", [0, 1_048_577])
def test_files_have_the_cids_in_the_specification(size_bytes):
    page = (ROOT / "docs/reference/specification.md").read_text(encoding="utf-8")
    assert cid_text(file_cid(bytes(size_bytes))) in page


CERTIFICATE = "parts.*.finality.certificate"
NEW_KEY = "key_changes.0.payload.new"
OTHER_CID = file_cid(b"other")
# The files to choose a receipt from, the field, its change, the first repaired layer, the answer.
RECEIPT_DAMAGE = [
    ("", "seal.signature", flip, "checksum", "signature of the receipt"),
    ("", "colocated", [NODES[:2]], "checksum", "seal is for another receipt"),
    ("", "colocated", [NODES[:2]], "seal", "witnessed"),
    ("", "colocated", [[NODES[0], STRANGER]], "seal", "colocated pair is invalid"),
    ("", "colocated", [], "seal", "must be left out"),
    ("", "seal.by", NODES[0], "seal", "receipt does not act for the home"),
    ("", "surprise", 1, "checksum", "unknown"),
    ("", "cids", repeat_last, "checksum", "repeated"),
    ("", "cids", lambda cids, _: [*cids, OTHER_CID], "checksum", "unused"),
    ("", "unsettled", [[0, "expired"]], "seal", "exactly once"),
    ("cleaned/receipt", "tasks.0.1.0.0", "1958-1969.csv", "checksum", "must be omitted"),
    # Finality
    ("", f"{CERTIFICATE}.signatures.*.1", flip, "seal", "signature of a validator"),
    ("fits/witnesses", f"{CERTIFICATE}.signatures.-1.1", flip, "seal", "signature of a validator"),
    ("", f"{CERTIFICATE}.signatures.*", DELETE, "seal", "too few signatures"),
    ("", f"{CERTIFICATE}.signatures", repeat_last, "seal", "signers do not ascend"),
    ("", f"{CERTIFICATE}.signatures.-1.0", 5, "seal", "not a validator"),
    ("", f"{CERTIFICATE}.view", increase, "seal", "signature of a validator"),
    ("", f"{CERTIFICATE}.view", 0, "votes", "view is too low"),
    ("", f"{CERTIFICATE}.epoch", 3, "seal", "unknown epoch"),
    ("", f"{CERTIFICATE}.epoch", 1, "votes", "later than its epoch"),
    ("", "parts.*.finality.above", [], "seal", "for another header"),
    ("", "parts.*.finality.above.0.height", increase, "votes", "wrong height"),
    ("", "parts.*.header.time", increase, "votes", "wrong parent"),
    ("", "parts.*.header.network", flip, "chain", "from another network"),
    ("", "parts.*.header.validators", flip, "chain", "names other validators"),
    ("", "parts.*.header.tx_root", flip, "chain", "not in their block"),
    ("", "parts.*.inclusion.path.*", flip, "seal", "not in their block"),
    ("", "parts.*.inclusion.path", repeat_last, "seal", "not in their block"),
    ("", "parts.*.inclusion.index", increase, "seal", "not in their block"),
    ("", "parts.*.inclusion.size", increase, "seal", "not in their block"),
    # Validators and owners
    ("", "hand_overs.*.certificate.signatures.*.1", flip, "seal", "signature of a validator"),
    ("", "hand_overs.*.validators.-1", STRANGER, "seal", "uncertified validators"),
    ("", "hand_overs.0", DELETE, "seal", "wrong epoch"),
    ("", "hand_overs.1.header.height", 1, "votes", "heights do not ascend"),
    ("", "hand_overs.*.header.time", increase, "votes", "hand-overs conflict"),
    ("", "membership.block.1.signatures.*.1", flip, "seal", "signature of a validator"),
    ("", "membership.nodes.*.0.owner", STRANGER, "seal", "not in the ledger"),
    ("", "membership.nodes.*.0.owner", STRANGER, "block", "two owners"),
    ("", "membership.nodes.0.0.node", NODES[0], "block", "a founder's node"),
    ("", "membership.nodes", reverse, "seal", "members do not ascend"),
    ("", "key_changes", DELETE, "seal", "not signed by its author"),
    ("", "key_changes", repeat_last, "seal", "same key twice"),
    ("", "key_changes.0.signature", flip, "seal", "signature of the key change"),
    ("", "key_changes.0.by", STRANGER, "order", "another authorizer"),
    ("", f"{NEW_KEY}.signature", flip, "order", "signature of the new key"),
    ("", f"{NEW_KEY}.payload.owner", OWNERS[0], "table", "a stranger has changed"),
    # Orders and tables
    ("", "order.signature", flip, "batches", "signature of the job"),
    ("", "order.payload.program", OTHER_CID, "batches", "signature of the job"),
    ("", "order.payload.network", flip, "order", "order is for another network"),
    ("", "order.payload.owner", DELETE, "order", "owns no known node"),
    ("", "order.payload.expires", 0, "order", "expires before"),
    ("", "order.payload.verification.k", 0, "order", "out of range"),
    ("", "order.payload.placement", "sealed", "order", "sealed job has a first"),
    ("fits/receipt", "order.payload.verification.k", 3, "order", "too few attempts"),
    ("fits/receipt", "order.payload.tasks", increase, "checksum", "number of tasks"),
    ("fits/receipt", "order.payload.kind", "linux", "order", "several replicas"),
    ("figure/witnesses", "order.payload.kind", "linux", "order", "another engine"),
    ("figure/witnesses", "order.payload", as_linux, "order", "cannot be a witness"),
    ("", "args", repeat_last, "seal", "not the one in the order"),
    ("fits", "common.inputs.*.cid", OTHER_CID, "seal", "not the one in the order"),
    ("fits/receipt", "tasks.1.0", "degree=1", "table", "tasks share a name"),
    ("fits", "tasks.*.0", "..", "table", "not a plain name"),
    ("fits", "tasks.*.3.0.0", "1st", "table", "cannot name a parameter"),
    ("fits", "common.env", [["degree", "9"]], "table", "variables share a name"),
    ("fits", "common.literal_args", [1], "table", "literal arguments"),
    ("fits", "common.inputs", repeat_last, "table", "inputs share a name"),
    ("fits", "common.inputs.0.name", "../a", "table", "not a plain path"),
    ("fits", "common.inputs.0.name", "fit.py/a", "table", "below another input"),
    ("fits/receipt", "common.inputs.0.cid", OTHER_CID, "table", "missing or changed"),
    # Agreements and outcomes
    ("", "parts.*.home.signature", flip, "block", "signature of the agreements"),
    ("", "parts.*.home.by", STRANGER, "home", "agreements does not act for the home"),
    ("", "parts.*.home", DELETE, "block", "has not signed"),
    ("", "commits.*.4", flip, "home", "signature of the commits"),
    ("", "reveals.*.4", flip, "home", "signature of the reveals"),
    ("", "outcomes.*.o.2", increase, "seal", "not in their block"),
    ("", "outcomes.*.o.1", {"exit": 1}, "home", "signature of the commits"),
    ("", "commits.*.5.0.2", bytes(32), "batches", "does not match its commit"),
    ("", "reveals.*.5.0.3", bytes(32), "batches", "revealed another outcome"),
    ("", "reveals.*.5.0.4", bytes(32), "batches", "another set of commits"),
    ("", "reveals.*.5", repeat_last, "batches", "reveals do not ascend"),
    ("", "parts.*.reveals", repeat_last, "home", "two reveals"),
    ("", "parts.*.tasks", repeat_last, "home", "tasks of a part do not ascend"),
    ("", "parts.*.firsts.-1.0", STRANGER, "home", "did not compute"),
    ("", "parts", repeat_last, "seal", "in two parts"),
    ("", "outcomes", repeat_last, "seal", "not those of the agreed tasks"),
    ("fits/receipt", "parts.*.tasks.*.2.0", reverse, "batches", "set do not ascend"),
    ("figure", "outcomes.0.o.3.0.0", "z", "batches", "outputs do not ascend"),
    ("figure", "outcomes.0.o.3.0.0", "../a", "batches", "not a plain path"),
    ("figure/receipt", "cids.0", OTHER_CID, "batches", "differs from the signed result"),
    ("figure/receipt", "outcomes.0.o.1", "out_of_fuel", "batches", "agreed"),
    ("figure/receipt", "outcomes.0.o.1", {"trap": "misaligned"}, "batches", "agreed"),
    ("figure", "outcomes.0.o.1", {"trap": "surprise"}, "batches", "unknown"),
    ("figure", "outcomes.0.o.1.exit", 2**32, "batches", "unknown"),
    ("", "parts.*.tasks.*.3", [{"node": STRANGER, "reason": "surprise"}], "home", "unknown"),
    ("", "parts.*.tasks.*.3", [{"node": key, "reason": "lost"} for key in NODES], "home", "few"),
    # Segments
    ("segments/receipt", "added.*.tasks.0.inputs.0.cid", OTHER_CID, "table", "from its checkpoint"),
    ("segments/receipt", "added.*.args", repeat_last, "table", "from its checkpoint"),
    ("segments/receipt", "added.*.tasks.0.name", "other", "table", "continues no signed task"),
    ("segments/receipt", "outcomes.0.o.1", {"exit": 0}, "batches", "follows no checkpoint"),
    (
        "segments/receipt",
        "order.payload.terms.checkpoints.segments",
        2,
        "order",
        "too many segments",
    ),
    ("segments/receipt", "parts.1.additions.0.table", OTHER_CID, "home", "not the part's segments"),
    # Valid witnesses of another computation or outcome
    ("segments/witnesses", "outcomes.1.o.2", increase, "batches", "agreed"),
    ("figure/witnesses", "cids.0", OTHER_CID, "batches", "agreed"),
    ("fits/witnesses", "order.payload.seed", flip, "order", "agreed"),
    ("fits/witnesses", "order.payload.program", OTHER_CID, "order", "agreed"),
    ("fits/witnesses", "order.payload.limits.fuel", increase, "order", "agreed"),
    ("fits/witnesses", "order.payload.limits.wall_ms", increase, "order", "witnessed"),
    ("fits/witnesses", "tasks.*.3.0.1", "9", "table", "agreed"),
    ("fits/witnesses", "common.inputs.*.cid", OTHER_CID, "table", "agreed"),
    ("fits/receipt", "common.places", [{"name": "cleaned", "path": "a"}], "table", "agreed"),
    ("cleaned/witnesses", "common.literal_args", [1], "table", "agreed"),
]


@pytest.mark.parametrize(("prefix", "path", "change", "layer", "expected"), rows(RECEIPT_DAMAGE))
def test_damage_below_valid_signatures(paper, forged, rng, prefix, path, change, layer, expected):
    forged.keep_only(prefix.partition("/")[0] or rng.choice(STEPS))
    receipt = rng.choice(forged.receipts(prefix))
    edit(receipt, path, change, rng)
    forged.sign_from(layer, receipt)
    compare(paper, *forged.publish(), expected)


def degrees(**changes):
    return {"range": {"first": 1, "step": 1, "count": 4, "scale": 0, "width": 0} | changes}


@pytest.mark.parametrize(
    ("steps", "layer", "expected"),
    [
        ([degrees(count=3), {"row": ["4"]}], "table", "witnessed"),
        ([degrees(first=10, step=10, scale=1)], "table", "witnessed"),
        ([degrees()], "seal", "not the one in the order"),
        ([degrees(first=4, step=-1)], "table", "differs from the signed result"),
        ([degrees(width=2)], "table", "'degree=01/fit.csv' is missing"),
        ([degrees(count=3), {"row": ["3"]}], "table", "tasks share a name"),
        ([degrees(count=3), {"row": []}], "checksum", "one value for each name"),
        ([degrees(count=2**31)], "checksum", "number of tasks"),
    ],
)
def test_a_grid_in_place_of_rows(paper, forged, steps, layer, expected):
    forged.keep_only("fits")
    receipt = forged.decoded["study/fits/receipt.polity"]
    receipt.update(tasks=[["", [], None, []]], axes=[{"names": ["degree"], "steps": steps}])
    forged.sign_from(layer, receipt)
    compare(paper, *forged.publish(), expected)


GENESIS_DAMAGE = [
    ("founders.*.signature", flip, "signature of the founder"),
    ("founders", reverse, "founders do not ascend"),
    ("founders.0", DELETE, "not a founder's node"),
    ("params.rules", 1000, "unknown"),
]


@pytest.mark.parametrize(("path", "change", "expected"), rows(GENESIS_DAMAGE))
def test_an_invalid_genesis_with_the_trusted_hash(paper, study, rng, path, change, expected):
    forged = ForgedStudy(study, lambda genesis: edit(genesis, path, change, rng))
    compare(paper, *forged.publish(), expected)


# Each of five owners has one seat. The author owns HOME, and one owner has both MEMBERS.
A, B, C, HOME = NODES
# The figure's executors, and the extra fuel that each witness reports.
VOTES = [
    ([HOME], [], "author_only"),
    ([HOME], [(A, 0)], "agreed"),
    ([HOME], [(A, 0), (A, 0), (HOME, 0)], "agreed"),
    ([HOME], [(MEMBERS[0], 0), (MEMBERS[1], 0)], "agreed"),
    ([HOME], [(A, 0), (MEMBERS[0], 0)], "witnessed"),
    ([A], [], "agreed"),
    ([HOME, A], [(B, 1), (B, 0)], "agreed"),
    ([HOME, A], [(B, 1), (C, 2)], "agreed"),
    ([HOME, A], [(A, 1), (B, 2), (C, 3)], "agreed"),
    ([HOME, A], [(B, 1), (C, 1)], "agree on another outcome"),
    ([HOME, A], [(B, 1), (C, 2), (MEMBERS[1], 3)], "too many witnesses contradict"),
    ([HOME, A], [(B, 1), (C, 1), (MEMBERS[1], 0)], "witnessed"),
    ([HOME, A], [(STRANGER, 0)], "no known owner"),
    ([A, A], [], "two commits for one task"),
    (MEMBERS, [], "too few independent executors"),
]


@pytest.mark.parametrize(("executors", "witnesses", "expected"), VOTES)
def test_owners_support_and_dissent(paper, forged, executors, witnesses, expected):
    forged.keep_only("figure")
    twice, once = forged.receipts()
    del once["order"]["payload"]["terms"]

    def computed_by(nodes, extra_fuel):
        receipt = replace(once if len(nodes) == 1 else twice, {})
        for batch in receipt["commits"] + receipt["reveals"]:
            attempt = batch[5][0][1]
            batch[3] = nodes[attempt]
        del receipt["parts"][0]["firsts"]
        receipt["outcomes"][0]["o"][2] += extra_fuel
        forged.sign_from("order", receipt)
        return receipt

    forged.decoded["study/figure/receipt.polity"] = computed_by(executors, 0)
    repeated = [computed_by([node], extra_fuel) for node, extra_fuel in witnesses]
    forged.decoded["study/figure/witnesses.polity"][1] = repeated
    compare(paper, *forged.publish(), expected)


def test_a_former_validator_without_a_lasting_owner_leaves_doubt(paper, forged):
    for receipt in forged.receipts():
        receipt["membership"]["nodes"][0][0]["temporary"] = True
        forged.sign_from("block", receipt)
    compare(paper, *forged.publish(), "agreed")


FILE_DAMAGE = [
    ("raw/*", flip, "the input"),
    ("raw/*", DELETE, "the input"),
    ("*.py", flip, "the script"),
    ("*.py", DELETE, "the script"),
    ("*/monthly.csv", flip, "differs from the signed result"),
    ("*/fit.csv", DELETE, "is missing"),
    ("*.png", flip, "differs from the signed result"),
    ("*.png", DELETE, "is missing"),
    ("*/stdout/task", flip, "differs from the signed result"),
    ("*/.checkpoint", flip, "differs from the signed result"),
    ("*/.checkpoint", DELETE, "witnessed"),
    ("*/stderr", DELETE, "witnessed"),
    ("*/receipt.polity", DELETE, "is missing"),
    ("*/receipt.polity", lengthen_cbor, "not canonical"),
    ("*/witnesses.polity", lambda data, rng: data[:-1] + flip(data[-1:], rng), "checksum"),
    ("cleaned/witnesses.polity", DELETE, "agreed"),
    ("segments/witnesses.polity", DELETE, "agreed"),
    ("*/.polity/run", b"{}", "no valid field"),
    ("*/.polity/run", lambda data, _: data.replace(b"{", b'{"x":1,'), "other fields"),
    ("*/.polity/run", b'{"tasks": NaN}', "not a JSON value"),
    ("README.md", flip, "witnessed"),
]


@pytest.mark.parametrize(("pattern", "change", "expected"), rows(FILE_DAMAGE))
def test_a_changed_or_deleted_file(paper, study, rng, pattern, change, expected):
    edit_item(study, pick(study, pattern, rng), change, rng)
    compare(paper, study, NETWORK, expected)


@pytest.mark.parametrize(
    ("pattern", "expected"),
    [
        ("raw/*", "another version"),
        ("*.py", "another version"),
        ("*/fit.csv", "differs from the signed result"),
        ("*/receipt.polity", "is missing"),
        ("*/witnesses.polity", "agreed"),
    ],
)
def test_swapped_files(paper, study, rng, pattern, expected):
    first = pick(study, pattern, rng)
    second = pick([path for path in study if path != first], pattern, rng)
    study[first], study[second] = study[second], study[first]
    compare(paper, study, NETWORK, expected)


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("study/notes.txt", "witnessed"),
        ("study/venv/fit.py", "witnessed"),
        ("study/fits/venv/fit.py", "looks like the input"),
        ("study/old/1970-1979.csv", "looks like the input"),
        ("fits/degree=1/fit.csv", "looks like the input"),
        ("study/old/fits/degree=1/fit.csv", "witnessed"),
        ("study/fits/.polity/inputs/fit.py", "not a copy"),
        ("study/old/witnesses.polity", ".polity is missing"),
        ("study/FIT.py.", "could overwrite"),
        ("study/fit.py/a", "below a file"),
        ("study/../notes.txt", "unsafe path"),
    ],
)
def test_an_added_file(paper, study, path, expected):
    compare(paper, study | {path: b"other"}, NETWORK, expected)


@pytest.mark.parametrize(
    ("path", "change", "expected"),
    [
        ("raw/1970-1979.csv", DELETE, "witnessed"),
        ("raw/1970-1979.csv", flip, "not the withheld file"),
        ("fits/degree=1/fit.csv", DELETE, "witnessed"),
        ("fit.py", DELETE, "the script"),
    ],
)
def test_a_withheld_file(paper, study, rng, path, change, expected):
    edit_index(study, withheld=[withheld(path, file_cid(study[f"study/{path}"]))])
    edit_item(study, f"study/{path}", change, rng)
    compare(paper, study, NETWORK, expected)


@pytest.mark.parametrize(
    ("results", "expected"),
    [
        (["fits"], "witnessed"),
        ([], "agreed"),
        (["fits", "copy.csv"], "agreed"),
        (["raw"], "no step made"),
        (["../study"], "outside the study"),
    ],
)
def test_only_tasks_behind_the_results_count(paper, study, results, expected):
    del study["study/figure/witnesses.polity"]
    study["study/copy.csv"] = study["study/figure/table1.csv"]
    edit_index(study, results=results)
    compare(paper, study, NETWORK, expected)


@pytest.mark.parametrize(
    ("field", "value", "expected"),
    [
        ("external_attr", (stat.S_IFLNK | 0o777) << 16, "symbolic link"),
        ("extra", b"\x75\x70\x06\x00\x01\x00\x00\x00\x00a", "second name"),
        ("filename", "paper/other.txt", "cannot be read"),
        ("CRC", 0, "cannot be read"),
        ("file_size", 4, "declared size"),
    ],
)
def test_a_misleading_central_directory(paper, study, field, value, expected):
    write_zip(paper, study)
    with zipfile.ZipFile(paper, "a") as archive:
        archive.writestr("paper/notes.txt", b"notes", zipfile.ZIP_DEFLATED)
        setattr(archive.getinfo("paper/notes.txt"), field, value)
    compare_zip(paper, NETWORK, expected)


def test_the_zip_files_of_command_and_page_get_the_same_answers(tmp_path):
    script = [sys.executable, ROOT / "web/tests/zip_files.py", tmp_path]
    for path, is_valid, expected in json.loads(subprocess.check_output(script)):
        # The specification knows no code pages.
        if is_valid and "ß" not in expected:
            assert read_files(Path(path))[expected.removeprefix("a/").removeprefix("b/")] == b"text"
        else:
            with pytest.raises(RefusalError):
                read_files(Path(path))


def released_step(archive, directory):
    """A publication of one step, which withholds its program and inputs, and its network."""
    files = {"publication.json": b'{"format": 1, "title": "", "results": [], "attached": []}'}
    for path, content in released(archive).items():
        if path.startswith(f"{directory}/"):
            files[f"study/{path}"] = content
    receipt = cbor2.loads(files[f"study/{directory}/receipt.polity"][8:-32])
    cids = [receipt["order"]["payload"]["program"], *receipt["cids"]]
    edit_index(files, steps=[directory], withheld=[withheld(cid_text(cid), cid) for cid in cids])
    return files, base32(tagged_hash("polity genesis", cbor(receipt["genesis"])))


@pytest.mark.parametrize(
    ("archive", "directory", "expected"),
    [
        ("f90a517/owners", "out", "agreed"),
        ("v7dd813f/owners", "rotated", "agreed"),
        ("v7dd813f/owners", "sealed", "agreed"),
        ("v7dd813f/owners", "priced", "agreed"),
        ("v7dd813f/background", "out", "author_only"),
        ("v118a127/owners", "out", "agreed"),
        ("v118a127/background", "out", "author_only"),
    ],
)
def test_other_released_receipts(paper, archive, directory, expected):
    compare(paper, *released_step(archive, directory), expected)


def test_without_keys_only_linux_steps_need_no_network(paper):
    files, _ = released_step("v7dd813f/background", "out")
    compare(paper, files, None, "unpinned")
    compare(paper, files, None, "author_only", [create_key(paper.with_name("key"))])


@pytest.mark.parametrize(
    ("archive", "directory", "kind"),
    [
        ("v7dd813f/owners", "answer", "POLITYQ1"),
        ("v7dd813f/owners", "private", "kind"),
        ("f90a517/background", "out", "vouchers"),
    ],
)
def test_other_kinds_of_receipts_are_unknown(paper, study, archive, directory, kind):
    study["study/fits/receipt.polity"] = released(archive)[f"{directory}/receipt.polity"]
    check_unknown(paper, study, NETWORK, kind)


@pytest.mark.parametrize(
    ("path", "value", "kind"),
    [
        ("outcomes.-1.o.1", {"exit": 85}, "checkpoints that did not succeed"),
        ("hand_overs.0.header.proposer", None, "recovered"),
    ],
)
def test_unfinished_tasks_and_recoveries_are_unknown(paper, forged, rng, path, value, kind):
    receipt = forged.decoded["study/segments/receipt.polity"]
    edit(receipt, path, value, rng)
    forged.sign_from("table", receipt)
    check_unknown(paper, *forged.publish(), kind)


def test_a_name_that_is_not_utf8_is_unknown(paper, study):
    write_zip(paper, study | {"study/caf?.txt": b""})
    paper.write_bytes(paper.read_bytes().replace(b"caf?.txt", b"caf\xe9.txt"))
    assert second_answer(paper, NETWORK).startswith("unknown")


def check_unknown(paper, files, network, kind):
    write_zip(paper, files)
    answer = second_answer(paper, network)
    assert answer.startswith("unknown")
    assert kind in answer
