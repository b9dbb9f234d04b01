"""Follows the walk-through of each paper, as a reader in a clone does."""

import tempfile
from pathlib import Path

import pytest
from page_examples import DOCS, follow_in_terminal


@pytest.mark.parametrize("paper", ["dace", "cel-aut", "decube", "cell0", "ipdm"])
def test_the_walk_through_works_and_cleans_up(paper, monkeypatch):
    with tempfile.TemporaryDirectory() as home:
        for kind in ("DATA", "CONFIG", "STATE", "CACHE"):
            monkeypatch.setenv(f"XDG_{kind}_HOME", f"{home}/{kind}")
        monkeypatch.delenv("POLITY_DATA", raising=False)
        monkeypatch.delenv("POLITY_NETWORK", raising=False)
        clone = Path(home, "clone")
        clone.mkdir()
        (clone / "examples").symlink_to(DOCS.parent / "examples")
        follow_in_terminal(f"papers/{paper}.md", clone)
        assert list(clone.iterdir()) == [clone / "examples"]
