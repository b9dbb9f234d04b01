"""The command and the files that run calls on other machines."""

from __future__ import annotations

import functools
import hashlib
from pathlib import Path
from typing import NamedTuple

# The modules that are built into the interpreter, where `_call` is `_polity_call`. Each stands
# after those that it imports when it starts.
TRAVELLING_MODULES = (
    "_parts",
    "_instances",
    "_tables",
    "_scientific",
    "_values",
    "_attributes",
    "_objects",
    "_call",
)
# Compiling `_runner.py` would take longer than all the rest of a small task. This file has a line
# with the digest of that source and the version of the interpreter's Python, and then the bytecode.
BYTECODE = Path(__file__).with_name("_runner.bin")
# A command starts sooner than a file. Every task compiles it, so each expression counts.
_START = (
    "import marshal, sys; exec(marshal.loads(open('_polity_bytecode', 'rb').read()) if "
    "sys.hexversion == {python} and "
    "getattr(sys.modules.get('_polity_call'), 'VERSION', 0) == {version!a} "
    "else open('_polity_code').read(), {{'__name__': '_polity_runner'}})"
)
# Any other interpreter compiles all sources.
_LOADER = """import sys, types
for name, source in {sources!a}.items():
    module = sys.modules["_polity" + name] = types.ModuleType("_polity" + name)
    module.__file__ = module.__name__ + ".py"
    exec(compile(source, module.__file__, "exec", optimize=2), vars(module))
"""


class Program(NamedTuple):
    """The arguments of the interpreter, and the files that every task needs."""

    arguments: list[str]
    files: dict[str, bytes]


@functools.cache
def program() -> Program:
    """The program of this version of the package."""
    sources = {name: _source(name) for name in TRAVELLING_MODULES}
    version = hashlib.sha256(b"".join(sources[name] for name in sorted(sources))).hexdigest()
    sources["_runner"] = _source("_runner")
    header, _, bytecode = BYTECODE.read_bytes().partition(b"\n")
    digest, python = header.decode().split()
    is_current = digest == hashlib.sha256(sources["_runner"]).hexdigest()
    start = _START.format(python=int(python) if is_current else 0, version=version)
    loader = _LOADER.format(sources=sources).encode()
    return Program(["-c", start], {"_polity_bytecode": bytecode, "_polity_code": loader})


def _source(module: str) -> bytes:
    return Path(__file__).with_name(f"{module}.py").read_bytes()
