"""Fetches the files of an interpreter. Nothing in them runs.

Usage: fetch_interpreter.py REQUIREMENTS DIRECTORY FILE...

REQUIREMENTS names one package on PyPI with its version and hash, and each FILE is a file in it.
`polity install` starts this with the user's own Python and pip.
"""

import importlib.util
import io
import os
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

PYTHON = sys.executable
if importlib.util.find_spec("pip") is None:
    # The Python with which a virtual environment was made may have pip.
    PYTHON = f"{sys.base_exec_prefix}/bin/python3.{sys.version_info.minor}"
# That one would refuse otherwise, if the user wants a virtual environment.
ENVIRONMENT = {**os.environ, "PIP_REQUIRE_VIRTUALENV": "0", "PYTHONSAFEPATH": "1"}
# `-m pip` would import modules of the working directory, which `-c` lists as an empty path.
RUN_PIP = (
    "import sys; sys.path[:] = filter(None, sys.path); import runpy; "
    "runpy.run_module('pip', run_name='__main__', alter_sys=True)"
)
# What matplotlib reads as files. It is an archive in the archive of Python's library.
FONTS = "matplotlib/mpl-data.zip"


def download(requirements: str, directory: str) -> Path:
    """Has pip fetch the package and check its hash."""
    command = [PYTHON, "-c", RUN_PIP, "download", "--disable-pip-version-check", "--no-deps"]
    # The interpreter is for no particular machine, so the version of this Python does not matter.
    command += ["--require-hashes", "--only-binary=:all:", "--python-version=3.13"]
    command += [f"--requirement={requirements}"]
    code = subprocess.run(
        [*command, f"--dest={directory}"], env=ENVIRONMENT, check=False
    ).returncode
    if code:
        sys.exit(code)
    return next(Path(directory).glob("*.whl"))


def main() -> None:
    """Runs the program."""
    requirements, directory, *files = sys.argv[1:]
    target = Path(directory)
    with tempfile.TemporaryDirectory(dir=target) as temporary:
        wheel = zipfile.ZipFile(download(requirements, temporary))
        for file in files:
            name = next(name for name in wheel.namelist() if name.endswith(f"/{file}"))
            content = wheel.read(name)
            (target / file).write_bytes(content)
            if file.endswith(".zip"):
                fonts = zipfile.ZipFile(io.BytesIO(content)).read(FONTS)
                into = target / "data" / FONTS[: -len(".zip")]
                zipfile.ZipFile(io.BytesIO(fonts)).extractall(into)


main()
