"""Tests both verifiers on grids, reused results and joined tables."""

import json
import os
import random
import shutil
import subprocess
import zipfile

import cbor2
import pytest
from both_verifiers import (
    DELETE,
    NETWORK,
    ROOT,
    compare,
    edit,
    edit_index,
    edit_item,
    flip,
    pick,
    released_study,
    withheld,
)

from tools.second_verifier.encoding import base32, cid_text, file_cid, tagged_hash
from tools.second_verifier.grid import expand_rows

RUN = "reused/.polity/run"
COLLECTED = "reused/.polity/collected"
VALID = "author_only"
LONG = "e" * 120
CYCLES = "run cycles.wasm --input a.csv"
COMMANDS = [
    f"{CYCLES} --param x=1,2,a --collect printed.txt -o first",
    f"{CYCLES} --param x=1,a,3 --collect table.csv=a-periodogram.csv --collect-header -o reused",
    f"{CYCLES} --env x=2 -o renamed",
    f'run cycles.wasm --each a.csv --param x=-0.25..0:0.25,y=a,b"c,{LONG} '
    "--collect braces.json={y}.json -o grid",
    "publish printed.txt table.csv braces.json first reused renamed grid -o paper.zip --yes",
]


@pytest.fixture(scope="module")
def published(node, tmp_path_factory):
    """The files of a publication that today's program writes, and its network."""
    directory = tmp_path_factory.mktemp("study")
    shutil.copy(ROOT / "crates/cli/src/commands/demo/cycles.wasm", directory)
    shutil.copy(ROOT / "examples/data/EWR-2013-W02.csv", directory / "a.csv")
    for command in COMMANDS:
        arguments = [os.environ["POLITY"], *command.split()]
        subprocess.run(arguments, cwd=directory, check=True, timeout=300)
    with zipfile.ZipFile(directory / "paper.zip") as paper:
        files = {name.removeprefix("paper/"): paper.read(name) for name in paper.namelist()}
    # This file is most of the publication, and neither verifier checks it.
    del files["verify.html"]
    return files, base32(tagged_hash("polity genesis", files["genesis.polity"]))


@pytest.fixture
def paper(tmp_path):
    return tmp_path / "paper.zip"


def collect(study, step, **fields):
    record = {"header": False, "tasks": [], **fields}
    study[f"study/{step}/.polity/collected"] = json.dumps([record]).encode()


def test_axes_give_the_rows_that_polity_lists(published):
    # Polity signs axes only for thousands of tasks, which would take too long here.
    files, _ = published
    listed = cbor2.loads(files["study/grid/receipt.polity"][8:-32])["tasks"]
    numbers = {"first": -25, "step": 25, "count": 2, "scale": 2, "width": 0}
    axes = [
        {"names": ["x"], "steps": [{"range": numbers}]},
        {"names": ["y"], "steps": [{"row": [text]} for text in ("a", 'b"c', LONG)]},
    ]
    rows = expand_rows({"tasks": [{"name": "a.csv", "params": [["each", "a.csv"]]}], "axes": axes})
    assert rows == [{"name": name, "params": params} for name, _, _, params in listed]


def test_reused_results_and_joined_tables(paper, published):
    files, network = published
    assert b'"known"' in files[f"study/{RUN}"]
    assert b'[[1,"a.csv"]]' in files["study/renamed/.polity/run"]
    compare(paper, files, network, VALID)


@pytest.mark.parametrize(
    ("pattern", "change", "expected"),
    [
        ("reused/x=1/a.json", flip, "differs from the signed result"),
        ("reused/.polity/receipts/*", DELETE, "has no receipt"),
        ("reused/receipt.polity", DELETE, "have no receipt"),
        ("table.csv", flip, "differs from the joined results"),
        ("table.csv", DELETE, "no step made"),
    ],
)
def test_a_changed_or_deleted_file(paper, published, pattern, change, expected):
    files, network = published
    files = dict(files)
    rng = random.Random(0)
    edit_item(files, pick(files, pattern, rng), change, rng)
    compare(paper, files, network, expected)


