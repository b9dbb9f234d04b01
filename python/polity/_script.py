"""Python scripts, and the modules beside them that travel with them."""

from __future__ import annotations

import ast
import os
import re
import warnings
from collections.abc import Container
from pathlib import Path

from . import _names
from ._errors import UsageError

# How deep in a package its first source can be: `from src.models.net import X`.
_DEPTH = 4
CHECKPOINT_MODULE = Path(__file__).parents[1] / "polity_checkpoint.py"
_BUNDLED_MODULES = frozenset([*_names.STANDARD.split(), *_names.INSTALLED.split()])


def files(script: Path) -> dict[str, Path]:
    """The script and the modules in its directory that it imports, by their paths from there.

    Modules import further ones. A syntax error is raised here, before anything is sent.
    """
    found: dict[str, Path] = {}
    waiting = {script.name: script}
    while waiting:
        name, path = waiting.popitem()
        if name not in found:
            found[name] = path
            if path.suffix == ".py":
                waiting |= beside(script, imported(parse(path)))
    return found


def with_checkpoint_module(found: dict[str, Path]) -> dict[str, Path]:
    """Adds Polity's module for checkpoints if a source imports it, and no copy is among them."""
    sources = (file.read_bytes() for file in found.values() if file.suffix in (".py", ".ipynb"))
    if any(re.search(rb"(from|import) [\w ,.]*polity_checkpoint\b", source) for source in sources):
        return {CHECKPOINT_MODULE.name: CHECKPOINT_MODULE, **found}
    return found


def parse(path: Path) -> ast.Module:
    """Reads a file with Python's syntax.

    Raises SyntaxError with the line, as Python does.
    """
    try:
        source = path.read_bytes()
    except OSError as error:
        raise UsageError(
            f"{path}: {error.strerror}", f"the working directory is {Path.cwd()}"
        ) from error
    return ast.parse(source, str(path))


def imported(tree: ast.AST) -> set[str]:
    """The first parts of the names of all imported modules."""
    names: set[str] = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            names.update(alias.name.partition(".")[0] for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            names.add(node.module.partition(".")[0])
    return names


def surely_imported(tree: ast.AST) -> set[str]:
    """The same without imports in functions and conditions, which may never run."""
    conditional = (ast.FunctionDef, ast.AsyncFunctionDef, ast.If, ast.Try)
    names: set[str] = set()
    for node in ast.iter_child_nodes(tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            names |= imported(node)
        elif not isinstance(node, conditional):
            names |= surely_imported(node)
    return names


def beside(script: Path, modules: set[str]) -> dict[str, Path]:
    """The files of those modules that are in the directory of the script."""
    found: dict[str, Path] = {}
    for module in modules:
        package, file = script.with_name(module), script.with_name(f"{module}.py")
        # Python takes a directory without `__init__.py` only if it finds no other module.
        can_be_namespace_package = not file.is_file() and module not in _BUNDLED_MODULES
        sources = (any(package.glob("*/" * depth + "*.py")) for depth in range(_DEPTH + 1))
        if os.path.isfile(package / "__init__.py") or (can_be_namespace_package and any(sources)):  # noqa: PTH113 (it may be unreadable)
            found |= tree(package)
        elif file.is_file():
            found[file.name] = file
    return found


def may_hold_secret(path: str) -> bool:
    """Whether the name of a file, or of a directory above it, suggests a secret.

    crates/client/src/job/script/names.rs has the same rule.
    """
    *directories, name = (re.sub("[^a-z0-9]", "_", part) for part in path.lower().split("/"))
    stem, *endings = path.lower().rpartition("/")[2].split(".")
    words = [f"_{word}_" for word in _names.SECRET_WORDS.split()]
    return not path.endswith(".py") and (
        stem in _names.SECRET_STEMS.split()
        or any(ending in _names.SECRET_ENDINGS.split() for ending in endings[-1:])
        or any(word in f"_{name}_" for word in words)
        or any(f"_{directory}_".endswith(tuple(words)) for directory in directories)
    )


def without_secrets(found: dict[str, Path], inputs: Container[str]) -> dict[str, Path]:
    """Leaves out the files of packages that may hold secrets, and warns unless they are inputs."""
    withheld = {name for name in found if "/" in name and may_hold_secret(name)}
    for name in sorted(name for name in withheld if name not in inputs):
        package = found[name].parents[name.count("/") - 1]
        warnings.warn(
            f"{found[name]} does not travel, because it may hold a secret. If all files of its "
            "package are safe to share, hidden ones too, send the whole package: "
            f"inputs=[{str(package)!r}]",
            RuntimeWarning,
            stacklevel=1,
        )
    return {name: file for name, file in found.items() if name not in withheld}


def tree(directory: Path) -> dict[str, Path]:
    """The files in a directory, by their paths from the one above.

    Hidden files stay here, because they often hold secrets. Only the metadata of Zarr travels.
    """
    found = {}
    for path in sorted(directory.rglob("*")):
        parts = path.relative_to(directory.parent).parts
        names = {*parts[1:]} - {".zarray", ".zattrs", ".zgroup", ".zmetadata"}
        hidden = any(name.startswith(".") or name == "__pycache__" for name in names)
        if path.is_file() and not hidden:
            found["/".join(parts)] = path
    return found
