"""Programs that were written for a released version keep working, and its receipts rerun."""

import functools
import inspect
import json
import lzma
import subprocess
from pathlib import Path

import pytest

import polity
from polity import _node

RELEASED = Path(__file__).with_name("released")
ARCHIVES = Path(__file__).parents[2] / "crates/node/tests/released"
RELEASES = ["f90a517", "74de154", "7dd813f", "118a127"]


def each_release_since(first):
    return pytest.mark.parametrize("release", RELEASES[RELEASES.index(first) :])


@each_release_since("f90a517")
def test_the_package_has_every_released_name_and_parameter(release):
    for line in (RELEASED / release / "python.txt").read_text().splitlines():
        name, _, parameter = line.partition("\t")
        path = name.removesuffix("()").split(".")
        item = functools.reduce(getattr, path, polity)
        assert len(path) > 1 or path[0] in polity.__all__
        assert not parameter or parameter in inspect.signature(item).parameters, line


@each_release_since("f90a517")
def test_the_http_api_keeps_what_it_has_promised(node, release):
    current = _node.Node().request("GET", "/v1/openapi.json")
    assert broken_promises(released_document(release), current) == []


def test_a_break_of_the_http_api_is_noticed_and_an_addition_is_not_one():
    def broken_by(change, *path):
        changed = released_document("74de154")
        change(functools.reduce(dict.get, path, changed))
        return broken_promises(released_document("74de154"), changed)

    order = ["components", "schemas", "JobOrder"]
    summary = ["components", "schemas", "JobSummary"]
    job = ["paths", "/v1/jobs/{job}", "get", "parameters"]
    assert broken_by(lambda methods: methods.pop("get"), "paths", "/v1/jobs")
    assert broken_by(lambda parameters: parameters.pop(), *job)
    assert broken_by(lambda parameters: parameters[-1].update(required=True), *job)
    assert broken_by(lambda fields: fields.pop("seed"), *order, "properties")
    assert broken_by(lambda required: required.append("seed"), *order, "required")
    assert broken_by(lambda required: required.remove("job"), *summary, "required")
    assert broken_by(lambda fields: fields.update(tasks={"type": "string"}), *summary, "properties")
    assert not broken_by(lambda fields: fields.update(new={"type": "string"}), *order, "properties")


@pytest.fixture
def reviewer(tmp_path, monkeypatch):
    """Works in an empty directory, without a node."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    monkeypatch.delenv("POLITY_DATA", raising=False)


@pytest.mark.scientific
@each_release_since("74de154")
def test_a_released_receipt_of_a_script_reruns(reviewer, monkeypatch, release):
    unpack(f"v{release}/background.tar.xz", "./python")
    monkeypatch.chdir("python")
    report = rerun("out", "--inputs", ".")
    assert "3 of 3 tasks gave the same result" in report
    assert "Program   Python 3.15.0" in report


@pytest.mark.scientific
@each_release_since("7dd813f")
@pytest.mark.parametrize("study", ["paper.zip", "study"])
def test_a_released_study_reruns(reviewer, release, study):
    unpack(f"v{release}/study.tar.xz")
    assert "9 of 9 tasks gave the same result" in " ".join(rerun(study).split())


@pytest.mark.scientific
@each_release_since("7dd813f")
def test_a_released_task_in_segments_reruns(reviewer, release):
    unpack(f"v{release}/study.tar.xz")
    report = json.loads(rerun("segments", "--inputs", "sum.py", "--json"))
    assert report["verdict"] == "repeated"
    assert Path("segments/.polity/stdout/task").read_text() == "465\n"


def unpack(archive, *members):
    subprocess.run(["tar", "xJf", ARCHIVES / archive, *members], check=True)


def rerun(results, *options):
    done = _node.command("verify", results, "--genesis", "genesis.polity", "--rerun", *options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def released_document(release):
    return json.loads(lzma.decompress((RELEASED / release / "openapi.json.xz").read_bytes()))


def broken_promises(released, current):
    """The differences between two OpenAPI documents that break a client of the first."""
    return [
        f"{method} {path}: {problem}"
        for path, methods in released["paths"].items()
        for method in methods
        for problem in broken_in_operation(released, current, path, method)
    ]


def broken_in_operation(released, current, path, method):
    if method not in current["paths"].get(path, {}):
        return ["is gone"]
    old = facts_of_operation(released, released["paths"][path][method])
    new = facts_of_operation(current, current["paths"][path][method])

    def is_demand(place, fact):
        return place.startswith("request") and fact.startswith("requires")

    # A request may require less than before. It may require more only inside a new field.
    old_objects = {place for place, fact in old if fact == "type object"}
    lost = [f"{place} lost `{fact}`" for place, fact in old - new if not is_demand(place, fact)]
    demanded = [
        f"{place} {fact}"
        for place, fact in new - old
        if is_demand(place, fact) and place in old_objects
    ]
    return sorted(lost + demanded)


def facts_of_operation(document, operation):
    """Pairs of a place in the request or in an answer, and a fact about that place."""
    schemas = document["components"]["schemas"]
    parameters = {f"{each['in']}.{each['name']}": each for each in operation.get("parameters", [])}
    request = {
        "type": "object",
        "properties": {name: parameter["schema"] for name, parameter in parameters.items()},
        "required": [name for name, parameter in parameters.items() if parameter.get("required")],
    }
    bodies = {"request": operation.get("requestBody", {}), **operation["responses"]}
    if bodies["request"].get("required"):
        request["required"].append("body")
    facts = {("id", operation["operationId"]), *facts_of_schema(schemas, request, "request")}
    for name, body in bodies.items():
        facts.add((name, "exists"))
        for media_type, content in body.get("content", {}).items():
            schema = content.get("x-line-schema", content.get("schema", {}))
            facts |= facts_of_schema(schemas, schema, f"{name} {media_type} ")
    return facts


def facts_of_schema(schemas, schema, place, enclosing=()):
    """References are followed, because the name of a schema is not on the wire."""
    facts = {(place, "exists")}
    if isinstance(schema, bool):
        return facts
    name = schema.get("$ref", "").rpartition("/")[2]
    if name and name not in enclosing:
        facts |= facts_of_schema(schemas, schemas[name], place, (*enclosing, name))
    labels = {"type": "type", "enum": "value", "const": "value", "required": "requires"}
    for keyword, label in labels.items():
        values = schema.get(keyword, [])
        values = values if isinstance(values, list) else [values]
        facts |= {(place, f"{label} {value}") for value in values}

    parts = [(f".{field}", part) for field, part in schema.get("properties", {}).items()]
    parts += [(f"[{index}]", part) for index, part in enumerate(schema.get("prefixItems", []))]
    parts += [(".*", part) for part in schema.get("patternProperties", {}).values()]
    parts += [(".*", schema.get("additionalProperties", False)), ("[]", schema.get("items", False))]
    for step, part in parts:
        if part is not False:
            facts |= facts_of_schema(schemas, part, place + step, enclosing)

    cases = schema.get("oneOf", []) + schema.get("anyOf", [])
    cases = [facts_of_schema(schemas, case, place, enclosing) for case in cases]
    objects = [case for case in cases if (place, "type object") in case]
    for where, fact in set().union(*cases):
        # A union requires a field only if each of its objects does.
        is_requirement = where == place and fact.startswith("requires")
        if not is_requirement or all((where, fact) in case for case in objects):
            facts.add((where, fact))
    return facts
