"""Honest studies on four owners are green, and misleading ones are not."""

import json
import pickle
import random
import re
import shutil
import zipfile
from pathlib import Path

import pytest
from networks import Site, founded
from page_examples import DOCS, run

pytestmark = pytest.mark.scientific

WALK = re.search(r"walk.py\n(.*?)```", (DOCS / "guides/long-tasks.md").read_text(), re.DOTALL)[1]
CELL = {"cell_type": "code", "source": "%matplotlib inline\nprint(2)", "outputs": [{"text": "999"}]}
FILES = {
    "raw/a.csv": "10\n",
    "raw/b.csv": "3\n",
    "raw/c.csv": "5\n",
    "helper.py": "def double(x): return 2 * x",
    "helped.py": "import helper; print(helper.double(2))",
    "lab/__init__.py": "",
    "lab/io.py": "X = 4",
    "packaged.py": "from lab.io import X; print(X)",
    "n.ipynb": json.dumps({"nbformat": 4, "cells": [CELL]}),
    "s.csv": "sample,file,group\nA,raw/a.csv,treated\nB,raw/b.csv,control\n",
    "label.py": "import os; print(os.environ['group'], open(os.environ['file']).read())",
    "row.py": "import os; print('k'); print(os.environ['k'])",
    "double.py": "import sys; n = open(sys.argv[1]).read(); open('n', 'w').write(str(2 * int(n)))",
    "total.py": "import glob; print(sum(int(open(f).read()) for f in glob.glob('doubled/*/n')))",
    "save.py": "import pickle; pickle.dump([1], open('m.pkl', 'wb'))",
    "load.py": "import pickle; print(pickle.load(open('saved/m.pkl', 'rb')))",
    "walk.py": WALK,
}
DOUBLE = "polity run double.py --each 'raw/*.csv' -o doubled"
TOTAL = "polity run total.py --input doubled -o o"
COLLECT = "--collect all.csv --collect-header -o o"
HONEST = {
    "helper": "polity run helped.py -o o",
    "package": "polity run packaged.py -o o",
    "notebook": "polity run n.ipynb -o o",
    "sample sheet": "polity run label.py --samples s.csv -o o",
    "collect": f"polity run row.py --param k=1,2 {COLLECT}",
    "checkpoints": "polity run walk.py --segments 9 -o o",
    "two steps": f"{DOUBLE}; {TOTAL}",
    "corrected data": f"{DOUBLE}; {TOTAL}; echo 4 > raw/b.csv; {DOUBLE}; {TOTAL}",
    "reused tasks": "; ".join(
        f"polity run row.py --input raw --param k={k} {COLLECT}" for k in ("5,7", "5..7")
    ),
    "saved model": "polity run save.py -o saved; polity run load.py --input saved -o o",
}


def network_of(count, home):
    return founded([Site(f"Lab {n}", home / str(n), home / "unused") for n in range(count)], home)


@pytest.fixture(scope="module")
def author(tmp_path_factory):
    with network_of(4, tmp_path_factory.mktemp("network")) as sites:
        yield sites[0]


@pytest.fixture(autouse=True)
def project(author, tmp_path, monkeypatch):
    monkeypatch.setenv("POLITY_DATA", str(author.data))
    for name, content in FILES.items():
        path = tmp_path / "project" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content)
    monkeypatch.chdir(tmp_path / "project")


def shell(line):
    return run(["sh", "-ec", line], ".", stderr=None)


def review(commands, code=123):
    """The report of the publication, which `--require` must end with this code."""
    shell(f"{commands}; polity publish o -o p.zip --yes")
    network = json.loads(shell("polity status --json"))["network"]
    report = shell(f"set +e; polity verify p.zip --genesis {network} --require witnessed; echo $?")
    assert report.startswith("WITNESSED"), report
    assert report.endswith(f"\n{code}\n"), report
    return " ".join(report.split())


@pytest.mark.parametrize("kind", HONEST)
def test_an_honest_study_is_green(kind):
    report = review(HONEST[kind], code=0)
    assert "BUT" not in report
    assert "stderr" not in report
    assert "of its 4 validators in epoch 0" in report
    assert "verify.html equals" in report


def test_an_invented_state():
    state = ({"step": 3500, "position": 999}, {}, random.getstate(), None)
    Path(".checkpoint").write_bytes(pickle.dumps(state))
    assert "BUT only from a saved state" in review("polity run walk.py --input .checkpoint -o o")


def test_an_input_outside_of_the_search():
    inputs = "--input doubled/a.csv --input $PWD/doubled/b.csv --input doubled/c.csv"
    assert "missed some: doubled/b.csv/n as" in review(
        f"{DOUBLE}; polity run total.py {inputs} -o o"
    )


def test_rows_that_pass_for_headers():
    Path("t.py").write_text('import os;print(int(int(os.environ["index"])>=2))')
    assert "may have lost rows" in review(f"polity run t.py --array 4 {COLLECT}")


def test_a_table_with_the_name_of_another_output():
    Path("t.py").write_text("for n in 'treated', 'control': open(n + '.csv', 'w').write(n)")
    report = review("polity run t.py --array 2 --collect treated.csv=control.csv -o o")
    assert "has the name of another output" in report


def test_an_archive_behind_a_script_of_another_language():
    Path("fit.js").write_text("print(1+1)\n//")
    with zipfile.ZipFile("fit.js", "a") as archive:
        archive.writestr("__main__.py", "print(3)")
    assert "code may be hidden" in review("polity run python --arg fit.js --input fit.js -o o")


def test_spliced_runs():
    shell("polity run row.py --input raw --param k=11,12 -o o")
    shell("mv raw/c.csv c; polity run row.py --input raw --param k=13 -o ../x; mv c raw/c.csv")
    Path("o/.polity/receipts").mkdir(exist_ok=True)
    manifest = json.loads(Path("o/.polity/run").read_text()) | {"tasks": 3, "known": []}
    for step, names in [("o", ["k=11", "k=12"]), ("../x", ["k=13"])]:
        job = Path(step, ".polity/job").read_text().strip()
        shutil.copy(f"{step}/receipt.polity", f"o/.polity/receipts/{job}.polity")
        manifest["known"].append({"job": job, "tasks": list(enumerate(names))})
    Path("o/.polity/run").write_text(json.dumps(manifest))
    assert "not one sweep: raw/c.csv" in review("cp ../x/.polity/stdout/* o/.polity/stdout")


def test_an_outdated_summary():
    report = review(f"{DOUBLE} --seed 1; {TOTAL}; echo 9 > raw/d.csv; {DOUBLE} --seed 1")
    assert "may be outdated" in report


def test_an_author_with_one_of_three_validators(tmp_path, monkeypatch):
    with network_of(3, tmp_path) as sites:
        monkeypatch.setenv("POLITY_DATA", str(sites[0].data))
        report = review("polity run helped.py --owner 'Lab 0' --owner 'Lab 1' -o o")
    assert '"Lab 0" (the author) had 1 of 3 validators in epoch 0' in report
    assert "could not just pick friends" not in report
