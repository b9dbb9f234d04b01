"""Tests that both verifiers give the same answers about Linux tasks that labs have repeated."""

import random

import pytest
from both_verifiers import ROOT, compare, compare_zip, flip, released_study
from forged_study import ForgedStudy

from tools.second_verifier.encoding import file_cid
from tools.second_verifier.tasks import ENGINES

STEP = "study/cleaned"
RECEIPT, LABS = f"{STEP}/receipt.polity", f"{STEP}/.polity/labs.polity"
OTHER_CID = file_cid(b"other")


def as_lent(forged, receipt, kind="linux"):
    job = receipt["order"]["payload"]
    job.update(kind=kind, engine=ENGINES[kind][-1], terms={"borrows": True})
    for outcome in receipt["outcomes"] if job["verification"]["k"] > 1 else ():
        outcome["l"] = []
    for part in receipt["parts"]:
        part.pop("firsts", None)
        for task in part["tasks"]:
            task[3] = []
    forged.sign_from("table", receipt)


def network_named(name):
    """Two lenders ran each task, and one more lab repeated it. The keys are always the same."""

    def change(genesis):
        genesis["params"]["rules"] = 11
        genesis["name"] = name

    forged = ForgedStudy(released_study(), change)
    forged.keep_only("cleaned")
    for receipt in forged.receipts():
        as_lent(forged, receipt)
    del forged.files[f"{STEP}/witnesses.polity"]
    forged.decoded[LABS] = forged.decoded.pop(f"{STEP}/witnesses.polity")
    return forged


@pytest.fixture(scope="module")
def networks():
    return network_named("labs"), network_named("laptop")


@pytest.fixture
def forged(networks):
    return networks[0].copy()


@pytest.fixture
def paper(tmp_path):
    return tmp_path / "paper.zip"


def test_a_publication_of_real_labs_is_confirmed(paper):
    """A laptop recorded its steps, and one lab was outvoted."""
    paper.write_bytes((ROOT / "web/tests/labs.zip").read_bytes())
    compare_zip(paper, "2gv7t47nqnsldnrl7seurmj4torcgxnyui47gbubathxyzusdsia", "confirmed")
    compare_zip(paper, None, "unpinned")


def test_lenders_and_labs_of_one_network_add_up(paper, forged):
    files, network = forged.publish()
    compare(paper, files, network, "confirmed")
    compare(paper, files, None, "unpinned")
    del files[LABS]
    compare(paper, files, network, "agreed")


def test_the_keys_of_labs_count_for_nothing_in_a_laptops_network(paper, forged, networks):
    laptop = networks[1]
    forged.decoded[RECEIPT] = laptop.decoded[RECEIPT]
    files, network = forged.publish()
    # The only lab that repeated the tasks is the author.
    compare(paper, files, network, "author_only")
    # A reader who trusts the laptop counts its lenders, and no labs.
    compare(paper, files, laptop.publish()[1], "agreed")


def test_a_receipt_of_another_network_is_no_lab(paper, forged, networks):
    forged.decoded[LABS][1] = networks[1].decoded[LABS][1]
    compare(paper, *forged.publish(), "another network")


@pytest.mark.parametrize(("is_stderr", "expected"), [(False, "agreed"), (True, "confirmed")])
def test_labs_must_print_the_same_but_not_to_stderr(paper, forged, is_stderr, expected):
    for receipt in forged.decoded[LABS][1]:
        # Both streams were empty, and a receipt lists its CIDs in the order of their use.
        empty = receipt["outcomes"][0]["o"][4]
        receipt["cids"].insert(empty + is_stderr, OTHER_CID)
        for outcome in receipt["outcomes"]:
            outcome["o"][4:] = [empty, empty + 1]
            for file in outcome["o"][3]:
                file[1] += file[1] > empty
        forged.sign_from("batches", receipt)
    compare(paper, *forged.publish(), expected)


@pytest.mark.parametrize(
    "change", [{"seed": bytes([1]) * 32}, {"program": OTHER_CID}, {"engine": ENGINES["linux"][0]}]
)
def test_labs_that_ran_another_task_confirm_nothing(paper, forged, change):
    for receipt in forged.decoded[LABS][1]:
        receipt["order"]["payload"].update(change)
        forged.sign_from("table", receipt)
    compare(paper, *forged.publish(), "agreed")


def test_labs_of_other_tasks_do_not_put_a_laptops_step_into_their_network(paper, forged, networks):
    forged.decoded[RECEIPT] = networks[1].decoded[RECEIPT]
    for receipt in forged.decoded[LABS][1]:
        receipt["order"]["payload"]["seed"] = bytes([1]) * 32
        forged.sign_from("table", receipt)
    compare(paper, *forged.publish(), "network")


def test_only_linux_jobs_may_be_in_the_file(paper, forged):
    as_lent(forged, forged.decoded[LABS][1][0], "image")
    compare(paper, *forged.publish(), "labs repeat only Linux jobs")


def test_labs_confirm_no_image(paper, forged):
    as_lent(forged, forged.decoded[RECEIPT], "image")
    compare(paper, *forged.publish(), "agreed")


def test_a_damaged_file_of_labs_fails(paper, forged):
    files, network = forged.publish()
    files[LABS] = flip(files[LABS], random.Random(0))
    compare(paper, files, network, "labs.polity")
