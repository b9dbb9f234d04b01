"""The studies that version 0.4.0 recorded under box 1 stay confirmed, and rerun."""

import pytest
from both_verifiers import compare_zip, released
from test_reruns import RERUN, channel, words

ARCHIVE = "v118a127/recorded"


def released_file(name, directory):
    path = directory / name
    path.write_bytes(released(ARCHIVE)[name])
    return path


@pytest.fixture
def reviewer(new_user, environments, tmp_path):
    """Has the archives of the tests' environment, but must install the study's own from them."""
    own = tmp_path / "environments"
    own.mkdir()
    (own / "archives").symlink_to(environments / "archives")
    return new_user(own)


@pytest.mark.parametrize("name", ["paper", "small"])
def test_both_verifiers_accept_the_released_confirmation(name, tmp_path):
    names = [f"{name}.zip", f"{name}.json", f"{name}.json.sig", "editor.pub"]
    paper, confirmation, _, key = (released_file(each, tmp_path) for each in names)
    compare_zip(paper, None, "author_only", [key])
    compare_zip(paper, None, "confirmed", [key], [confirmation])


@pytest.mark.parametrize(("name", "folder"), [("small", "small"), ("paper", "sea-breeze")])
def test_a_released_study_reruns_with_equal_bytes(reviewer, environments, tmp_path, name, folder):
    lock = released(ARCHIVE)[f"{folder}/polity.lock"].decode()
    hashes = [line.split()[3] for line in lock.splitlines() if line.startswith("conda ")]
    missing = [sha256 for sha256 in hashes if not (environments / "archives" / sha256).exists()]
    assert not missing, f"environment/polity.lock must keep the packages of {folder}/polity.lock"

    # This channel lists the packages, but has no archive to download.
    online = channel(tmp_path / "channels", lock)
    study = released_file(f"{name}.zip", reviewer.home)
    report = words(reviewer.polity("verify", study, *RERUN, cwd=reviewer.home, env=online))
    assert report.startswith("REPEATED on this machine")
    assert "4 of 4 tasks gave the same result" in report
