"""Runs the code cells of a notebook as Jupyter does, without IPython.

`polity run` appends the cells and a call of `main`, and sends the whole as the job's script.
`polity verify --rerun` makes the same bytes again, so a released version of this file never
changes: see `RUNNERS` in crates/client/src/job/script/notebook.rs.
"""

from __future__ import annotations
import __future__

import ast
import builtins
import contextlib
import importlib
import inspect
import io
import linecache
import os
import re
import shlex
import sys
import tokenize
import traceback
import types
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Literal, NoReturn

# A cell's position among all cells, its source, and whether its tags allow it to fail.
Source = tuple[int, str, bool]

# Magics that measure code, with the letters of their options that take a value.
MEASURING = {
    "time": "",
    "timeit": "nrpv",
    "prun": "lsTD",
    "lprun": "fmTDu",
    "memit": "rti",
    "mprun": "fT",
}
# Magics that people write without their % as the only line of a cell.
AUTOMATIC = re.compile(r"(cat|cd|conda|env|ls|matplotlib|mkdir|pip|pwd|run|time|timeit|whos?)( |$)")
ASSIGNMENT = re.compile(r"([^=]+=\s*)([%!].*)")
HELP = re.compile(r"\?.*|[\w.*\[\]'\"]+ ?\?\??")
FILE_BACKEND = re.compile(r"(?im)^[\w.]*(\.use|switch_backend)\(['\"](agg|pdf|pgf|ps|svg)['\"]")
FUTURE_FLAGS = __future__.annotations.compiler_flag
PYLAB = "import numpy, matplotlib, pylab; from matplotlib import pyplot; from pylab import *"
# The maximum number of magics in one note, and of characters of each.
NOTE_MAGICS, MAGIC_CHARS = 8, 50


class LeftOut:
    """The value of `x = !command`. It fails when it is used, so that no result is made up."""

    def __init__(self, magic: str) -> None:
        self._magic = magic

    def __repr__(self) -> str:
        return f"<left out: {self._magic}>"

    def _fail(self, *_: object) -> NoReturn:
        raise RuntimeError(
            f"this value comes from `{self._magic}`, which was left out; write that line in Python"
        )

    __getattr__ = __getitem__ = __iter__ = __len__ = __eq__ = __add__ = __str__ = _fail


class Captured:
    """What a cell with `%%capture` printed."""

    stdout = stderr = ""

    def show(self) -> None:
        """Prints it now."""
        sys.stdout.write(self.stdout)
        sys.stderr.write(self.stderr)

    __call__ = show


