"""Private jobs from Python, whose files must bypass the node's ordinary store."""

import pytest

import polity


def _has(directory, text):
    return any(text.encode() in path.read_bytes() for path in directory.iterdir())


def test_a_private_job_keeps_its_files_apart_until_it_is_forgotten(node, guests, weather, tmp_path):
    file = tmp_path / "patient-41c7.csv"
    file.write_bytes((weather / "JFK-2013-W03.csv").read_bytes())
    # Uploads of other tests stay until they expire.
    earlier = set(node.glob("private/*"))
    job = polity.run(guests / "cycles.wasm", each=file, private=True, progress=False)
    (result,) = job.results()
    content = result.files["patient-41c7.json"].read()
    assert polity.job(job.id).results()[0].files["patient-41c7.json"].read() == content
    assert "nobody audited" in " ".join(str(job.verify()).split())
    assert _has(node / "private", file.stem)
    assert not _has(node / "store/packs", file.stem)
    assert job.forget() == []
    assert set(node.glob("private/*")) <= earlier


def test_an_unknown_owner_is_refused(node, guests):
    with pytest.raises(polity.UsageError, match="no owner is called 'Lab Z'"):
        polity.run(guests / "ising.wasm", private=True, owners="Lab Z")
