"""A job starts again with a package that no script names."""

import functools
import hashlib
import io
import json
import tarfile
import threading
from http.server import HTTPServer, SimpleHTTPRequestHandler

import pytest

# A shell stands in for R, which would take minutes to install twice.
SCRIPT = """
if [ ! -e /opt/env/share/extra ]; then
    echo partial > left-over
    echo "there is no package called 'extra'" >&2
    exit 1
fi
cp /opt/env/share/extra result
"""


def record(file_name, sha256, size):
    name, version, build = file_name.removesuffix(".conda").removesuffix(".tar.bz2").rsplit("-", 2)
    depends = ["libgcc", "ncurses", "readline"] if name == "bash" else []
    about = {"name": name, "version": version, "build": build, "build_number": 0}
    return {**about, "depends": depends, "sha256": sha256, "size": int(size)}


@pytest.fixture
def mirror(project, tmp_path):
    """Lists the packages that are downloaded already, and serves one more."""
    directory = tmp_path / "conda-forge/linux-64"
    directory.mkdir(parents=True)
    extra = directory / "r-extra-1-0.tar.bz2"
    index = json.dumps(record(extra.name, "", 0)).encode()
    files = {"info/index.json": index, "info/files": b"share/extra\n", "share/extra": b"found"}
    with tarfile.open(extra, "w:bz2") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    lines = map(str.split, (project / "polity.lock").read_text().splitlines())
    listed = [words[2:] for words in lines if words[0] == "conda"]
    listed.append(
        [extra.name, hashlib.sha256(extra.read_bytes()).hexdigest(), extra.stat().st_size]
    )
    packages = {words[0]: record(*words) for words in listed}
    (directory / "repodata.json").write_text(json.dumps({"packages": packages}))
    handler = functools.partial(SimpleHTTPRequestHandler, directory=tmp_path)
    with HTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_a_missing_package_is_added_and_the_job_starts_from_clean_inputs(user, project, mirror):
    (project / "polity.lock").unlink()
    (project / "a.sh").write_text(SCRIPT)
    env = {"CONDA_CHANNELS": f"{mirror}/conda-forge", "NO_PROXY": "127.0.0.1"}
    done = user.polity("run", "a.sh", "-o", "out", cwd=project, env=env)
    assert "it needs r-extra. The job starts again" in done.stderr
    assert "r-extra-1-0" in (project / "out/.polity/environment.lock").read_text()
    assert (project / "out/result").read_text() == "found"
    assert not (project / "out/left-over").exists()
    user.polity("verify", "out", cwd=project)


def test_a_recording_adds_the_packages_and_commands_that_it_misses(user, project, mirror):
    (project / "polity.lock").unlink()
    (project / "a.sh").write_text(SCRIPT + "tool=make; $tool --version > version")
    env = {"CONDA_CHANNELS": f"{mirror}/conda-forge", "NO_PROXY": "127.0.0.1"}
    done = user.polity("record", "--", "bash", "a.sh", cwd=project, env=env)
    assert "needs r-extra. Adding it" in done.stderr
    assert "needs make. Adding it" in done.stderr
    assert (project / "version").read_text().startswith("GNU Make")
    assert not (project / "left-over").exists()
