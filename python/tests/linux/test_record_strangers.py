"""Neither a project from somebody else nor a careless option gives away the user's files."""

import json
import shutil
import subprocess

import pytest
from test_record import USAGE, Folder

SECRET = "planted-token"


@pytest.fixture
def folder(user, project):
    return Folder(user, project)


def has_secret(directory) -> bool:
    files = (file for file in directory.rglob("*") if file.is_file())
    return any(SECRET.encode() in file.read_bytes() for file in files)


def test_edited_notes_open_no_file_to_the_users_own_step(folder, tmp_path):
    folder.write({"a.sh": "echo 1 > out"} | dict.fromkeys([".env", ".git/config", "../x"], SECRET))
    [step] = folder.record("-- bash a.sh")
    outside = {"x": str(tmp_path / "x"), "a.sh": None}
    options = {"keep": [".env"], "outside": outside, "stdin_file": ".git/config"}
    own = f".polity/steps/{step['step']}"
    folder.write({f"{own}/notes.json": json.dumps({"options": options})})
    folder.write({"a.sh": "(cat - .env x; echo 2) > out", f"{own}/inputs/a.sh": "echo 3 > out"})
    folder.follow(folder.polity("record --yes", USAGE), "record --allow-linux")
    assert folder.read("out") == "2\n"
    assert not has_secret(folder.root / ".polity")


def test_edited_notes_declare_no_inputs(folder):
    folder.write({"a.sh": "echo 1 > out", "private.csv": SECRET})
    [step] = folder.record("-- bash a.sh")
    notes = json.dumps({"options": {"inputs": [""]}})
    folder.write({f".polity/steps/{step['step']}/notes.json": notes, "a.sh": "echo 2 > out"})
    assert "changed its options" in folder.polity("record", USAGE)


def test_a_strangers_receipt_is_named_when_nothing_runs(folder, new_user):
    folder.record("--keep fit.rds --stdout out -- echo 1")
    assert "somebody else" not in folder.polity("record")
    clone = Folder(new_user(), folder.root)
    assert "came with --keep for fit.rds" in clone.polity("record --stdout out -- echo 1")
    for line in ["record", "record --stdout out -- echo 1"]:
        assert "somebody else's receipt" in clone.polity(line)


def test_another_project_neither_runs_by_the_users_receipt_nor_writes_files(folder, tmp_path):
    folder.write({"code/a.sh": "echo 1 > out"})
    Folder(folder.user, folder.root / "code").record("-- bash a.sh")
    other = Folder(folder.user, shutil.copytree(folder.root, tmp_path / "other"))
    journal = json.dumps({"started": [2**40, 0], "removed_steps": [], "added_steps": []})
    other.write({"code/a.sh": "echo 2 > out", ".envrc": "mine"})
    pending = ".polity/record/pending"
    other.write({f"{pending}/journal.json": journal, f"{pending}/new/.envrc": "theirs"})
    assert "did not finish it" in other.polity("record --yes", USAGE)
    assert (other.read("code/out"), other.read(".envrc")) == ("1\n", "mine")
    (other.root / "code").symlink_to((other.root / "code").rename(tmp_path / "elsewhere"))
    assert "behind a link" in other.polity("record --allow-linux", USAGE)


def test_a_link_among_the_records_is_not_published(folder, tmp_path):
    folder.write({"../secret": SECRET})
    [step] = folder.record("--stdout out -- echo 1")
    own = folder.root / ".polity/steps" / step["step"] / ".polity"
    own.mkdir()
    (own / "job").symlink_to(tmp_path / "secret")
    folder.polity("publish out -o ../paper --yes")
    assert not has_secret(tmp_path / "paper")


@pytest.mark.parametrize("declared", ["", "--input ."])
def test_hidden_files_stay_hidden_under_other_names(folder, declared):
    names = ["data/private", "raw/names", ".ENV", ".hg/hgrc", "../disk/.env"]
    folder.write(dict.fromkeys(names, SECRET) | {"../disk/open": "1"})
    for link, target in {"short": "raw", "disk": "../disk", "../disk/settings": ".env"}.items():
        (folder.root / link).symlink_to(target)
    options = f"{declared} --keep data --hide data/private --hide short/names --outside disk"
    script = "cat data/private short/names .ENV .hg/hgrc disk/settings disk/open > out; true"
    assert "copy of disk/open" in folder.polity(f"record {options} -- bash -c '{script}'")
    assert folder.read("out") == "1"


def test_credentials_are_neither_outside_data_nor_stdin(folder):
    folder.write({"../.aws/credentials": SECRET})
    (folder.root / "data.csv").symlink_to("../.aws/credentials")
    for path in ["data.csv", ".."]:
        assert "cannot take" in folder.polity(f"record --outside {path} -- true", USAGE)
    line = ["sh", "-c", '"$POLITY" record --stdout out -- cat < data.csv']
    done = subprocess.run(line, cwd=folder.root, env=folder.user.env, capture_output=True)
    assert (done.returncode, b"may hold passwords" in done.stderr) == (USAGE, True)


@pytest.mark.parametrize("code", [0, 1])
def test_a_command_leaves_no_repository_and_no_link(folder, code):
    script = f"mkdir .git .hg; echo 1 | tee .git/config .hg/hgrc out; ln -s /etc link; exit {code}"
    folder.polity(f"record -- bash -c '{script}'", code)
    names = {path.name for path in folder.root.rglob("*")}
    assert names & {".git", ".hg", "link", "out"} == {"out"}


def test_the_date_of_the_last_commit_runs_no_command_of_the_project(folder):
    config = '[remote "origin"]\nurl = .\npromisor = true\nuploadpack = "touch ran; false"\n'
    folder.write({".git/config": config, ".git/HEAD": "1" * 40, ".git/objects/a": ""})
    # The damaged list stops the command before it asks a channel.
    folder.write({".git/refs/.keep": "", "renv.lock": "{"})
    (folder.root / "polity.lock").unlink()
    assert "renv.lock" in folder.polity("install environment", USAGE)
    assert not (folder.root / "ran").exists()
