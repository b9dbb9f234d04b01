"""`polity anonymize` as users run it, judged by pycanon on a public table of patients."""

import json
import os
import subprocess
from pathlib import Path

import pandas as pd
import pytest
from sklearn.datasets import load_diabetes

PSEUDONYMS = "--quasi age --pseudonym id"


@pytest.fixture(autouse=True)
def patients(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("POLITY_DATA", raising=False)
    table = load_diabetes(as_frame=True, scaled=False).frame
    table["progress"] = table.pop("target") // 80
    table.to_csv("patients.csv", index_label="id")


def anonymize(options: str, succeeds: bool = True) -> subprocess.CompletedProcess[str]:
    command = [os.environ["POLITY"], "anonymize", "patients.csv", *options.split()]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode == 0) == succeeds, done.stderr
    return done


@pytest.mark.parametrize(
    ("quasi", "k", "diversity", "max_loss"),
    [("age,sex", 5, 2, 0.03), ("age,sex,bmi,bp,s1,s2,s3,s4,s5,s6", 10, 3, 0.55)],
)
def test_pycanon_confirms_k_and_l(quasi: str, k: int, diversity: int, max_loss: float) -> None:
    # The run of the scientific tests collects this file without pycanon.
    from pycanon import anonymity

    options = f"--quasi {quasi} --k {k} --sensitive progress --l {diversity} -o out.csv --json"
    report = json.loads(anonymize(options).stdout)
    table, columns = pd.read_csv("out.csv", keep_default_na=False), quasi.split(",")
    assert anonymity.k_anonymity(pd.read_csv("patients.csv"), columns) == 1
    assert anonymity.k_anonymity(table, columns) == report["k"] >= k
    assert anonymity.l_diversity(table, columns, ["progress"]) == report["l"] >= diversity
    assert len(table) + report["rows_suppressed"] == report["rows_read"] == 442
    assert pd.DataFrame(report["generalised"])["loss"].mean() < max_loss


def test_pseudonyms_stay_the_same_under_the_kept_secret() -> None:
    first = anonymize(f"{PSEUDONYMS} -o first.csv")
    assert "Created the secret" in first.stderr
    assert "not anonymous" in first.stdout
    assert Path("first.csv").stat().st_mode & 0o777 == 0o600
    # Joining a network changes the default data directory.
    Path("home/polity").mkdir(mode=0o700)
    Path("home/polity/genesis.polity").touch()
    assert anonymize(f"{PSEUDONYMS} -o second.csv").stderr == ""
    assert Path("second.csv").read_bytes() == Path("first.csv").read_bytes()
    anonymize(f"{PSEUDONYMS} -o other.csv --data other")
    assert set(pd.read_csv("other.csv")["id"]).isdisjoint(pd.read_csv("first.csv")["id"])
    assert "no secret" in anonymize(f"{PSEUDONYMS} --secret typo -o new.csv", succeeds=False).stderr


def test_no_file_is_lost() -> None:
    os.link("patients.csv", "link.csv")
    Path("old.csv").write_text("old")
    before = {path: path.read_bytes() for path in Path().iterdir()}
    for options, cause in [
        ("-o ./patients.csv --force", "is the input"),
        ("-o link.csv --force", "is the input"),
        ("-o old.csv", "already exists"),
        ("-o old.csv --force --k 500", "fewer rows"),
    ]:
        assert cause in anonymize(f"--quasi age {options}", succeeds=False).stderr
    assert {path: path.read_bytes() for path in Path().iterdir()} == before
    anonymize("--quasi age -o old.csv --force")
    assert len(pd.read_csv("old.csv")) == 442
