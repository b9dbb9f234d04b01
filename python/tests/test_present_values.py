"""Calls see the values that classes, functions and own modules have when they are submitted."""

import ast
import base64
import os
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

import polity
from polity import _environment

FILES = {
    "config.py": """
        import enum, threading
        RATE, OTHER, HIDDEN = 1, 1, 1
        TABLE, MISSING, LOCK, MODEL = {"a": 1}, object(), threading.Lock(), None
        class Mode(enum.Enum):
            SLOW, FAST = 1, 2
        MODE = Mode.SLOW
        class Limits:
            high = 1
            def scaled(self, x=RATE): return x, self.high, OTHER
        def is_fast(): return MODE is Mode.FAST
        def is_limits(value): return isinstance(value, Limits)
        def is_missing(value=MISSING): return value is MISSING
        def rate():
            with LOCK: return RATE
        def replaced(): return "old"
        def calls_replaced(): return replaced()
    """,
    "dynamic.py": "A = B = 1",
    "tables/__init__.py": """
        import importlib.resources, json, os, pkgutil
        from pathlib import Path
        PATHS = {"table": Path(__file__).parent / "data/table.json"}
        HERE = os.path.dirname(__file__)
        def by_path(): return json.loads(PATHS["table"].read_text())
        def by_text(): return json.load(open(os.path.join(HERE, "data/table.json")))
        def by_file(): return json.loads((Path(__file__).parent / "data/table.json").read_text())
        def by_resources():
            return json.loads((importlib.resources.files("tables") / "data/table.json").read_text())
        def by_pkgutil(): return json.loads(pkgutil.get_data(__name__, "data/table.json"))
        def by_import():
            from .inner import values
            return values.VALUE
        def place(): return str(PATHS["table"])
    """,
    "tables/inner/values.py": "VALUE = 1",
    "tables/data/table.json": "[7]",
    "tables/.env": "PASSWORD=at-home",
}

CHANGES = """
    import config, dynamic, functools, tables, tables.inner.values, typing
    from dataclasses import dataclass, field

    SIZE = 1
    class Missing: pass
    MISSING = Missing()
    class Settings:
        rate, table, gone = 1, {"a": 1}, 1
        class Inner:
            depth = 1
        def size(self, size=SIZE, *, named=SIZE): return size, named
        def is_missing(self, value=MISSING): return value is MISSING
        @staticmethod
        def static(size=SIZE): return size
        @classmethod
        def of_class(cls, size=SIZE): return size, cls.rate
        @property
        def configured(self): return config.OTHER
        def old(self): return "old"
    @dataclass
    class Box:
        size: int = SIZE
        items: list = field(default_factory=list)
    class Pair(typing.NamedTuple):
        size: int = SIZE
    def counted(): return counted.calls
    def imports():
        import config as renamed
        from config import TABLE
        return renamed.HIDDEN, TABLE

    SIZE = 9
    Settings.rate, Settings.table["a"], Settings.added, Settings.Inner.depth = 5, 5, 5, 5
    Settings.old = lambda self: "new"
    del Settings.gone
    counted.calls = 5
    config.RATE, config.OTHER, config.HIDDEN, config.TABLE["a"] = 5, 6, 7, 8
    config.MODE, config.Limits.high, config.replaced = config.Mode.FAST, 5, lambda: "new"
    dynamic.B, tables.inner.values.VALUE = 5, 5

    def observe(settings, limits):
        return [
            Settings.rate, Settings.table, Settings.added, Settings.Inner.depth, settings.old(),
            hasattr(Settings, "gone"), settings.size(), Settings.static(), Settings.of_class(),
            settings.configured, settings.is_missing(), settings.is_missing(MISSING),
            vars(Box()), Box.size, tuple(Pair()), Pair._field_defaults, counted(), imports(),
            config.RATE, config.rate(), config.is_fast(), config.is_limits(limits), limits.scaled(),
            config.is_missing(), config.calls_replaced(), [getattr(dynamic, n) for n in "AB"],
            tables.by_path(), tables.by_text(), tables.by_resources(), tables.by_import(),
        ]

    import multiprocessing, concurrent.futures
    context = multiprocessing.get_context("fork")
    for kind in concurrent.futures.ProcessPoolExecutor, polity.Executor:
        with kind(1, context) as pool:
            print(pool.submit(observe, Settings(), config.Limits()).result())
"""


