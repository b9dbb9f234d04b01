"""Real models from the hub, through the command line, this package and OpenAI's client."""

import json
import os
import subprocess
import tarfile
import urllib.error
import urllib.request
from pathlib import Path

import numpy as np
import onnxruntime
import openai
import pytest
import tokenizers

import polity

pytestmark = pytest.mark.scientific

MINILM = "Xenova/all-MiniLM-L6-v2"
SMOL = "HuggingFaceTB/SmolLM2-135M-Instruct"
QUESTION = "What is the capital of France?"
TEXTS = ["The sky is blue.", "Grüße aus Köln, 東京!", "A receipt shows who ran what. " * 9]


def run(*args, exit=0, **options):  # noqa: A002
    done = subprocess.run([os.environ["POLITY"], *args], capture_output=True, text=True, **options)
    assert done.returncode == exit, done.stdout + done.stderr
    return done


@pytest.fixture(scope="module", autouse=True)
def models(node):
    # Converting takes long, and test_guides.py may have added the same models to this node.
    known = run("model", "list").stdout
    if "minilm" not in known:
        assert "member" in run("model", "add", "minilm@1.0.0", MINILM).stderr
    if "smol" not in known:
        run("model", "add", "smol@1.0.0", SMOL, "--quantize", "int8")


@pytest.fixture(scope="module")
def client():
    serve = [os.environ["POLITY"], "model", "serve", "--listen", "127.0.0.1:0", "--json"]
    serve += ["--allow-origin", "http://localhost:3000/"]
    with subprocess.Popen([*serve, "--verify", "single"], stdout=subprocess.PIPE) as server:
        try:
            about = json.loads(server.stdout.readline())
            key = Path(about["key_file"])
            assert key.stat().st_mode & 0o777 == 0o600
            with openai.OpenAI(base_url=about["url"], api_key=key.read_text()) as client:
                yield client
        finally:
            server.terminate()


@pytest.fixture(scope="module")
def reference_embeddings(tmp_path_factory):
    directory = tmp_path_factory.mktemp("reference") / "new" / "minilm"
    run("get", "minilm@1.0.0", "-o", directory)
    tokenizer = tokenizers.Tokenizer.from_file(str(directory / "tokenizer.json"))
    tokenizer.no_padding()
    session = onnxruntime.InferenceSession(directory / "model.onnx")

    def embed(text):
        ids = np.array([tokenizer.encode(text).ids])
        inputs = {"input_ids": ids, "attention_mask": ids * 0 + 1, "token_type_ids": ids * 0}
        mean = session.run(None, inputs)[0][0].mean(axis=0)
        return mean / np.linalg.norm(mean)

    return np.array([embed(text) for text in TEXTS])


def test_a_private_job_is_named_after_its_model_and_keeps_its_prompt(node, tmp_path):
    ask = ["--prompt", "Hi", "--max-tokens", "1", "--verify", "single", "--private"]
    run("model", "run", "smol", *ask, "-o", tmp_path / "out")
    assert (tmp_path / "out/.polity/inputs/prompt").read_text() == "Hi"
    job = json.loads(run("job", "list", "--json").stdout)[0]
    assert job["program_name"] == "smol@1.0.0"
    api = json.loads((node / "api.json").read_text())
    url = f"http://{api['addr']}/v1/jobs/{job['job']}/archive"
    token = (node / "api.token").read_text()
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {token}"})
    with urllib.request.urlopen(request) as body, tarfile.open(fileobj=body, mode="r|") as archive:
        names = {Path(entry.name).name for entry in archive}
    assert {"prompt", "model.json", "options.json", "prompt.json"} <= names


