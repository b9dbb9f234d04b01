"""Fetches the libraries' tests, and makes one directory for each library in which they can run."""

import shutil
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

from interpreters import Interpreter

HERE = Path(__file__).parent
# Each library's package, and its name in the names of wheels.
LIBRARIES = {"pandas": "pandas", "numpy": "numpy", "scipy": "scipy", "sklearn": "scikit_learn"}
# Prints an archive with pytest, compiled, which saves every run some seconds.
COMPILE = """
import compileall, pathlib, sys, zipfile
tools = pathlib.Path("/tmp/tools")
zipfile.ZipFile("/in/sources.zip").extractall(tools)
compileall.compile_dir(tools, legacy=True, quiet=2)
with zipfile.ZipFile("/tmp/tools.zip", "w") as archive:
    for file in sorted(tools.rglob("*.pyc")):
        archive.write(file, file.relative_to(tools))
sys.stdout.buffer.write(pathlib.Path("/tmp/tools.zip").read_bytes())
"""


def prepare(directory: Path, interpreter: Interpreter) -> None:
    """Makes `directory/LIBRARY` for each library, unless they are there already."""
    requirements = HERE / "requirements.txt"
    mark = directory / "requirements.txt"
    if not mark.is_file() or mark.read_bytes() != requirements.read_bytes():
        if directory.exists():
            shutil.rmtree(directory)
        with tempfile.TemporaryDirectory() as wheels:
            _download(requirements, wheels)
            tools = _compile_tools(Path(wheels), interpreter)
            for library, name in LIBRARIES.items():
                _unpack_tests(next(Path(wheels).glob(f"{name}-*.whl")), directory / library)
                (directory / library / "tools.zip").write_bytes(tools)
                (directory / library / "pytest.ini").write_text("[pytest]\n")
        shutil.copy(requirements, mark)
    for library in LIBRARIES:
        shutil.copy(HERE / "run_pytest.py", directory / library)


def _download(requirements: Path, into: str) -> None:
    command = [sys.executable, "-m", "pip", "download", "--quiet", "--no-deps", "--require-hashes"]
    command += ["--only-binary=:all:", "--python-version=3.13", "--platform=manylinux_2_28_x86_64"]
    subprocess.run([*command, f"--requirement={requirements}", f"--dest={into}"], check=True)


def _compile_tools(wheels: Path, interpreter: Interpreter) -> bytes:
    inputs = wheels / "inputs"
    inputs.mkdir()
    (inputs / "compile.py").write_text(COMPILE)
    with zipfile.ZipFile(inputs / "sources.zip", "w") as sources:
        for path in wheels.glob("*-none-any.whl"):
            with zipfile.ZipFile(path) as wheel:
                for name in wheel.namelist():
                    # Pytest needs only two of the hundreds of lexers.
                    if "/lexers/" not in name or Path(name).stem in (
                        "__init__",
                        "_mapping",
                        "diff",
                        "python",
                    ):
                        sources.writestr(name, wheel.read(name))
    output = interpreter.run(inputs, "compile.py", b"")
    if not output.stdout:
        sys.exit(f"the interpreter could not compile pytest:\n{output.end}")
    return output.stdout


def _unpack_tests(path: Path, into: Path) -> None:
    with zipfile.ZipFile(path) as wheel:
        for name in wheel.namelist():
            if "/tests/" in name or name.endswith("/conftest.py"):
                wheel.extract(name, into)
            elif name.endswith("/__init__.py"):
                # Pytest derives the names of modules from these files.
                (into / name).parent.mkdir(parents=True, exist_ok=True)
                (into / name).touch()