@pytest.fixture
def run(stand_in, tmp_path):
    """Runs a script beside the modules. Returns what it printed, and its warnings."""
    directory = tmp_path / "project"
    for name, text in FILES.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(textwrap.dedent(text))

    def run(script):
        (directory / "main.py").write_text("import polity\n" + textwrap.dedent(script))
        environment = {**os.environ, "PYTHONPATH": str(Path(polity.__file__).parents[1])}
        command = [sys.executable, "main.py"]
        done = subprocess.run(
            command, cwd=directory, env=environment, capture_output=True, text=True, timeout=120
        )
        assert done.returncode == 0, done.stderr
        return done.stdout.splitlines(), done.stderr

    return run


def sent(stand_in):
    """Every byte that the node has got."""
    tasks = [task for job in stand_in.jobs.values() for task in job["added"]]
    calls = [base64.b64decode(task.get("parameters", {}).get("CALLS", "")) for task in tasks]
    return b"".join([*stand_in.files.values(), *calls]) + repr(stand_in.jobs).encode()


def test_a_call_sees_what_it_sees_in_a_process_pool(run):
    (local, remote), warnings = run(CHANGES)
    assert ast.literal_eval(remote) == ast.literal_eval(local)
    assert ast.literal_eval(remote)[:5] == [5, {"a": 5}, 5, 5, "new"]
    assert not warnings


def test_a_function_of_a_package_finds_its_data(run, stand_in, tmp_path):
    printed, _ = run("""
        import tables
        with polity.Executor() as pool:
            for name in "by_path by_text by_file by_resources by_pkgutil by_import place".split():
                print(pool.submit(getattr(tables, name)).result())
    """)
    assert printed[:6] == ["[7]"] * 5 + ["1"]
    # The stand-in could also read the caller's own files.
    assert not printed[6].startswith(str(tmp_path))
    assert b"at-home" not in sent(stand_in)


def test_a_value_that_cannot_be_sent_is_named(run):
    printed, warnings = run("""
        import config, enum, sqlite3, threading
        config.MODEL, config.TABLE["a"] = sqlite3.connect(":memory:"), threading.Lock()
        LOW = 1
        class Level(enum.Enum):
            FIRST = LOW
        LOW = 2
        with polity.Executor() as pool:
            print(pool.submit(lambda: config.MODEL.execute("")).exception())
            print(pool.submit(lambda: Level.FIRST.value).exception())
            pool.submit(lambda: len(config.TABLE)).result()
    """)
    assert printed[0] == "config.MODEL is a sqlite3.Connection, which cannot travel"
    assert printed[1].startswith("Level.FIRST is 1 for the caller, but its source now gives 2")
    assert "without later changes: config.TABLE is a _thread.lock" in warnings


def test_secrets_stay_at_home(run, stand_in, monkeypatch):
    monkeypatch.setenv("SERVICE_TOKEN", "from-the-environment")
    printed, _ = run("""
        import config, os
        config.HIDDEN = "-".join(["never", "read"])
        class Service:
            rate, headers = 2, None
        Service.headers = {"authorization": [f"Bearer {os.environ['SERVICE_TOKEN']}"]}
        with polity.Executor() as pool:
            print(pool.submit(lambda: Service.rate * config.RATE).result())
            print(pool.submit(lambda: Service.headers["authorization"]).exception())
    """)
    assert printed[0] == "2"
    assert (
        "Service.headers holds the value of your environment variable SERVICE_TOKEN" in printed[1]
    )
    assert b"from-the-environment" not in sent(stand_in)
    assert b"never-read" not in sent(stand_in)