def test_an_answer_reruns_with_other_kernels_and_for_a_stranger(node, tmp_path):
    out = tmp_path / "out"
    done = run(
        "model", "run", "smol", "--prompt", QUESTION, "--max-tokens", "9", "-o", out, "--with-page"
    )
    assert (out / "verify.html").exists()
    assert "Paris" in done.stdout
    assert "executors see" in done.stderr
    assert "SmolLM2" in run("job", "describe").stdout
    assert "smol" in run("job", "list").stdout
    run("verify", out, "--rerun", env={**os.environ, "POLITY_KERNELS": "scalar"})

    stranger = {**os.environ, "XDG_DATA_HOME": str(tmp_path), "POLITY_KERNEL_THREADS": "1"}
    run("job", "get", "last", "-o", tmp_path / "again")
    rerun = ["verify", tmp_path / "again", "--rerun", "--genesis", node / "genesis.polity"]
    assert "model/" in run(*rerun, env=stranger, exit=125).stderr
    report = dict(json.loads(run("verify", out, "--json").stdout)["summary"]["facts"])
    assert "by its own description" in report["Model"]
    assert report["Program"].startswith("llama")
    assert QUESTION in report["Prompt"]
    assert "temperature" in report["Variables"]
    (out / ".polity/inputs/prompt").write_text("What is the capital of Germany?")
    assert "prompt differs" in run("verify", out, exit=123).stdout
    run("get", "smol@1.0.0", "-o", tmp_path / "smol")
    run(*rerun, "--inputs", tmp_path / "smol", env=stranger)
    assert "name set" in run("model", "add", "copy@1.0.0", tmp_path / "smol", exit=125).stderr
    run("name", "set", "copy@1.0.0", tmp_path / "smol", "--type", "model")
    assert polity.model("copy").purpose == "text-generation"


def test_embeddings_match_onnxruntime_in_any_group(reference_embeddings):
    minilm = polity.model("minilm", verify="2of3")
    embeddings = minilm.embed(TEXTS)
    assert np.abs(embeddings - reference_embeddings).max() < 1e-5
    assert minilm.embed(TEXTS[1]) == embeddings[1]
    with pytest.warns(UserWarning, match="only the beginning"):
        minilm.embed("word " * 2000)


def test_given_settings_replace_the_guesses(reference_embeddings):
    added = run("model", "add", "short@1.0.0", MINILM, "--max-tokens=7", "--prefix=The sky ")
    for shown in added.stderr, run("model", "describe", "short").stdout:
        assert "mean (guessed)" in shown
        assert " 7\n" in shown
    short = polity.model("short", verify="single")
    with pytest.warns(UserWarning, match="only the beginning"):
        cut = short.embed("is blue. These words are not read.")
    blanks = short.embed(["", " \0"], prefix=TEXTS[0], verbatim=True)
    assert np.abs([cut, *blanks] - reference_embeddings[0]).max() < 1e-5


def test_sampling_depends_on_the_seed_and_not_on_the_group():
    smol = polity.model("smol", verify="single")
    options = {"temperature": 1.5, "max_tokens": 8, "system": "- Be brief."}
    alone = smol.generate("Tell a story.", seed=1, **options)
    assert smol.generate([QUESTION, "Tell a story."], seed=1, **options)[1] == alone
    assert smol.generate("Tell a story.", seed=2, **options) != alone


def test_bad_texts_fail_alone_and_saved_forms_give_the_clean_answer(tmp_path):
    files = {
        "binary": bytes(range(256)),
        "clean": b"one\ntwo",
        "empty": b"",
        "notepad": "one\r\ntwo".encode("utf-16"),
    }
    for name, content in files.items():
        (tmp_path / f"{name}.txt").write_bytes(content)
    ask = ["model", "run", "minilm", "--json", "-o", "out", "--each"]
    run(*ask, "clean.txt", cwd=tmp_path)
    assert "temperature" not in run("verify", tmp_path / "out").stdout
    done = run(*ask, "*.txt", cwd=tmp_path, exit=1)
    binary, clean, empty, notepad = json.loads(done.stdout)["answers"]
    assert clean["embedding"] == notepad["embedding"]
    assert "empty" in empty["error"]
    assert "binary" in binary["error"]
    with pytest.raises(polity.TaskError, match="context"):
        polity.model("smol").generate("7 " * 5000)
    with pytest.raises(polity.UsageError, match="text-embedding"):
        polity.model("minilm").generate(QUESTION)


def test_a_job_says_that_it_is_too_large_to_dispute(tmp_path):
    ask = ["model", "run", "minilm", "--prompt", "a", "-o", tmp_path / "out"]
    assert "disputed" not in run(*ask).stderr
    assert "too large to be disputed" in run(*ask, "--fuel", "5T").stderr


def test_witnesses_are_refused_before_the_job(tmp_path):
    run("model", "run", "minilm", "--prompt", "a", "--witness", "-o", tmp_path / "out", exit=121)
    assert not (tmp_path / "out").exists()
    with pytest.raises(polity.UsageError, match="need a directory"):
        polity.model("minilm", witness=True).embed("a")