class Cell:
    """One cell, translated to Python line by line, so that tracebacks have its line numbers."""

    def __init__(self, notebook: Notebook, number: int, source: str, may_fail: bool) -> None:
        self.notebook = notebook
        self.number = number
        self.may_fail = may_fail
        self.file = f"{notebook.name}, cell {number}"
        self.capture: list[str] | None = None
        self.keeps_names = True
        self.lines = re.split(r"\r\n|\r|\n", source)
        self._read_cell_magics()
        if FILE_BACKEND.search(source):
            notebook.shows_figures = "never"
        self._read_line_magics()
        lines = [f"{line}\n" for line in self.lines]
        self.text = "".join(lines)
        linecache.cache[self.file] = (len(self.text), None, lines, self.file)

    def _read_cell_magics(self) -> None:
        for at, line in enumerate(self.lines):
            magic = re.fullmatch(r"\s*%%(\w+|!)\s*(.*)", line)
            if not magic:
                if line.strip():
                    break
                continue
            name, rest = magic.groups()
            self.lines[at] = ""
            if name in MEASURING:
                self.notebook.unmeasured.append((f"%%{name}", self.number))
                self.keeps_names = name != "timeit"
                self.lines[at] = without_options(rest, MEASURING[name])
            elif name == "capture":
                self.capture = rest.split()
            elif name in ("writefile", "file") and rest:
                text = "\n".join(self.lines[at + 1 :]).removesuffix("\n") + "\n"
                self.lines = [f"__notebook__.write_file({rest!r}, {text!r})"]
                return
            else:
                self.notebook.left_out.append((f"{line.strip()} with its cell", self.number))
                self.lines = []
                return
        first = next((line for line in self.lines if line.strip()), "")
        indent = first[: len(first) - len(first.lstrip())]
        if not first.lstrip().startswith("#"):
            self.lines = [line.removeprefix(indent) for line in self.lines]

    def _read_line_magics(self) -> None:
        filled = [at for at, line in enumerate(self.lines) if line.strip()]
        if len(filled) == 1 and self._is_automatic(self.lines[filled[0]]):
            self.lines[filled[0]] = "%" + self.lines[filled[0]]
        at = 0
        while at < len(self.lines):
            line = self.lines[at]
            code = line.strip()
            assigned = ASSIGNMENT.fullmatch(code)
            target, magic = assigned.groups() if assigned else ("", code)
            if target and (code.startswith("#") or not is_python(f"{target}0")):
                target, magic = "", code
            if magic.startswith(("%", "!")) or HELP.fullmatch(magic):
                for following in range(at + 1, len(self.lines)):
                    if not magic.endswith("\\"):
                        break
                    magic = magic[:-1] + self.lines[following].strip()
                    self.lines[following] = ""
                if magic.startswith("%timeit "):
                    # Its code becomes a string, with the lines that its open brackets take in.
                    count = statement_lines([magic[1:], *self.lines[at + 1 :]], 0)
                    magic = "\n".join([magic, *self.lines[at + 1 : at + count]])
                    self.lines[at + 1 : at + count] = [""] * (count - 1)
                indent = line[: len(line) - len(line.lstrip())]
                self.lines[at] = indent + self._translate(target, magic)
            at += statement_lines(self.lines, at)

    def _is_automatic(self, line: str) -> bool:
        found = AUTOMATIC.match(line)
        if not found or re.match(r"\s*[=,]", line[found.end() :]):
            return False
        return not is_python(line) or not self.notebook.may_define(found[1])

    def _translate(self, target: str, magic: str) -> str:
        """The line of Python that stands for a magic. `target` is `x = `, or empty."""
        found = re.fullmatch(r"%\s*(\w+)(?:\s+(.*))?", magic, re.DOTALL)
        name, rest = (found[1], found[2] or "") if found else ("", "")
        code = without_options(rest, MEASURING[name]) if name in MEASURING else ""
        if code and not code.startswith(("%", "!")):
            self.notebook.unmeasured.append((f"%{name}", self.number))
            if name == "timeit":
                # Its code changes objects, but assigns no variables of the notebook.
                code = f"exec({code!r}, {{**globals(), **locals()}})"
            if name == "time" or not target:
                return target + code
            return f"{code}; {target}__notebook__.LeftOut({magic!r})"
        if not target:
            variable = re.fullmatch(r"(\w+)(?:\s*=\s*|\s+)([^${}]*)", rest)
            if name in ("env", "set_env") and variable:
                return f"__notebook__.set_variable{variable.groups()!r}"
            if name == "run" and re.fullmatch(r"(-i\s+)?[\w./][\w./-]*\.py(\s[^${}]*)?", rest):
                return f"__notebook__.run_file({rest!r}, globals())"
            if name == "pylab":
                return f"{PYLAB}; from numpy import *; np, plt = numpy, pyplot"
        if name == "matplotlib":
            # With the other backends, later cells draw into the same figure.
            self.notebook.shows_figures = "after cells" if "inline" in rest else "at the end"
        self.notebook.left_out.append((magic, self.number))
        return f"{target}__notebook__.LeftOut({magic!r})" if target else f"pass  # {magic}"

    def compile(self) -> list[tuple[types.CodeType, bool]]:
        """The parts of the cell, each with whether Jupyter shows its value."""
        flags = ast.PyCF_ALLOW_TOP_LEVEL_AWAIT | self.notebook.flags
        tree = compile(self.text, self.file, "exec", flags | ast.PyCF_ONLY_AST, dont_inherit=True)
        parts = []
        for statement in tree.body:
            if isinstance(statement, ast.Expr):
                line = self.lines[(statement.end_lineno or 1) - 1].encode()
                shown = not line[statement.end_col_offset :].lstrip().startswith(b";")
                expression = ast.Expression(statement.value)
                code = compile(expression, self.file, "eval", flags, dont_inherit=True)
            else:
                module, shown = ast.Module([statement], []), False
                code = compile(module, self.file, "exec", flags, dont_inherit=True)
            flags |= code.co_flags & FUTURE_FLAGS
            parts.append((code, shown and self.keeps_names))
        self.notebook.flags |= flags & FUTURE_FLAGS
        return parts

    def run(self, names: dict[str, Any], parts: list[tuple[types.CodeType, bool]]) -> None:
        """Runs the parts, prints the last value, and saves the open figures."""
        names = names if self.keeps_names else dict(names)
        with self._captured(names):
            for at, (code, shown) in enumerate(parts, 1):
                value = eval(code, names)
                if code.co_flags & inspect.CO_COROUTINE:
                    value = importlib.import_module("asyncio").run(value)
                shows_all = InteractiveShell.ast_node_interactivity == "all"
                if shown and value is not None and (at == len(parts) or shows_all):
                    builtins._ = value  # type: ignore[attr-defined]
                    display(value)
        if self.notebook.shows_figures == "after cells":
            show_figures()

    @contextlib.contextmanager
    def _captured(self, names: dict[str, Any]) -> Iterator[None]:
        if self.capture is None:
            yield
            return
        captured, stdout, stderr = Captured(), io.StringIO(), io.StringIO()
        with contextlib.ExitStack() as streams:
            if "--no-stdout" not in self.capture:
                streams.enter_context(contextlib.redirect_stdout(stdout))
            if "--no-stderr" not in self.capture:
                streams.enter_context(contextlib.redirect_stderr(stderr))
            yield
        captured.stdout, captured.stderr = stdout.getvalue(), stderr.getvalue()
        names.update({word: captured for word in self.capture if word.isidentifier()})