@pytest.mark.parametrize(
    ("file", "field", "change", "expected"),
    [
        (RUN, "known.0.surprise", 1, "no valid field"),
        (RUN, "known.0.tasks.0.0", 3, "have no receipt"),
        (RUN, "known.0.tasks.0.0", 1, "signed name of another task"),
        (RUN, "known.0.tasks.0.1", "../first/x=1", "cannot name a task"),
        ("renamed/.polity/run", "known.0.tasks", [[9, "b"], [1, "a.csv"], [0, "a.csv"]], VALID),
        (COLLECTED, "0.header", False, "differs from the joined results"),
        (COLLECTED, "0.tasks", ["x=1", "x=1", "other", "x=a", "x=3"], VALID),
        (COLLECTED, "0.file", None, VALID),
        (COLLECTED, "0.file", "../a.csv", "differs from the joined results"),
        (COLLECTED, "0.file", "../printed.txt", "no step made"),
        (COLLECTED, "0.surprise", 1, VALID),
    ],
)
def test_a_changed_record(paper, published, file, field, change, expected):
    files, network = published
    record = json.loads(files[f"study/{file}"])
    edit(record, field, change, None)
    compare(paper, files | {f"study/{file}": json.dumps(record).encode()}, network, expected)


def test_a_moved_table_must_be_visible(paper, published):
    files, network = published
    files = dict(files)
    files["study/.table.csv"] = files.pop("study/table.csv")
    edit_index(files, results=[".table.csv"])
    compare(paper, files, network, "no step made")


def test_braces_stand_for_the_name_in_the_step(paper, published):
    files, network = published
    files = dict(files)
    hidden = "study/renamed/.polity"
    files[f"{hidden}/run"] = files[f"{hidden}/run"].replace(b"a.csv", b"a")
    files[f"{hidden}/stdout/a"] = files.pop(f"{hidden}/stdout/a.csv")
    files["study/joined.json"] = files["study/renamed/a.json"]
    collect(files, "renamed", file="../joined.json", output="{}.json", tasks=["a"])
    compare(paper, files, network, VALID)


# The tests below add records to the released study, whose tasks can have different verdicts.


@pytest.mark.parametrize("is_withheld", [False, True])
def test_a_table_has_the_weakest_verdict_behind_its_tasks(paper, is_withheld):
    study = dict(released_study())
    collect(study, "fits", file="../all.csv", output="fit.csv", tasks=["degree=2", "degree=1"])
    table = study["study/fits/degree=2/fit.csv"] + study["study/fits/degree=1/fit.csv"]
    if is_withheld:
        edit_index(study, withheld=[withheld("all.csv", file_cid(table))])
    else:
        study["study/all.csv"] = table
    edit_index(study, results=["all.csv"])
    del study["study/figure/witnesses.polity"]
    compare(paper, study, NETWORK, "witnessed")
    del study["study/cleaned/witnesses.polity"]
    compare(paper, study, NETWORK, "agreed")


@pytest.mark.parametrize(
    ("path", "expected"),
    [("raw/1970-1979.csv", "author_only"), ("fits/degree=1/fit.csv", "witnessed")],
)
def test_an_unjoined_input_without_a_link_rests_on_the_author(paper, path, expected):
    study = dict(released_study())
    collect(study, "segments", content=cid_text(file_cid(study[f"study/{path}"])))
    compare(paper, study, NETWORK, expected)


@pytest.mark.parametrize(
    ("source", "name", "expected"),
    [("fits", "degree=1", "witnessed"), ("cleaned", "7", "different programs or scripts")],
)
def test_reused_results_need_the_same_script(paper, source, name, expected):
    study = dict(released_study())
    job = study[f"study/{source}/.polity/job"].decode().strip()
    study[f"study/fits/.polity/receipts/{job}.polity"] = study[f"study/{source}/receipt.polity"]
    study["study/fits/7/monthly.csv"] = study["study/cleaned/1958-1969.csv/monthly.csv"]
    run = json.loads(study["study/fits/.polity/run"])
    run["known"] = [{"job": job, "tasks": [[0, name]]}]
    compare(paper, study | {"study/fits/.polity/run": json.dumps(run).encode()}, NETWORK, expected)
