"""Writes functions and arguments as source text and values, which `_objects.py` reads."""

from __future__ import annotations

import ast
import contextlib
import copyreg
import functools
import hashlib
import importlib.util
import itertools
import marshal
import os
import sys
import types
import warnings
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path, PurePath
from typing import Any

from . import _attributes, _own_modules, _present, _script, _source
from ._environment import Environment
from ._errors import CannotTravelError
from ._kv_errors import NO_LIVE_KEYS, NOT_IN_TASKS
from ._parts import NotPlainError, type_name
from ._values import Writer

# Instances of other packages have a form that differs between versions.
_STABLE = sys.stdlib_module_names | {"numpy"}
_ADVICE = "functions and plain values can: numbers, texts, lists, dictionaries, arrays, tables"
# The global generators of random numbers, and the environment. Each task has its own.
_OF_EACH_TASK = (
    ("random", "_inst"),
    ("numpy.random.mtrand", "_rand"),
    ("os", "environ"),
    ("os", "environb"),
)
_GENERATORS = ("Random", "RandomState", "Generator")
# The attributes from which scipy makes a distribution of several variables again.
_MULTIVARIATE = {
    "dirichlet": ("alpha",),
    "multinomial": ("n", "p"),
    "multivariate_normal": ("mean", "cov", "allow_singular"),
}
# Variables that Python sets in every module, so they are not sent.
_OF_MODULE = ("__name__", "__doc__", "__package__", "__spec__", "__loader__")
# Names by which a function finds the files of its package.
_FINDS_FILES = {"resources", "pkgutil", "__file__", "__package__", "__spec__"}
# Every Python reads this format, and equal values give equal bytes. Results never use it.
MARSHAL_VERSION = 2
_SCALARS = frozenset([type(None), bool, int, float, str, bytes])


@dataclass(frozen=True)
class Message:
    """A value as it travels."""

    content: bytes
    files: dict[str, Path]
    """The caller's own modules and their data, by their paths in the working directory there."""
    state: bytes = b""
    """For arguments: a digest of their code and its variables, which the calls of a task share."""

    def digest(self) -> bytes:
        """Equal for messages with the same content and the same own modules."""
        digest = hashlib.sha256(self.content)
        digest.update(ascii(self.files).encode())
        return digest.digest()


def write(
    value: Any, what: str, environment: Environment | None = None, *, is_shared: bool = False
) -> Message:
    """The message with a value, in which functions and classes may occur.

    `what` names the value in a `CannotTravelError`. The classes in the message are registered with
    `environment`, so that results may contain them. `is_shared` means that many tasks get this
    same message.
    """
    return _Message(what, environment or Environment(), is_shared=is_shared).write(value)


def write_arguments(
    args: tuple[Any, ...], named: dict[str, Any], what: str, environment: Environment
) -> Message:
    """Like `write`, and with the `state` that decides which calls may share a task."""
    if _SCALARS.issuperset(map(type, (*args, *named, *named.values()))):
        # Reading JSON would take longer there than a small call.
        return Message(marshal.dumps((args, named), MARSHAL_VERSION), {})
    value = [list(args), named]
    # Plain values need no search for code.
    with contextlib.suppress(NotPlainError, RecursionError):
        plain = Writer()
        return Message(plain.finish([plain.json_of(value), [], [], []]), {})
    writer = _Message(what, environment, is_shared=False)
    message = writer.write(value)
    if not writer.code:
        return message
    return replace(message, state=write(writer.code, what, environment).digest())


@dataclass(frozen=True)
class _Place:
    """Where the value is that is being written."""

    owner: str
    """Its name in errors."""
    is_variable: bool = False
    module: str = ""
    """The module that holds it. Paths beside that module map to the task's working directory."""
    is_setting: bool = False
    """True for a value sent implicitly, like a class attribute. It is checked for secrets."""


class _SecretError(CannotTravelError):
    """A value contains a secret from an environment variable."""


