"""A user without a node runs jobs in another network, over TLS."""

import json
import socket
from pathlib import Path

import pytest

import polity
from polity._node import command


def ok(*args):
    done = command(*args)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.fixture
def grant(tmp_path, monkeypatch):
    """Starts the node of an owner who has one job. Each call gives the user a new grant."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        api = f"127.0.0.1:{probe.getsockname()[1]}"
    data = tmp_path / "owner/polity-embedded"
    data.mkdir(parents=True, mode=0o700)
    settings = f'[gateway.tls]\naddr = "{api}"\n[guests]\nstorage_bytes = 8000000\n'
    (data / "config.toml").write_text(settings)
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("POLITY_DATA", raising=False)
    monkeypatch.setenv("XDG_DATA_HOME", str(data.parent))
    Path("square.py").write_text("import os; print(int(os.environ['x']) ** 2)")

    def give(budget):
        key = json.loads(ok("key", "show", "--json"))["owner"]
        terms = ["--may", "submit", "--budget", budget, "--api", api]
        # As an editor on Windows may save it.
        text = ok("grant", key, *terms, "--data", str(data))
        Path("north.grant").write_text(text, encoding="utf-16", newline="\r\n")
        ok("network", "add", "north", "north.grant")

    try:
        polity.run("square.py", params={"x": [9]}).wait()
        monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "guest"))
        yield give
    finally:
        ok("down", "--force", "--data", str(data))


def test_a_guest_runs_and_verifies_until_its_budget_is_used_up(grant, monkeypatch):
    grant("100")
    with pytest.raises(polity.NodeError, match="no job"):
        polity.job(network="north")
    job = polity.run("square.py", params={"x": [2, 3]}, network="north")
    assert [result.stdout for result in job.results()] == ["4\n", "9\n"]
    assert job.verify().pinned
    with polity.Executor(network="north") as executor:
        assert list(executor.map(bytes, [1, 1_500_000])) == [bytes(1), bytes(1_500_000)]
    usage = json.loads(ok("network", "list", "--json"))[0]["usage"]
    assert usage["storage_left_bytes"] < 6_500_000

    Path("large").write_bytes(b"".join(bytes([byte]) * 2**20 for byte in range(32)))
    monkeypatch.setenv("POLITY_NETWORK", "north")
    with pytest.raises(polity.NodeError, match="would exceed"):
        polity.run("square.py", inputs="large")

    with monkeypatch.context() as patch:
        patch.delenv("POLITY_NETWORK")
        patch.setenv("POLITY_DATA", "guest/polity-networks/north")
        with pytest.raises(polity.UsageError, match="cannot run private jobs"):
            polity.run("square.py", private=True)

    grant("0.000001")
    results = polity.run("square.py", params={"x": range(4)}).results()
    assert ["budget" in str(result.error()) for result in results if not result.ok] == [True] * 3
    with pytest.raises(polity.NodeError, match="budget of your grant is used up"):
        polity.run("square.py")
    assert not Path("guest/polity-embedded").exists()
