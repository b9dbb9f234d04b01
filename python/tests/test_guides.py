"""Follows the guides that need this package or models, from top to bottom."""

import os
import subprocess

import pytest
from page_examples import follow, run

pytestmark = pytest.mark.scientific


@pytest.mark.parametrize(
    ("page", "examples"),
    [("guides/python.md", 1), ("reference/python.md", 1), ("guides/functions.md", 3)],
)
def test_the_page_works(node, tmp_path, page, examples):
    assert len(follow(page, tmp_path)) == examples


def test_the_page_on_models_works(node, tmp_path, monkeypatch):
    serve = [os.environ["POLITY"], "model", "serve", "--listen", "127.0.0.1:0"]
    with subprocess.Popen(serve, stdout=subprocess.PIPE, text=True) as server:
        try:
            exports = server.stdout.readline() + server.stdout.readline()
            for name in ("OPENAI_BASE_URL", "OPENAI_API_KEY"):
                monkeypatch.setenv(name, run(["sh", "-ec", f'{exports}printf %s "${name}"'], "."))
            assert len(follow("guides/models.md", tmp_path)) == 2
        finally:
            server.terminate()