def test_the_openai_client_chats_and_gets_a_receipt(client, tmp_path):
    assert {model.id for model in client.models.list()} >= {"minilm@1.0.0", "smol@1.0.0"}
    messages = [{"role": "user", "content": [{"type": "text", "text": QUESTION}]}]
    chat = {"model": "smol", "messages": messages, "temperature": 0, "max_tokens": 9}
    create = client.chat.completions.with_raw_response.create
    response = create(**chat, extra_headers={"Polity-Verify": "2of3"})
    completion = response.parse()
    assert "Paris" in completion.choices[0].message.content
    assert response.headers["Polity-Verify"] == "2of3"

    url = str(client.base_url.join(response.headers["Polity-Receipt"]))
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {client.api_key}"})
    with urllib.request.urlopen(request) as receipt:
        (tmp_path / "receipt.polity").write_bytes(receipt.read())
    run("verify", tmp_path / "receipt.polity")

    tar = client.get(f"/results/{response.headers['Polity-Job']}", cast_to=bytes)
    subprocess.run(["tar", "x"], input=tar, cwd=tmp_path, check=True)
    assert "France" in run("verify", *tmp_path.glob("job-*")).stdout
    run("job", "get", completion.id, "-o", tmp_path / "saved")
    assert "Paris" in (tmp_path / "saved/input-0.json").read_text()

    with client.chat.completions.stream(**chat, stream_options={"include_usage": True}) as stream:
        streamed = stream.until_done().current_completion_snapshot
    assert streamed.choices[0].message.content == completion.choices[0].message.content
    assert streamed.usage == completion.usage

    ask = {"model": "smol", "input": QUESTION, "temperature": 0, "max_output_tokens": 9}
    with client.responses.stream(**ask) as response:
        events = list(response)
    usage = events[-1].response.usage
    assert usage.input_tokens_details.cached_tokens == 0
    assert usage.output_tokens_details.reasoning_tokens == 0
    pieces = [event.delta for event in events if event.type == "response.output_text.delta"]
    assert "".join(pieces) == completion.choices[0].message.content


def test_only_pages_of_an_allowed_origin_pass_the_preflight(client: openai.OpenAI) -> None:
    def preflight(origin: str) -> urllib.request.Request:
        headers = {"Origin": origin, "Access-Control-Request-Headers": "authorization"}
        return urllib.request.Request(f"{client.base_url}models", headers=headers, method="OPTIONS")

    with urllib.request.urlopen(preflight("http://localhost:3000")) as allowed:
        assert allowed.headers["Access-Control-Allow-Origin"] == "http://localhost:3000"
        assert allowed.headers["Access-Control-Allow-Headers"] == "authorization"
    with pytest.raises(urllib.error.HTTPError, match="403") as refused:
        urllib.request.urlopen(preflight("http://localhost:3001"))
    refused.value.close()


def test_blank_chunks_and_token_ids_get_vectors(client: openai.OpenAI) -> None:
    texts = client.embeddings.create(model="minilm", input=["hello world", "", " ", "b\0c"]).data
    assert [len(row.embedding) for row in texts] == [384] * 4
    ids = client.embeddings.create(model="minilm", input=[[15339, 1917]]).data
    assert ids[0].embedding == texts[0].embedding


@pytest.mark.parametrize("options", [{}, {"encoding_format": "float"}])
def test_the_openai_client_embeds(client, reference_embeddings, options):
    data = client.embeddings.create(model="minilm", input=TEXTS, **options).data
    assert np.abs([row.embedding for row in data] - reference_embeddings).max() < 1e-5


def test_the_openai_client_gets_its_own_errors(client):
    with pytest.raises(openai.AuthenticationError):
        client.with_options(api_key="wrong").models.list()
    with pytest.raises(openai.NotFoundError):
        client.embeddings.create(model="none", input="a")
    with pytest.raises(openai.BadRequestError) as too_long:
        client.responses.create(model="smol", input="7 " * 5000)
    assert too_long.value.code == "context_length_exceeded"
    with pytest.raises(openai.BadRequestError, match="n is not supported"):
        client.chat.completions.create(model="smol", messages=[], n=2)
    polity.model("minilm").embed("A job that the server has not run.")
    other_job = json.loads(run("job", "list", "--json").stdout)[0]["job"]
    with pytest.raises(openai.NotFoundError):
        client.get(f"/receipts/{other_job}", cast_to=str)


def test_the_demo_catches_a_node_with_a_cheaper_model():
    shown = run("demo", "--model", "--nodes", "4").stderr
    assert "The ledger names the node that lied" in shown
    assert "The lie is checked again" in shown
