"""Finds the source text of functions and classes."""

from __future__ import annotations
import __future__

import ast
import contextlib
import copy
import dis
import functools
import io
import itertools
import linecache
import operator
import re
import sys
import types
from collections.abc import Iterator
from typing import Any

from ._errors import CannotTravelError

_FUTURE = functools.reduce(
    operator.or_, (getattr(__future__, name).compiler_flag for name in __future__.all_feature_names)
)
_LOADS_VARIABLE = re.compile(r"LOAD_(GLOBAL|NAME|DEREF|FAST)")
_USES_ATTRIBUTE = ("LOAD_ATTR", "LOAD_METHOD", "STORE_ATTR")
# Further down in a file, compiling the empty lines above a function costs more than a text saves.
_MAX_FACTORY_LINE = 2000


def all_codes(code: types.CodeType) -> Iterator[types.CodeType]:
    """The code of a function or file, and of all functions inside of it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            yield from all_codes(constant)


@functools.lru_cache(maxsize=256)
def names_in(code: types.CodeType, *steps: str) -> list[str]:
    """The names in some steps of a function, and of the functions inside of it."""
    all_steps = (step for part in all_codes(code) for step in dis.get_instructions(part))
    return sorted({step.argval for step in all_steps if step.opname in steps and step.argval})


@functools.lru_cache(maxsize=1024)
def chains_in(code: types.CodeType) -> list[tuple[str, ...]]:
    """The chains of attributes that a function reads, such as `("global", "config", "RATE")`.

    A chain begins with `global` or `free` and a variable, or with `import` and a module.
    """
    chains: set[tuple[str, ...]] = set()
    local: dict[str, tuple[str, ...]] = {name: ("free", name) for name in code.co_freevars}
    for part in all_codes(code):
        steps = [step for step in dis.get_instructions(part) if step.opname != "EXTENDED_ARG"]
        local |= _imported_names(steps)
        for place, step in enumerate(steps):
            if not _LOADS_VARIABLE.search(step.opname):
                continue
            # Later versions of Python load two variables in one step.
            *others, name = step.argval if isinstance(step.argval, tuple) else (step.argval,)
            if step.opname.startswith("LOAD"):
                chains.update(local[other] for other in others if other in local)
            is_global = step.opname in ("LOAD_GLOBAL", "LOAD_NAME") and name not in local
            start = ("global", name) if is_global else local.get(name)
            if start is not None:
                following = (steps[later] for later in range(place + 1, len(steps)))
                reads = itertools.takewhile(lambda one: one.opname in _USES_ATTRIBUTE, following)
                chains.add((*start, *(read.argval for read in reads)))
    return sorted(chains)


def _imported_names(steps: list[dis.Instruction]) -> dict[str, tuple[str, ...]]:
    """The variables that the imports in a function set, with their chains."""
    found: dict[str, tuple[str, ...]] = {}
    module: tuple[str, ...] = ()
    chain, has_names = module, False
    for place, step in enumerate(steps):
        if step.opname == "IMPORT_NAME":
            level, has_names = steps[place - 2].argval, bool(steps[place - 1].argval)
            name = step.argval if has_names else step.argval.partition(".")[0]
            chain = module = ("import", "." * level + name)
        elif step.opname == "IMPORT_FROM":
            chain = (*(module if has_names else chain), step.argval)
        elif step.opname.startswith("STORE_") and chain:
            found[step.argval[0] if isinstance(step.argval, tuple) else step.argval] = chain
            chain = ()
    return found


@functools.lru_cache(maxsize=64)
def _parsed(text: str, flags: int = 0) -> tuple[ast.Module, frozenset[types.CodeType]]:
    """The syntax tree of a file, and the code of everything in it."""
    return ast.parse(text), frozenset(
        all_codes(compile(text, "", "exec", flags, dont_inherit=True))
    )


def _read(file: str, variables: dict[str, Any], name: str) -> str:
    """The whole source of a file, of a cell in a notebook, or of what was typed."""
    linecache.checkcache(file)
    text = "".join(linecache.getlines(file, variables))
    if not text:
        raise CannotTravelError(
            f"the source of {name} cannot be read", "define it in a file or in a notebook"
        )
    return text


def _cells() -> Iterator[tuple[str, str]]:
    """The names and texts of what a notebook has run, the latest first."""
    for name, entry in reversed(linecache.cache.copy().items()):
        # Entries of real files have a modification time.
        if len(entry) == 4 and entry[1] is None:
            yield name, "".join(entry[2])
    for text in _timed_texts():
        yield "<timed exec>", text


def _timed_texts() -> Iterator[str]:
    """What a notebook has run with `%time` and `%%time`, the latest first."""
    ipython: Any = sys.modules.get("IPython")
    shell = ipython and ipython.get_ipython()
    for cell in reversed(shell.history_manager.input_hist_raw if shell else []):
        if cell.lstrip().startswith("%%time"):
            yield cell.partition("\n")[2]
        yield from re.findall(r"^\s*%time\s+(.+)", cell, re.MULTILINE)


def function_source(function: types.FunctionType) -> tuple[Any, str]:
    """The syntax tree of a function, and its text."""
    code, variables = function.__code__, function.__globals__
    if code.co_filename in ("<timed exec>", "<timed eval>"):
        for text in _timed_texts():
            with contextlib.suppress(CannotTravelError):
                return _find(text, code, function.__qualname__, changed=False)
    text = _read(code.co_filename, variables, function.__qualname__)
    # pytest changes the code of tests.
    return _find(text, code, function.__qualname__, changed="@pytest_ar" in variables)


@functools.lru_cache(maxsize=256)
def _find(text: str, code: types.CodeType, name: str, *, changed: bool) -> tuple[Any, str]:
    """Finds the function with this code in a text."""
    try:
        # In a notebook the imports from `__future__` of earlier cells hold, too.
        tree, codes = _parsed(text, code.co_flags & _FUTURE | ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    except SyntaxError:
        tree, codes = ast.Module([], []), frozenset()
    kinds = (ast.Lambda,) if code.co_name == "<lambda>" else (ast.FunctionDef, ast.AsyncFunctionDef)
    found: list[Any] = [
        node
        for node in ast.walk(tree)
        if isinstance(node, kinds) and first_line(node) == code.co_firstlineno
    ]
    if not found or (code not in codes and not changed):
        raise CannotTravelError(
            f"{code.co_filename} has changed since {name} was defined", "import or run it again"
        )
    if len(found) > 1 and sys.version_info >= (3, 11):
        # One step of a lambda is at the place of its expression.
        places = set(code.co_positions())
        found = [node for node in found if _place(getattr(node, "body", None)) in places]
    if len(found) != 1:
        raise CannotTravelError(
            f"{code.co_filename}:{code.co_firstlineno} has several functions",
            f"define {name} on a line of its own",
        )
    (node,) = found
    if isinstance(node, ast.Lambda):
        # Parentheses keep the lines of a long expression together.
        return node, f"({ast.get_source_segment(text, node)})"
    return node, _segment(text, node.lineno, node)


@functools.lru_cache(maxsize=256)
def factory_source(node: Any, source: str, free: tuple[str, ...]) -> str | None:
    """Source for the same code as `_objects._factory` builds, at a third of the cost to a task.

    The text begins one line above the function, and keeps the lines and columns of its body. The
    result is None if the function's layout leaves no room for that.
    """
    if not 1 < node.lineno <= _MAX_FACTORY_LINE or getattr(node, "type_params", None):
        return None
    start = f"def _make({', '.join(free)}):"
    if isinstance(node, ast.Lambda):
        has_defaults = node.args.defaults or any(node.args.kw_defaults)
        return None if has_defaults else f"{start} return \\\n{source}"
    first = node.body[0]
    header_lines = first.lineno - node.lineno
    body = "".join(io.StringIO(source).readlines()[header_lines:])
    is_indented = first.col_offset > 1 and body.startswith(" " * first.col_offset)
    # Decorators stand above the line of their statement, and a backslash can join two lines.
    if not is_indented or getattr(first, "decorator_list", None) or "\\\n" in source:
        return None
    arguments = copy.deepcopy(node.args)
    arguments.defaults, arguments.kw_defaults = [], [None] * len(arguments.kwonlyargs)
    for part in ast.walk(arguments):
        if isinstance(part, ast.arg):
            part.annotation = None
    keyword = "def" if isinstance(node, ast.FunctionDef) else "async def"
    header = f"{keyword} _made({ast.unparse(arguments)}):" + "\n" * header_lines
    return f"{start}\n {header}{body}\n return _made"


def _place(node: Any) -> tuple[int | None, ...] | None:
    if not isinstance(node, ast.expr):
        return None
    return node.lineno, node.end_lineno, node.col_offset, node.end_col_offset


def _segment(text: str, first: int, node: Any) -> str:
    return "".join(io.StringIO(text).readlines()[first - 1 : node.end_lineno])


def first_line(node: Any) -> int:
    """The line of a definition, or of its first decorator."""
    first: int = min(part.lineno for part in [node, *getattr(node, "decorator_list", ())])
    return first


def has_source(value: type) -> bool:
    """Whether the source text of a class can be found."""
    try:
        class_source(value)
    except CannotTravelError:
        return False
    return True


def _statements(text: str) -> list[ast.stmt]:
    """The statements at the top of a text."""
    try:
        return _parsed(text, ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)[0].body
    except SyntaxError:
        # A cell that failed.
        return []


def class_source(value: type) -> tuple[ast.ClassDef, str, str]:
    """The syntax tree of a class, its text, and the file that has it."""
    name, variables = value.__qualname__, vars(sys.modules[value.__module__])
    if "." in name:
        raise CannotTravelError(
            f"the class {name} cannot travel", "define it outside of functions and classes"
        )
    methods = [part for part in vars(value).values() if isinstance(part, types.FunctionType)]
    # In a notebook only the methods know the cell. Those of dataclasses have no file.
    named = [variables.get("__file__"), *(method.__code__.co_filename for method in methods)]
    files = [str(file) for file in named if file and not file.startswith(("<string", "<timed"))]
    texts: Iterator[tuple[str, str]] = ((file, _read(file, variables, name)) for file in files)
    if "__file__" not in variables:
        texts = itertools.chain(texts, _cells())
    for file, text in texts:
        for node in reversed(_statements(text)):
            if isinstance(node, ast.ClassDef) and node.name == name:
                return node, _segment(text, first_line(node), node), file
    raise CannotTravelError(
        f"the source of the class {name} cannot be read", "define it at the top of a file"
    )