class _Message:
    def __init__(self, owner: str, environment: Environment, *, is_shared: bool) -> None:
        self._place = _Place(owner)
        self._environment = environment
        self._is_shared = is_shared
        self._writer = Writer(self._other)
        self._own = _own_modules.OwnModules(environment.modules, environment.inputs)
        self._definitions: list[Any] = []
        self._numbers: dict[int, int] = {}
        # Keeps the objects alive, so that their ids are not reused.
        self._objects: list[Any] = []
        # The functions, classes and whole modules whose use of own modules is still to be followed.
        self._to_follow: list[Any] = []
        self._followed: set[int] = set()
        self._variables_of_modules: dict[tuple[str, str], Any] = {}
        self._warnings: list[str] = []

    def write(self, value: Any) -> Message:
        try:
            written = self._writer.json_of(value)
            while self._to_follow:
                self._follow(self._to_follow.pop())
        except RecursionError:
            reason = "contains itself, or is nested too deeply"
            raise CannotTravelError(f"{self._place.owner} {reason}", _ADVICE) from None
        except NotPlainError as error:
            raise CannotTravelError(
                f"{self._place.owner} has a {error}, which cannot travel", error.instead
            ) from None
        for text in self._warnings:
            warnings.warn(text, RuntimeWarning, stacklevel=5)
        self._environment.add_modules(self._own.roots)
        variables = [[module, one] for (module, _), one in self._variables_of_modules.items()]
        parts = [written, [*self._own.roots], self._definitions, variables]
        return Message(self._writer.finish(parts), self._own.files())

    @property
    def code(self) -> list[Any]:
        """The caller's functions and classes, and the modules, that the written value contains."""
        return [one for one in self._objects if id(one) in self._followed]

    def _move(self, place: _Place) -> None:
        self._place = place
        self._writer.text = self._text if place.module or place.is_setting else None

    @contextlib.contextmanager
    def _at(self, **changes: Any) -> Iterator[None]:
        """Changes the place for a while. After an error it stays, so that the error can name it."""
        before = self._place
        self._move(replace(before, **changes))
        yield
        self._move(before)

    @functools.cached_property
    def _secrets(self) -> dict[str, str]:
        return self._environment.secrets()

    @contextlib.contextmanager
    def _ignoring_secrets_in(self, source: str) -> Iterator[None]:
        """Ignores secrets that appear in the source, such as "postgres": it travels anyway."""
        secrets = self._secrets
        self._secrets = {name: secrets[name] for name in secrets if secrets[name] not in source}
        try:
            yield
        finally:
            self._secrets = secrets

    def _refuse_secrets(self, content: str | bytes) -> None:
        for name, secret in self._secrets.items():
            if secret in content if isinstance(content, str) else os.fsencode(secret) in content:
                raise _SecretError(
                    f"{self._place.owner} holds the value of your environment variable {name}",
                    f"if others may read it, give the executor env={{'{name}': …}}",
                )

    def _has_secret(self, simple: Any) -> bool:
        """Whether a text, a byte string or a tuple of them holds a secret."""
        if type(simple) is tuple:
            return any(map(self._has_secret, simple))
        if type(simple) is bytes:
            simple = os.fsdecode(simple)
        return type(simple) is str and any(secret in simple for secret in self._secrets.values())

    def _text(self, text: str) -> Any:
        """The JSON of a text in a variable."""
        if self._place.is_setting:
            self._refuse_secrets(text)
        module = self._place.module
        path = _own_modules.path_there(text, module) if text.startswith("/") else None
        if path is None:
            return text
        root = module.partition(".")[0]
        if path.partition("/")[0] == root:
            self._own.need(root, self._place.owner, optional=True)
        return {"path": path}

    def _other(self, value: Any) -> dict[str, int]:
        """The JSON of a value that is not plain."""
        if isinstance(value, types.ModuleType):
            # Nobody knows which of its variables the call will read.
            self._to_follow.append(value)
        return self._reference(value)

    def _reference(self, value: Any, *, shared: bool = False) -> dict[str, int]:
        """Stands for an object that the message defines once."""
        number = self._numbers.get(id(value))
        if number is None:
            # An object may refer to itself.
            number = self._numbers[id(value)] = len(self._definitions)
            self._objects.append(value)
            self._definitions.append(None)
            parts = (
                {"kind": "value", "value": self._writer.json_of(value)}
                if shared
                else self._define(value)
            )
            self._definitions[number] = {"dict": [*parts.items()]}
        return {"object": number}

    def _define(self, value: Any) -> dict[str, Any]:
        """The parts of a definition, as JSON."""
        if isinstance(value, types.ModuleType):
            self._own.need(value.__name__, self._place.owner, module=value)
            return {"kind": "import", "module": value.__name__, "name": ""}
        found = self._importable(value) or _global_object(value)
        if found is not None:
            return {"kind": "import", "module": found[0], "name": found[1]}
        if self._own.defines(value):
            self._to_follow.append(value)
            where = {"kind": "import", "module": value.__module__, "name": value.__qualname__}
            return where | self._settings(value, _present.of_definition)
        if isinstance(value, types.FunctionType):
            self._to_follow.append(value)
            parts = self._function(value)
            parts["settings"] += self._settings(value, _present.of_object)["settings"]
            return parts
        if isinstance(value, type):
            self._environment.add_class(value)
            is_named_tuple = value.__bases__ == (tuple,) and hasattr(value, "_field_defaults")
            if is_named_tuple and not _source.has_source(value):
                return self._named_tuple(value)
            self._to_follow.append(value)
            return self._class(value) | self._settings(value, _present.of_definition)
        return self._instance(value)

    def _settings(self, value: Any, find: _present.Find) -> dict[str, Any]:
        """What the source of a function or class does not say: the values that it has now."""
        found = find(value, self._environment.modules)
        settings = [self._setting(value.__module__, value.__qualname__, *one) for one in found]
        if not isinstance(value, type):
            return {"settings": settings}
        simple = _present.members(value).items()
        members = self._writer.json_of({n: one for n, one in simple if not self._has_secret(one)})
        return {"settings": settings, "present": [*vars(value)], "members": members}

    def _defaults(
        self, module: str, of: str, path: list[str], values: Any, withheld: list[Any]
    ) -> Any:
        """The JSON of a tuple or dictionary of defaults. For each secret it has None, and
        `withheld` gets a setting that makes its use an error.
        """
        is_named = type(values) is dict
        written = []
        for key, value in values.items() if is_named else enumerate(values, -len(values)):
            setting = self._setting(module, of, [*path, key], value, is_required=True)
            _, _, json, reason = setting
            if reason is not None:
                withheld.append(setting)
            written.append([key, json] if is_named else json)
        return {"dict" if is_named else "tuple": written}

    def _setting(
        self, module: str, of: str, path: list[Any], value: Any, *, is_required: bool = False
    ) -> list[Any]:
        """The present value of an attribute, or why it cannot travel: see `_attributes.apply`.

        A required value stays behind only if it is a secret. Other reasons raise their error.
        """
        place, kept, modules = self._place, self._writer.mark(), self._own.mark()
        lists = (self._definitions, self._objects, self._to_follow, self._warnings)
        lengths = [len(one) for one in lists]
        try:
            with self._at(
                owner=_attributes.label(of, path), is_variable=True, module=module, is_setting=True
            ):
                written = self._shared(value)
                for content in self._writer.kept_since(kept):
                    self._refuse_secrets(content)
                return [path, type(value).__name__, written, None]
        except (CannotTravelError, NotPlainError, RecursionError) as error:
            if is_required and not isinstance(error, _SecretError):
                raise
            reason = self._reason(error)
        for dropped in self._objects[lengths[1] :]:
            del self._numbers[id(dropped)]
        for one, length in zip(lists, lengths, strict=True):
            del one[length:]
        self._writer.forget(kept)
        self._own.forget(modules)
        self._move(place)
        return [path, type(value).__name__, None, reason]

    def _reason(self, error: Exception) -> str:
        """Why the value at the current place cannot travel."""
        if isinstance(error, CannotTravelError):
            return error.message if error.next == _ADVICE else f"{error.message}; {error.next}"
        if isinstance(error, NotPlainError):
            return f"{self._place.owner} has a {error}, which cannot travel"
        return f"{self._place.owner} contains itself, or is nested too deeply"

    def _follow(self, value: Any) -> None:
        """Adds the variables of own modules that a function or class reads, or all of a module."""
        if id(value) in self._followed:
            return
        self._followed.add(id(value))
        if isinstance(value, types.ModuleType):
            for name in list(vars(value)) if self._own.has(value.__name__) else ():
                self._follow_chain(value, [name])
        elif isinstance(value, types.FunctionType):
            self._follow_function(value)
        for part in _present.code_in(value, self._environment.modules):
            # The import there defines these, and they need their present values as well.
            if self._own.defines(part):
                self._reference(part)
            else:
                self._to_follow.append(part)

    def _follow_function(self, function: types.FunctionType) -> None:
        code, variables = function.__code__, function.__globals__
        name, package = str(variables.get("__name__")), variables.get("__package__")
        if name.partition(".")[0] in self._environment.modules:
            return
        chains = _source.chains_in(code)
        if package and name != "__main__" and _uses_its_package(chains, variables):
            self._own.need(name, function.__qualname__, optional=True)
        module = sys.modules.get(name) if self._own.has(name) else None
        if module and code.co_filename == variables.get("__file__") and code.co_name != "<lambda>":
            # The file travels, so it must still have this function.
            _source.function_source(function)
        for kind, first, *rest in chains:
            if kind == "import":
                with contextlib.suppress(ImportError):
                    imported = importlib.util.resolve_name(first, package)
                    self._follow_chain(sys.modules.get(imported), rest)
            elif kind == "free":
                self._follow_chain(_present.closure(function).get(first), rest)
            elif module is not None:
                self._follow_chain(module, [first, *rest])
            else:
                self._follow_chain(variables.get(first), rest)

    def _follow_chain(self, value: Any, names: list[str]) -> None:
        """Adds the variable of an own module to which a chain of attributes leads."""
        for name in [*names, "__dict__"]:
            if not isinstance(value, types.ModuleType) or not self._own.has(value.__name__):
                return
            if name == "__dict__":
                self._to_follow.append(value)
            if name.startswith("__") or name not in vars(value):
                return
            key, value = (value.__name__, name), vars(value)[name]
            if key not in self._variables_of_modules and not isinstance(value, types.ModuleType):
                self._variables_of_modules[key] = self._setting(key[0], key[0], [name], value)

    def _variables(
        self, of: str, values: Iterable[tuple[str, Any]], module: str | None = None
    ) -> dict[str, Any]:
        """The variables that a function or class of a module uses, or the state of an instance."""
        changes = {} if module is None else {"is_variable": True, "module": module}
        written = []
        for name, value in values:
            with self._at(owner=f"{name}, which {of} uses,", **changes):
                # `_follow` finds the variables that code reads of a module.
                is_named = module is not None and isinstance(value, types.ModuleType)
                written.append([name, self._reference(value) if is_named else self._shared(value)])
        return {"dict": written}

    def _shared(self, value: Any) -> Any:
        """The JSON of a value that functions may share and change."""
        changes = type(value) in (list, dict, set, bytearray)
        return self._reference(value, shared=True) if changes else self._writer.json_of(value)

    def _function(self, function: types.FunctionType) -> dict[str, Any]:
        code, name, variables = function.__code__, function.__qualname__, function.__globals__
        # A decorator gives its function the `__module__` of another one.
        module = str(variables.get("__name__", function.__module__))
        node, source = _source.function_source(function)
        self._own.need_all(_source.names_in(code, "IMPORT_NAME"), name)
        names = _source.names_in(code, "LOAD_GLOBAL", "LOAD_NAME")
        used = [(n, variables[n]) for n in names if n in variables and n not in _OF_MODULE]
        cells = zip(code.co_freevars, function.__closure__ or (), strict=True)
        withheld: list[Any] = []
        defaults, named = function.__defaults__ or (), function.__kwdefaults__ or {}
        # The search for secrets reads the whole environment.
        with self._ignoring_secrets_in(source) if defaults or named else contextlib.nullcontext():
            defaults = self._defaults(module, name, ["__defaults__"], defaults, withheld)
            named = self._defaults(module, name, ["__kwdefaults__"], named, withheld)
        return {
            "kind": "function",
            "name": name,
            "short_name": code.co_name,
            "module": module,
            "source": source,
            "factory": _source.factory_source(node, source, code.co_freevars),
            "file": code.co_filename,
            "line": node.lineno,
            "uses": self._variables(name, used, module),
            "modules": self._submodules(
                name,
                [variables.get(n) for n in names],
                {part for inner in _source.all_codes(code) for part in inner.co_names},
            ),
            "free": self._variables(name, [(n, cell.cell_contents) for n, cell in cells], ""),
            "defaults": defaults,
            "kwdefaults": named,
            "settings": withheld,
        }

    def _class(self, value: type) -> dict[str, Any]:
        name, variables = value.__qualname__, vars(sys.modules[value.__module__])
        node, source, file = _source.class_source(value)
        imported, names, attributes = _names_in_class(node)
        self._own.need_all(imported, name)
        used = [(n, variables[n]) for n in names if n in variables and n not in _OF_MODULE]
        return {
            "kind": "class",
            "name": name,
            "module": value.__module__,
            "source": source,
            "file": file,
            "line": _source.first_line(node),
            "uses": self._variables(name, used, value.__module__),
            "modules": self._submodules(name, [variable for _, variable in used], attributes),
        }

    def _submodules(self, of: str, packages: Iterable[Any], names: set[str]) -> list[str]:
        """The modules inside of packages that a definition reaches by their names.

        `import a.b` sets a variable with the package `a`, and lets functions use `a.b`.
        """
        roots = {f"{package.__name__}." for package in packages if hasattr(package, "__path__")}
        loaded = list(sys.modules) if roots else []
        found = sorted(
            module
            for root in roots
            for module in loaded
            if module.startswith(root) and names.issuperset(module[len(root) :].split("."))
        )
        self._own.need_all(found, of)
        return found

    def _named_tuple(self, value: Any) -> dict[str, Any]:
        """A class that `collections.namedtuple` has made, which has no source."""
        withheld: list[Any] = []
        path, defaults = ["__new__", "__defaults__"], (*value._field_defaults.values(),)
        return {
            "kind": "named_tuple",
            "name": value.__qualname__,
            "module": value.__module__,
            "fields": list(value._fields),
            "defaults": self._defaults("", value.__qualname__, path, defaults, withheld),
            "settings": withheld,
        }

    def _instance(self, value: Any) -> dict[str, Any]:
        """What `pickle` would store of an object."""
        kind, owner = type(value), self._place.owner
        package = kind.__module__.partition(".")[0]
        if package == "polity" and kind.__name__ in ("Keys", "Lock", "Watch"):
            raise CannotTravelError(f"{owner} cannot travel: {NO_LIVE_KEYS}", NOT_IN_TASKS)
        refusal = CannotTravelError(
            f"{owner} is a {type_name(value)}, which cannot travel", _ADVICE
        )
        family = kind.__name__.removesuffix("_frozen") if package == "scipy" else None
        if family not in _MULTIVARIATE and self._importable(kind) and package not in _STABLE:
            raise refusal
        if self._is_shared and package in ("random", "numpy") and kind.__name__ in _GENERATORS:
            self._warnings.append(
                f"{owner} is a generator of random numbers, so every task draws the same numbers "
                "from its copy. Create the generator inside the function, or pass each call its own"
            )
        parts: Any
        if family in _MULTIVARIATE:
            given = [getattr(value, name) for name in _MULTIVARIATE[family]]
            make = vars(sys.modules["scipy.stats"])[family]
            parts = (make, given, None)
            if _global_object(value.random_state) is None:
                parts = (make, [*given, value.random_state])
        elif isinstance(value, PurePath):
            parts = (kind, [str(value)]) if package == "pathlib" else value.__reduce__()
        elif isinstance(value, functools._lru_cache_wrapper):
            known: Any = value.cache_parameters()
            arguments = (value.__wrapped__, known["maxsize"], known["typed"], functools._CacheInfo)
            parts = (kind, arguments)
        else:
            try:
                reduce = copyreg.dispatch_table.get(kind)
                parts = reduce(value) if reduce else value.__reduce_ex__(4)
            except (TypeError, AttributeError) as error:
                raise refusal from error
        if isinstance(parts, str):
            # Its name would have to lead to it.
            raise refusal
        make, arguments, state, items, pairs = (*parts, None, None, None)[:5]
        json_of = self._writer.json_of
        has_names = type(state) is dict and all(type(name) is str for name in state)
        # Code recognises an object such as `MISSING = object()` by its identity.
        is_marker = make is getattr(copyreg, "__newobj__") and len(arguments) == 1  # noqa: B009
        is_marker = is_marker and not (state or items or pairs)
        marker = self._environment.marker(value, add=self._place.is_variable) if is_marker else None
        return ({} if marker is None else {"marker": marker}) | {
            "kind": "instance",
            "make": json_of((make, tuple(arguments))),
            "state": self._variables(f"a {type_name(value)}", state.items())
            if has_names
            else json_of(state),
            "items": json_of(list(items or ())),
            "pairs": json_of(list(pairs or ())),
        }

    def _importable(self, value: Any) -> tuple[str, str] | None:
        """The module and name under which the interpreter there has an object."""
        name = getattr(value, "__qualname__", None) or getattr(value, "__name__", None)
        module = getattr(value, "__module__", None) or type(value).__module__
        if not isinstance(name, str) or not isinstance(module, str):
            return None
        root = module.partition(".")[0]
        # The name at the top stays when a package is reorganised.
        candidates = (root, module) if root in self._environment.modules else ()
        # A private class may call itself by the name without the underscore.
        for candidate, path in itertools.product(candidates, (name, f"_{name}")):
            found: Any = sys.modules.get(candidate)
            for part in path.split("."):
                found = getattr(found, part, None)
            if found is value:
                return candidate, path
        return None


