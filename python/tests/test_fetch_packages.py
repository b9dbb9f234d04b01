"""Tests that only packages travel which the interpreter lacks."""

import hashlib
import http.server
import io
import os
import subprocess
import sys
import threading
import zipfile
from pathlib import Path

import pytest
import wheels

TOOL = Path(__file__).parent.parent / "tools/fetch_packages.py"
COMPILED = "cp312-cp312-manylinux2014_x86_64"
LIBRARY = b"file:/usr/local/lib/python315.zip"


def number(value):
    """A number below 2**21 in LEB128."""
    return bytes([value & 127 | 128, value >> 7 & 127 | 128, value >> 14])


def interpreter(path, packages):
    """Writes a module that carries the metadata of these packages."""
    library = io.BytesIO()
    with zipfile.ZipFile(library, "w") as archive:
        for name, version in packages:
            metadata = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n"
            archive.writestr(f"{name}-{version}.dist-info/METADATA", metadata)
    body = number(len(LIBRARY)) + LIBRARY + library.getvalue()
    path.write_bytes(b"\0asm\1\0\0\0" + b"\0" + number(len(body)) + body)


def start(tmp_path, requirements, **variables):
    """Starts the tool with the packages in `index` alone."""
    program = tmp_path / "python.wasm"
    if not program.exists():
        interpreter(program, [("numpy", "2.5"), ("six", "1.17"), ("toolz", "1.2")])
    (tmp_path / "requirements.txt").write_text(requirements)
    environment = os.environ | wheels.environment(tmp_path / "index") | variables
    command = [sys.executable, TOOL, program, tmp_path / "requirements.txt", tmp_path / "cache"]
    pipe = subprocess.PIPE
    return subprocess.Popen(command, env=environment, stdout=pipe, stderr=pipe, text=True)


def fetched(started):
    """The directory that the tool prints, and the wheels in it."""
    printed, errors = started.communicate()
    assert started.returncode == 0, errors
    return printed, sorted(path.name for path in Path(printed).iterdir())


def test_packages_of_the_interpreter_do_not_travel(tmp_path):
    index = tmp_path / "index"
    wheels.write(index, "fit", "1.0", needs="numpy>=2")
    wheels.write(index, "six", "1.17")
    wheels.write(index, "six", "1.18")
    assert fetched(start(tmp_path, "fit\nsix\n"))[1] == ["fit-1.0-py3-none-any.whl"]


def versions_and_notes(tmp_path, requirements):
    printed, notes = start(tmp_path, requirements).communicate()
    assert printed, notes
    names = sorted(wheel.name.partition("-py3")[0] for wheel in Path(printed).iterdir())
    return names, [line.rpartition(": ")[2] for line in notes.splitlines()]


def test_another_version_travels_unless_the_interpreter_has_imported_its_own(tmp_path):
    wheels.write(tmp_path / "index", "six", "1.18")
    wheels.write(tmp_path / "index", "toolz", "1.3")
    found = versions_and_notes(tmp_path, "six>=1.18\ntoolz>=1.3\n")
    assert found == (["toolz-1.3"], ["six 1.17 (not 1.18)"])


def test_markers_are_evaluated_for_the_interpreter(tmp_path):
    index = tmp_path / "index"
    wheels.write(index, "web", "1.0")
    wheels.write(index, "web", "2.0", needs='legacy; python_version == "3.15"')
    wheels.write(index, "legacy", "1.0", needs='backport; python_full_version < "3.15.0"')
    wheels.write(index, "locked", "1.0")
    lines = f"""
        web==1.0; python_version < "3.15"
        web==2.0; python_version >= "3.15"
        locked==1.0 ; python_version == "3.{sys.version_info.minor}"
    """
    assert versions_and_notes(tmp_path, lines) == (["legacy-1.0", "locked-1.0", "web-2.0"], [])


@pytest.mark.parametrize(
    ("line", "python", "expected"),
    [
        ("fit", "<3.14", (["fit-2.0"], ["fit 2.0 (Python <3.14)"])),
        ("fit==2.0", "<3.14", (["fit-2.0"], ["fit 2.0 (Python <3.14)"])),
        ("fit", ">=3.16", (["fit-1.0"], [])),
    ],
)
def test_only_the_need_for_a_later_python_gives_an_older_release(tmp_path, line, python, expected):
    wheels.write(tmp_path / "index", "fit", "1.0", python=">=3.8")
    wheels.write(tmp_path / "index", "fit", "2.0", python=python)
    assert versions_and_notes(tmp_path, line) == expected


