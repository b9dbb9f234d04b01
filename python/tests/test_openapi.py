"""Requests made from the OpenAPI document, sent to a real node."""

import json
import subprocess
import sys
from pathlib import Path

from polity import _node

SETTINGS = Path(__file__).with_name("schemathesis.toml")


def test_a_node_treats_requests_as_its_document_says(node, tmp_path, monkeypatch):
    monkeypatch.setenv("SCHEMATHESIS_HOOKS", str(SETTINGS.with_name("openapi_formats.py")))
    # The first request starts the node.
    assert _node.Node().request("GET", "/v1/status")
    for flow in ["fed", "changed"]:
        spec = {"sources": {"lines": {"from": {"api": {}}}}}
        assert _node.Node().request("POST", "/v1/flows", {"flow": flow, "spec": spec})
    address = json.loads((node / "api.json").read_text())["addr"]
    token = (node / "api.token").read_text().strip()
    program = Path(sys.executable).with_name("schemathesis")
    options = ["--header", f"Authorization: Bearer {token}", "--seed", "1", "--no-color"]
    command = [program, "--config-file", SETTINGS, "run", f"http://{address}/v1/openapi.json"]
    found = subprocess.run([*command, *options], cwd=tmp_path, capture_output=True, text=True)
    assert found.returncode == 0, found.stdout + found.stderr
    assert "passed" in found.stdout