def _global_object(value: Any) -> tuple[str, str] | None:
    """The module and name of a library singleton without `__name__`, which a task can import."""
    for module, name in _OF_EACH_TASK:
        if module in sys.modules and vars(sys.modules[module]).get(name) is value:
            return module, name
    if type(value).__module__.startswith("scipy.stats."):
        families = vars(sys.modules["scipy.stats"])
        return next((("scipy.stats", name) for name in families if families[name] is value), None)
    return None


@functools.lru_cache(maxsize=256)
def _names_in_class(node: ast.ClassDef) -> tuple[set[str], list[str], set[str]]:
    """The modules that a class imports, and the names of the variables and attributes in it."""
    names = {part.id for part in ast.walk(node) if isinstance(part, ast.Name)} - {node.name}
    attributes = {part.attr for part in ast.walk(node) if isinstance(part, ast.Attribute)}
    return _script.imported(node), sorted(names), attributes


def _uses_its_package(chains: list[tuple[str, ...]], variables: dict[str, Any]) -> bool:
    """Whether a function imports from its package, or looks for files in it."""
    for kind, first, *rest in chains:
        origin = getattr(variables.get(first), "__module__", None) if kind == "global" else first
        if {first, *rest} & _FINDS_FILES or str(origin).startswith((".", "importlib.", "pkgutil")):
            return True
    return False