class Notebook:
    """All cells. Raises SyntaxError before any of them has run."""

    def __init__(self, name: str, sources: list[Source]) -> None:
        self.name = name
        self.left_out: list[tuple[str, int]] = []
        self.unmeasured: list[tuple[str, int]] = []
        self.shows_figures: Literal["after cells", "at the end", "never"] = "after cells"
        self.flags = 0
        self.cells: list[Cell] = []
        self._parts: dict[int, list[tuple[types.CodeType, bool]]] = {}
        for source in sources:
            cell = Cell(self, *source)
            self.cells.append(cell)
            if not cell.may_fail:
                self._parts[cell.number] = cell.compile()

    def may_define(self, name: str) -> bool:
        """Whether the cells so far use a name as a variable."""
        return any(name in code.co_names for parts in self._parts.values() for code, _ in parts)

    def run(self) -> None:
        """Runs the cells in a module `__main__` of their own. Ends the program at an error."""
        self._note("these lines need IPython or a shell, and were left out", self.left_out)
        self._note("the code of these magics runs once, and is not measured", self.unmeasured)
        runner = types.SimpleNamespace(**globals())
        vars(builtins).update(display=display, __notebook__=runner)
        if any("IPython" in cell.text for cell in self.cells):
            add_ipython()
        main_module = sys.modules["__main__"] = types.ModuleType("__main__")
        for cell in self.cells:
            try:
                cell.run(vars(main_module), self._parts.get(cell.number) or cell.compile())
            except Exception as error:
                print_error(error)
                if not cell.may_fail:
                    sys.exit(1)
        if self.shows_figures == "at the end":
            show_figures()

    def _note(self, text: str, magics: list[tuple[str, int]]) -> None:
        named = [
            f"{magic[:MAGIC_CHARS]}{'…' * (len(magic) > MAGIC_CHARS)} (cell {number})"
            for magic, number in dict.fromkeys(magics)
        ]
        for at in range(0, len(named), NOTE_MAGICS):
            some = ", ".join(named[at : at + NOTE_MAGICS])
            print(f"polity: {self.name}: {text}: {some}", file=sys.stderr)


def is_python(line: str) -> bool:
    """Whether a line is a whole statement."""
    try:
        ast.parse(line)
    except (SyntaxError, ValueError):
        return False
    return True


def statement_lines(lines: list[str], first: int) -> int:
    """The number of lines of the statement that begins in a line. No magic is among the others."""
    if lines[first].lstrip()[:1] in ("", "#"):
        return 1
    rest = (f"{lines[at].lstrip()}\n" for at in range(first, len(lines)))
    # The compiler reports a statement without an end.
    with contextlib.suppress(tokenize.TokenError, SyntaxError):
        for token in tokenize.generate_tokens(lambda: next(rest, "")):
            if token.type == tokenize.NEWLINE:
                return token.start[0]
    return len(lines) - first


def without_options(words: str, with_value: str) -> str:
    """The code that follows the options of a magic."""
    valued = rf"-[a-z]*[{with_value}]\s*[^\s-]\S*|" if with_value else ""
    return re.sub(rf"^(?:(?:{valued}--[\w-]+|-[cioqrt]+)(?:\s+|$))*", "", words.strip())