def test_commands_at_the_same_time_get_the_same_directory(tmp_path):
    wheels.write(tmp_path / "index", "fit", "1.0")
    started = [start(tmp_path, "fit\n") for _ in range(3)]
    first, *others = [fetched(one) for one in started]
    assert first[1] == ["fit-1.0-py3-none-any.whl"]
    assert others == [first, first]
    # Nothing else stays in the cache.
    assert [str(path) for path in (tmp_path / "cache").iterdir()] == [first[0]]


def test_a_package_that_does_not_exist_is_named(tmp_path):
    (tmp_path / "index").mkdir()
    started = start(tmp_path, "nothing\n")
    printed, errors = started.communicate()
    assert started.returncode != 0
    assert "nothing" in errors
    assert printed == ""
    assert [*(tmp_path / "cache").iterdir()] == []


def test_a_frozen_list_runs_with_notes_about_what_differs(tmp_path):
    index = tmp_path / "index"
    wheels.write(index, "fit", "1.0", needs="unlisted")
    wheels.write(index, "fit", "2.0")
    wheels.write(index, "unlisted", "3.0", needs="numpy<2.3")
    wheels.write(index, "kernel", "6.0", needs="sockets")
    wheels.write(index, "sockets", "26.0", tag=COMPILED)
    wheels.write(index, "forged", "0.4")
    frozen = """\
-e git+https://me:secret@example.invalid/mine.git@1a2b#egg=mine
fit==1.0
forged @ file:///home/conda/feedstock_root/build_artifacts/forged_1733230743009/work
kernel==6.0
numpy==2.2.6
private @ file:///home/someone/private
six==1.17
six==1.10 ; python_version < "3"
sockets==26.0
windows==1 ; sys_platform == "win32"
"""
    printed, notes = start(tmp_path, frozen).communicate()
    assert [line.rpartition(": ")[2] for line in notes.splitlines()] == [
        "numpy 2.5 (not 2.2.6)",
        "sockets==26.0",
        "mine, private",
    ]
    names = sorted(wheel.name.partition("-py3")[0] for wheel in Path(printed).iterdir())
    assert names == ["fit-1.0", "forged-0.4", "kernel-6.0", "unlisted-3.0"]
    # The next run needs no pip, and has the same notes.
    assert start(tmp_path, frozen, PIP_FIND_LINKS="").communicate() == (printed, notes)


def test_hashes_are_checked_although_the_interpreter_has_some_packages(tmp_path):
    wheels.write(tmp_path / "index", "fit", "1.0", needs="numpy")
    right = hashlib.sha256(next((tmp_path / "index").iterdir()).read_bytes()).hexdigest()
    locked = "fit==1.0 \\\n    --hash=sha256:{}\n    # via me\nnumpy==2.5 --hash=sha256:" + "0" * 64
    assert fetched(start(tmp_path, locked.format(right)))[1] == ["fit-1.0-py3-none-any.whl"]
    printed, errors = start(tmp_path, locked.format("1" * 64)).communicate()
    assert printed == ""
    assert "DO NOT MATCH THE HASHES" in errors


@pytest.mark.parametrize("lines", ["fast\nnumpy==2.2.6\n", "slow\nother==1.0\n"])
def test_a_compiled_package_that_is_asked_for_is_refused(tmp_path, lines):
    wheels.write(tmp_path / "index", "fast", "1.0", tag=COMPILED)
    wheels.write(tmp_path / "index", "slow", "1.0", needs="fast")
    printed, errors = start(tmp_path, lines).communicate()
    assert printed == ""
    assert "No matching distribution found for fast" in errors


def test_an_index_that_fails_is_not_taken_for_one_without_wheels(tmp_path):
    (tmp_path / "index").mkdir()
    # This server answers every request with an error.
    with http.server.HTTPServer(("127.0.0.1", 0), http.server.BaseHTTPRequestHandler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        variables = {"PIP_NO_INDEX": "0", "PIP_INDEX_URL": url, "PIP_RETRIES": "0"}
        printed, errors = start(tmp_path, "fit==1.0\n", **variables).communicate()
        server.shutdown()
    assert printed == ""
    assert "pip could not read an index" in errors
    assert [*(tmp_path / "cache").iterdir()] == []


def test_pip_is_not_taken_from_the_working_directory(tmp_path, monkeypatch):
    wheels.write(tmp_path / "index", "fit", "1.0")
    (tmp_path / "pip.py").write_text("raise SystemExit('the wrong pip')")
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("PYTHONSAFEPATH", raising=False)
    assert fetched(start(tmp_path, "fit\n"))[1] == ["fit-1.0-py3-none-any.whl"]
    # fetch_interpreter.py must reach the real pip, which reports the missing hash.
    command = [sys.executable, TOOL.with_name("fetch_interpreter.py"), "requirements.txt", "."]
    environment = os.environ | wheels.environment(tmp_path / "index")
    done = subprocess.run(command, env=environment, capture_output=True, text=True)
    assert "--require-hashes" in done.stderr
