"""A node of this test run, in a directory of its own."""

import os
import signal
import threading
from pathlib import Path

import pytest
from networks import stop_background_node
from stand_in import StandIn


def pytest_configure():
    """A run that is stopped shows where it was, and stops its nodes, as after Ctrl-C."""

    def interrupt(*_):
        # `timeout` sends the signal twice.
        signal.signal(signal.SIGTERM, lambda *_: None)
        raise KeyboardInterrupt

    signal.signal(signal.SIGTERM, interrupt)
    os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))


def _named(variable):
    path = os.environ.get(variable)
    if not path:
        pytest.fail(f"set {variable}, or run everything with: cargo xtask test --systems")
    return Path(path)


@pytest.fixture(scope="session")
def node(tmp_path_factory):
    """Starts with the first request, as for a user who has set up nothing."""
    program = _named("POLITY")
    home = tmp_path_factory.mktemp("home")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_DATA_HOME", str(home))
        patch.delenv("POLITY_DATA", raising=False)
        yield home / "polity-embedded"
        stop_background_node(program, home / "polity-embedded")


@pytest.fixture
def stand_in(tmp_path, monkeypatch):
    """A stand-in for a node, which runs calls with this Python."""
    server = StandIn()
    server.write_address(tmp_path / "polity-embedded")
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.delenv("POLITY_DATA", raising=False)
    # No command may start another node.
    monkeypatch.setenv("POLITY", "/nonexistent/polity")
    threading.Thread(target=server.serve_forever, daemon=True).start()
    earlier = set(threading.enumerate())
    yield server
    # An executor that outlives its test would talk to the next stand-in, and block Python's exit.
    for thread in set(threading.enumerate()) - earlier:
        if thread.name == "polity-calls":
            thread.join(timeout=60)
            assert not thread.is_alive(), "an executor was not shut down"
    server.shutdown()
    server.server_close()


@pytest.fixture(scope="session")
def guests():
    return _named("POLITY_GUESTS")


@pytest.fixture(scope="session")
def weather():
    return Path(__file__).parents[2] / "examples/data"