def write_file(words: str, text: str) -> None:
    """Does what `%%writefile` does."""
    *options, name = shlex.split(words)
    with Path(name).open("a" if {"-a", "--append"} & {*options} else "w", encoding="utf-8") as file:
        file.write(text)
    # A later cell may import the file.
    importlib.invalidate_caches()


def set_variable(name: str, value: str) -> None:
    """Does what `%env` does."""
    os.environ[name] = value


def run_file(words: str, names: dict[str, Any]) -> None:
    """Does what `%run` does with a script."""
    arguments = shlex.split(words)
    shares_names = arguments[0] == "-i"
    before, sys.argv = sys.argv, arguments[shares_names:]
    try:
        code = compile(Path(sys.argv[0]).read_bytes(), sys.argv[0], "exec", dont_inherit=True)
        own = names if shares_names else {"__name__": "__main__", "__file__": sys.argv[0]}
        try:
            exec(code, own)
        except SystemExit as end:
            if end.code:
                raise
        names.update({name: value for name, value in own.items() if not name.startswith("__")})
    finally:
        sys.argv = before


def show_figures() -> None:
    """Shows and closes the open figures. The interpreter saves what `plt.show()` shows."""
    pyplot = sys.modules.get("matplotlib.pyplot")
    if pyplot and pyplot.get_fignums():
        pyplot.show()
        pyplot.close("all")


def display(*values: object, **_: object) -> None:
    """Prints values as text. A figure is saved at the end of its cell."""
    figures = sys.modules.get("matplotlib.figure")
    for value in values:
        if figures and isinstance(value, figures.Figure):
            # An earlier cell may have closed it.
            importlib.import_module("matplotlib.pyplot").figure(value)
        else:
            print(repr(value))


class Shown:
    """Stands in for `HTML`, `Markdown`, `Image` and the other classes of `IPython.display`."""

    def __init__(self, data: object = None, *_: object, **options: object) -> None:
        self.data = next(iter(options.values()), None) if data is None else data

    def __repr__(self) -> str:
        return self.data if isinstance(self.data, str) else f"<{type(self).__name__}>"


class InteractiveShell:
    """Has the one setting of IPython that notebooks often change."""

    ast_node_interactivity = "last_expr"


def add_ipython() -> None:
    """Supplies the parts of IPython with which notebooks show things."""
    classes = "Audio Code FileLink HTML IFrame Image JSON Javascript Latex Markdown Math Pretty SVG"
    members: dict[str, Any] = {
        name: type(name, (Shown,), {}) for name in [*classes.split(), "Video", "YouTubeVideo"]
    }
    for name in ("clear_output", "set_matplotlib_formats", "get_ipython"):
        members[name] = lambda *_, **__: None
    for name in ("", "_html", "_latex", "_markdown", "_pretty"):
        members[f"display{name}"] = display
    # matplotlib asks for the version.
    members.update(InteractiveShell=InteractiveShell, version_info=(9, 0, 0), __path__=[])
    for part in ("", ".display", ".core", ".core.display", ".core.interactiveshell"):
        module = sys.modules[f"IPython{part}"] = types.ModuleType(f"IPython{part}")
        vars(module).update(members)
        parent, _, name = module.__name__.rpartition(".")
        if parent:
            setattr(sys.modules[parent], name, module)


def print_error(error: BaseException) -> None:
    """Prints the traceback without the frames of this file."""
    entries, entry, kept = [], error.__traceback__, None
    while entry:
        entries.append(entry)
        entry = entry.tb_next
    for entry in reversed(entries):
        if entry.tb_frame.f_globals is not globals():
            kept = types.TracebackType(kept, entry.tb_frame, entry.tb_lasti, entry.tb_lineno)
    # Before Python 3.13, the built-in hook looks for the lines of cells in files.
    is_built_in = sys.excepthook is sys.__excepthook__
    hook = traceback.print_exception if is_built_in else sys.excepthook
    hook(type(error), error.with_traceback(kept), kept)


def main(sources: list[Source]) -> None:
    """Runs the notebook. Under another name than `__main__`, only checks its syntax."""
    name = Path(__file__).name
    if __name__ != "__main__":
        Notebook(name, sources)
        return
    try:
        notebook = Notebook(name, sources)
    except SyntaxError as error:
        print_error(error)
        sys.exit(1)
    notebook.run()