def test_secrets_in_bytes_and_files_stay_at_home(run, stand_in, monkeypatch, tmp_path):
    monkeypatch.setenv("SERVICE_TOKEN", "from-the-environment")
    for name in ("credentials.json", "server.pem"):
        (tmp_path / "project/tables" / name).write_text("from-a-file")
    printed, warnings = run("""
        import os, tables
        from os import environ
        class Service:
            key = None
        Service.key = os.environ["SERVICE_TOKEN"].encode()
        with polity.Executor(env={"MODE": "fast"}) as pool:
            print(pool.submit(lambda: len(Service.key)).exception())
            print(pool.submit(lambda: environ["MODE"]).result())
            print(pool.submit(tables.by_path).exception())
    """)
    assert "Service.key holds the value of your environment variable SERVICE_TOKEN" in printed[0]
    assert printed[1:] == ["fast", "None"]
    assert "credentials.json does not travel" in warnings
    assert b"from-the-environment" not in sent(stand_in)
    assert b"from-a-file" not in sent(stand_in)


def test_a_directory_of_secrets_travels_only_as_an_input(run, stand_in, tmp_path):
    (tmp_path / "project/tables/secrets").mkdir()
    (tmp_path / "project/tables/secrets/prod.json").write_text("from-a-file")
    script = """
        import tables
        with polity.Executor(inputs={}) as pool:
            pool.submit(tables.by_path).result()
    """
    assert "secrets/prod.json does not travel" in run(script.format(None))[1]
    assert b"from-a-file" not in sent(stand_in)
    assert not run(script.format(["tables"]))[1]
    assert b"from-a-file" in sent(stand_in)


def test_secrets_in_members_and_defaults_stay_at_home(run, stand_in, monkeypatch):
    monkeypatch.setenv("SERVICE_TOKEN", "from-the-environment")
    printed, _ = run("""
        import collections, enum, os
        class Keys(enum.Enum):
            PLAIN, TEXT = 1, os.getenv("SERVICE_TOKEN")
            NESTED = (2, os.getenv("SERVICE_TOKEN", "").encode())
        def call(key=os.environ["SERVICE_TOKEN"], n=2, *, named=[os.environ["SERVICE_TOKEN"]]):
            return len(key) * n + len(named)
        Login = collections.namedtuple("Login", "key port", defaults=[call.__defaults__[0], 80])
        with polity.Executor() as pool:
            print(pool.submit(lambda: Keys.PLAIN.value).result())
            print(pool.submit(call, "a", named="b").result())
            print(pool.submit(lambda: Login("a").port).result())
            print(pool.submit(call, named="b").exception())
            print(pool.submit(call, "a").exception())
            print(pool.submit(lambda: len(Login().key)).exception())
    """)
    assert b"from-the-environment" not in sent(stand_in)
    assert printed[:3] == ["1", "3", "80"]
    for line, owner in zip(printed[3:], ["call", "call.named", "Login"], strict=True):
        assert line.startswith(f"a default of {owner} holds the value of your environment variable")


def test_a_private_default_with_a_secret_does_not_become_none(run, monkeypatch):
    monkeypatch.setenv("SERVICE_TOKEN", "from-the-environment")
    printed, _ = run("""
        import os
        def call(*, _key=os.environ["SERVICE_TOKEN"]):
            return len(_key)
        with polity.Executor() as pool:
            print(pool.submit(call).exception())
    """)
    assert "holds the value of your environment variable" in printed[0]


@pytest.mark.parametrize("variable", ["GIT_AUTHOR_NAME", "KEYMAP"])
def test_a_variable_that_only_resembles_a_secret_travels(stand_in, monkeypatch, variable):
    value = "laboratory"
    monkeypatch.setenv(variable, value)
    with polity.Executor() as pool:
        assert pool.submit(lambda name=value: name).result() == value


def test_a_default_that_stands_in_the_source_travels(stand_in, monkeypatch):
    monkeypatch.setenv("DB_PASSWORD", "postgres")
    with polity.Executor() as pool:
        assert pool.submit(lambda user="postgres": user).result() == "postgres"


def test_a_secret_can_begin_like_a_path(monkeypatch, tmp_path):
    monkeypatch.setenv("SERVICE_TOKEN", "/k3Jx+base64")
    monkeypatch.setenv("SERVICE_KEY_FILE", str(tmp_path))
    secrets = _environment.Environment().secrets()
    assert "SERVICE_TOKEN" in secrets
    assert "SERVICE_KEY_FILE" not in secrets
