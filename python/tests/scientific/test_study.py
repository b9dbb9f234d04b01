"""The example study, from its raw data to a reviewer's rerun."""

import json
import shutil

import pytest
from page_examples import DOCS, follow, run

pytestmark = pytest.mark.scientific

OUTPUTS = shutil.ignore_patterns("cleaned", "fits", "figure", "paper*", ".snakemake")


def content(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def test_the_guide_to_a_paper_works_and_a_reviewer_reruns_the_study(node, tmp_path, monkeypatch):
    study = shutil.copytree(DOCS.parent / "examples/study", tmp_path / "study", ignore=OUTPUTS)
    follow("guides/paper.md", study)

    before = content(study)
    assert run(["make"], study).count("no other task has to run") == 3
    assert content(study) == before

    network = json.loads(run(["polity", "status", "--json"], study, stderr=None))["network"]
    home = tmp_path / "reviewer"
    home.mkdir()
    shutil.move(study / "paper.zip", home)
    shutil.rmtree(study)
    for variable in ("HOME", "XDG_DATA_HOME", "XDG_CACHE_HOME"):
        monkeypatch.setenv(variable, str(home))
    report = run(["polity", "verify", "paper.zip", "--genesis", network, "--rerun"], home)
    assert "9 of 9 tasks" in " ".join(report.split()), report
