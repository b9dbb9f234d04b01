"""The Llama program against a forward pass in numpy, with a tiny model that has every feature."""

import json
import os
import string
import subprocess
from collections import Counter
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from numpy.typing import NDArray

pytestmark = pytest.mark.scientific

Array = NDArray[Any]
# Each letter is a token.
LETTERS = string.ascii_letters
ROPE = {"rope_type": "llama3", "factor": 8, "low_freq_factor": 1, "high_freq_factor": 4}
CONFIG = {
    "model_type": "qwen3",
    "vocab_size": len(LETTERS),
    "max_position_embeddings": 200,
    "num_hidden_layers": 2,
    "hidden_size": 40,
    "intermediate_size": 50,
    "num_attention_heads": 4,
    "num_key_value_heads": 2,
    "head_dim": 12,
    "rope_parameters": ROPE | {"rope_theta": 100, "original_max_position_embeddings": 64},
}
TEMPLATE = """{% for message in messages %}
  {% if message.role == 'tool' or tools is iterable %}{{ raise_exception('no tools') }}{% endif %}
  {% generation %}{{ message.role.upper() + message.content }}{% endgeneration %}
{% endfor %}
{% if add_generation_prompt %}{{ strftime_now('%b') }}{% endif %}
"""


def random_weights() -> dict[str, Array]:
    shapes = {"model.embed_tokens": [52, 40], "model.norm": [40], "lm_head": [52, 40]}
    for layer in ("model.layers.0", "model.layers.1"):
        shapes |= {f"{layer}.{name}_layernorm": [40] for name in ("input", "post_attention")}
        shapes |= {f"{layer}.self_attn.{name}_norm": [12] for name in "qk"}
        for name, *shape in ("q", 48, 40), ("k", 24, 40), ("v", 24, 40), ("o", 40, 48):
            shapes[f"{layer}.self_attn.{name}_proj"] = shape
        for name, *shape in ("gate", 50, 40), ("up", 50, 40), ("down", 40, 50):
            shapes[f"{layer}.mlp.{name}_proj"] = shape
    normal, weights = np.random.RandomState(0).normal, {}
    for name, shape in shapes.items():
        weights[f"{name}.weight"] = normal(name.endswith("norm"), 0.3, shape).astype("<f2")
        if name.endswith("proj"):
            weights[f"{name}.bias"] = normal(0, 0.1, shape[0]).astype("<f2")
    return weights


WEIGHTS = random_weights()
TEXT = "".join(np.random.RandomState(1).choice(list(LETTERS), 250))


def softmax(x: Array) -> Array:
    return np.exp(x) / np.exp(x).sum(-1, keepdims=True)


def logits(text: str) -> Array:
    def norm(x: Array, name: str) -> Array:
        return x / np.sqrt((x * x).mean(-1, keepdims=True) + 1e-6) * WEIGHTS[f"{name}.weight"]

    def linear(x: Array, name: str) -> Array:
        return x @ WEIGHTS[f"{name}.weight"].T + WEIGHTS.get(f"{name}.bias", 0)

    def heads(x: Array, name: str) -> Array:
        return linear(x, f"{name}_proj").reshape(len(x), -1, 12).swapaxes(0, 1)

    def rotated(x: Array, name: str) -> Array:
        x = norm(heads(x, name), f"{name}_norm")
        speeds = 100 ** -(np.arange(6) / 6)
        speeds *= np.interp(64 * speeds / (2 * np.pi), [1, 4], [1 / 8, 1])
        return (x[..., :6] + 1j * x[..., 6:]) * np.exp(1j * np.outer(range(len(text)), speeds))

    state = WEIGHTS["model.embed_tokens.weight"][list(map(LETTERS.index, text))].astype(float)
    for layer in ("model.layers.0", "model.layers.1"):
        x = norm(state, f"{layer}.input_layernorm")
        queries, keys = (rotated(x, f"{layer}.self_attn.{name}") for name in "qk")
        scores = (queries @ keys.repeat(2, 0).conj().swapaxes(1, 2)).real / np.sqrt(12)
        shares = softmax(np.where(np.tri(len(text)), scores, -np.inf))
        mixed = shares @ heads(x, f"{layer}.self_attn.v").repeat(2, 0)
        state += linear(np.hstack(list(mixed)), f"{layer}.self_attn.o_proj")
        x = norm(state, f"{layer}.post_attention_layernorm")
        gate, up = (linear(x, f"{layer}.mlp.{name}_proj") for name in ("gate", "up"))
        state += linear(gate / (1 + np.exp(-gate)) * up, f"{layer}.mlp.down_proj")
    return linear(norm(state, "model.norm"), "lm_head")


def greedy(prompt: str, tokens: int) -> str:
    for _ in range(tokens):
        prompt += LETTERS[logits(prompt)[-1].argmax()]
    return prompt[-tokens:]


def add(model_name: str, folder: Path, template: str, tags: dict[str, str]) -> None:
    """`tags` gives the letters whose tokens become special ones."""
    entries, data = {}, b""
    for name, array in WEIGHTS.items():
        offsets = [len(data), len(data) + array.nbytes]
        entries[name] = {"dtype": "F16", "shape": array.shape, "data_offsets": offsets}
        data += array.tobytes()
    header = json.dumps(entries).encode()
    (folder / "model.safetensors").write_bytes(len(header).to_bytes(8, "little") + header + data)
    vocab = {tags.get(letter, letter): index for index, letter in enumerate(LETTERS)}
    flags = dict.fromkeys(["single_word", "lstrip", "rstrip", "normalized"], False)
    tokenizer = {
        "model": {"vocab": vocab, "merges": [], "unk_token": "a"},
        "added_tokens": [
            flags | {"id": vocab[tag], "content": tag, "special": True} for tag in tags.values()
        ],
        "decoder": {"type": "Fuse"},
    }
    (folder / "tokenizer.json").write_text(json.dumps(tokenizer))
    (folder / "config.json").write_text(json.dumps(CONFIG))
    (folder / "chat_template.jinja").write_text(template)
    subprocess.run(
        [os.environ["POLITY"], "model", "add", f"{model_name}@1.0.0", folder], check=True
    )


