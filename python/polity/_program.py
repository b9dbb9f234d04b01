"""The source texts that run calls on other machines."""

from __future__ import annotations

import ast
import functools
import hashlib
from dataclasses import dataclass
from pathlib import Path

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
# The names of files in a task.
START, GROUP, CODE = "_polity_start.py", "_polity_group.py", "_polity_code"
_LOADER = """import sys, types
for name, source in {sources!a}.items():
    module = sys.modules["_polity" + name] = types.ModuleType("_polity" + name)
    module.__file__ = module.__name__ + ".py"
    exec(compile(source, module.__file__, "exec", optimize=2), vars(module))
"""


@dataclass(frozen=True)
class Program:
    """The command line of a task, and the content of the files that it needs."""

    arguments: list[str]
    files: dict[str, bytes]


@functools.cache
def program() -> Program:
    """The program of this version of the package."""
    sources = {name: _source(name) for name in TRAVELLING_MODULES}
    version = hashlib.sha256(b"".join(sources[name] for name in sorted(sources))).hexdigest()
    files = {
        START: _without_annotations(_source("_start")),
        GROUP: _without_annotations(_source("_group")),
        CODE: _LOADER.format(sources=sources).encode(),
    }
    return Program([START, version], files)


def _source(module: str) -> bytes:
    return Path(__file__).with_name(f"{module}.py").read_bytes()


def _without_annotations(source: bytes) -> bytes:
    """Python compiles a further function for the annotations of each one, in every task."""
    return ast.unparse(_AnnotationRemover().visit(ast.parse(source))).encode()


class _AnnotationRemover(ast.NodeTransformer):
    def generic_visit(self, node: ast.AST) -> ast.AST:
        if isinstance(node, ast.arg):
            node.annotation = None
        elif isinstance(node, ast.FunctionDef):
            node.returns = None
        elif isinstance(node, ast.AnnAssign) and node.value:
            return ast.copy_location(ast.Assign([node.target], node.value), node)
        return super().generic_visit(node)