@pytest.fixture(scope="module", autouse=True)
def tiny(node: Path, tmp_path_factory: pytest.TempPathFactory) -> None:
    add("tiny", tmp_path_factory.mktemp("tiny"), TEMPLATE, {})


def answers(
    directory: Path, texts: list[str], *options: str, model: str = "tiny"
) -> list[dict[str, Any]]:
    for index, text in enumerate(texts):
        (directory / f"{index:03}.txt").write_text(text)
    command = [os.environ["POLITY"], "model", "run", model, "--each=*.txt", "--json", *options]
    done = subprocess.run(command, cwd=directory, stdout=subprocess.PIPE, check=False)
    rows = json.loads(done.stdout)["answers"]
    assert done.returncode == any("error" in row for row in rows)
    return rows


def test_perplexity_spans_chunks_and_windows(tmp_path: Path) -> None:
    shares = [
        row[LETTERS.index(letter)]
        for window in (TEXT[:200], TEXT[200:])
        for row, letter in zip(softmax(logits(window[:-1])), window[1:], strict=True)
    ]
    [answer] = answers(tmp_path, [TEXT], "--perplexity")
    assert answer["perplexity"] == pytest.approx(np.exp(-np.log(shares).mean()), rel=1e-5)


def test_an_answer_ends_with_the_context_or_before_a_stop_text(tmp_path: Path) -> None:
    whole = greedy("Hello", 12)
    texts, stop = [TEXT[:195], TEXT[:200], "Hello"], whole[6:]
    full, past, stopped = answers(tmp_path, texts, "--raw", f"--stop={stop}")
    assert (full["text"], full["finish"]) == (greedy(texts[0], 5), "length")
    assert "the prompt has 200 tokens" in past["error"]
    assert (stopped["text"], stopped["finish"], stopped["tokens"]) == (whole[:6], "stop", 12)


def test_the_template_renders_or_refuses_messages(tmp_path: Path) -> None:
    chats = [json.dumps([{"role": role, "content": "hi"}]) for role in ("user", "tool")]
    user, tool = answers(tmp_path, chats, "--messages", "--max-tokens=8")
    assert (user["text"], user["prompt_tokens"]) == (greedy("USERhiJul", 8), 9)
    assert "no tools" in tool["error"]


def test_samples_follow_the_probabilities_within_top_p(tmp_path: Path) -> None:
    # Each unknown character is the token "a", but seeds the draw differently.
    prompts = [chr(0x4E00 + index) for index in range(200)]
    rows = answers(tmp_path, prompts, "--raw", "--max-tokens=1", "--temperature=1.5", "--top-p=0.5")
    shares = softmax(logits("a")[0] / 1.5)
    kept = {
        LETTERS[i]: share for i, share in enumerate(shares) if sum(shares[shares > share]) < 0.5
    }
    expected = {letter: 200 * share / sum(kept.values()) for letter, share in kept.items()}
    assert Counter(row["text"] for row in rows) == pytest.approx(expected, abs=20)


@pytest.mark.parametrize(("top_p", "count"), [(1, 3), (0.33, 1)])
def test_top_k_applies_before_top_p(tmp_path: Path, top_p: float, count: int) -> None:
    prompts = [chr(0x4E00 + index) for index in range(60)]
    options = ["--raw", "--max-tokens=1", "--temperature=2", "--top-k=3", f"--top-p={top_p}"]
    best = {LETTERS[index] for index in logits("a")[0].argsort()[-count:]}
    assert {row["text"] for row in answers(tmp_path, prompts, *options)} == best


def test_a_last_assistant_message_is_continued(tmp_path: Path) -> None:
    chat = [{"role": "user", "content": "hi"}, {"role": "assistant", "content": "Well"}]
    [answer] = answers(tmp_path, [json.dumps(chat)], "--messages", "--max-tokens=8")
    assert answer["text"] == greedy("USERhiJulWell", 8)


def test_a_reasoning_model_answers_even_if_it_never_ends_its_reasoning(tmp_path: Path) -> None:
    template = "{{ messages[0].content }}{{ 'on' if enable_thinking else 'off' }}<think>"
    add("thinker", tmp_path, template, {"X": "<think>", "Y": "</think>"})
    end = "aYaa"  # The line feeds around the tag are unknown characters.
    [direct] = answers(tmp_path, ["hi"], "--max-tokens=4", model="thinker")
    assert direct["text"] == greedy("hioffX" + end, 4)
    assert "reasoning" not in direct

    reasoning = greedy("hionX", 24)
    options = ["--think", "--max-tokens=32", f"--stop={reasoning[:8]}"]
    [late] = answers(tmp_path, ["hi"], *options, model="thinker")
    assert (late["reasoning"], late["reasoning_truncated"]) == (reasoning + "a", True)
    assert late["text"] == "aa" + greedy("hionX" + reasoning + end, 4)
