"""Measures llama.wasm beside llama.cpp, with one thread and in processor time. Prints JSON.

It needs SmolLM2-135M-Instruct, gguf, numpy, and llama-cpp-python built with llama_cpp.cmake.
"""

import argparse
import json
import os
import resource
import shutil
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import gguf
import llama_cpp
import numpy as np
from numpy.typing import NDArray

PROMPT_TOKENS = 128
GENERATED_TOKENS = 128
PROMPTS = 4
# Enough of the text for a prompt and the tokens after it.
WORDS = 1600


@dataclass
class Task:
    """The directory of a task of llama.wasm."""

    runner: Path
    program: Path
    directory: Path

    def run(self, texts: list[str], **options: object) -> tuple[float, dict[str, Any]]:
        """Returns the processor time and the first answer."""
        inputs, outputs = self.directory / "in", self.directory / "out"
        for directory in (inputs / "items", outputs):
            if directory.exists():
                shutil.rmtree(directory)
            directory.mkdir()
        for index, text in enumerate(texts):
            (inputs / "items" / str(index)).write_text(text, encoding="utf-8")
        (inputs / "options.json").write_text(json.dumps(options))
        before = children_seconds()
        subprocess.run(
            [self.runner, self.program, inputs, outputs],
            env=os.environ | {"POLITY_KERNEL_THREADS": "1"},
            stdout=subprocess.DEVNULL,
            check=True,
        )
        return children_seconds() - before, json.loads((outputs / "0.json").read_bytes())


def children_seconds() -> float:
    """The processor time of all ended child processes."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def read_bf16(path: Path) -> dict[str, NDArray[np.float32]]:
    """Reads a safetensors file. That library cannot give BF16 to numpy."""
    data = path.read_bytes()
    start = 8 + int.from_bytes(data[:8], "little")
    tensors = {}
    for name, entry in json.loads(data[8:start]).items():
        if name != "__metadata__":
            first, end = entry["data_offsets"]
            bits = np.frombuffer(data, "<u2", (end - first) // 2, start + first).astype(np.uint32)
            tensors[name] = (bits << 16).view(np.float32).reshape(entry["shape"])
    return tensors


def write_gguf(source: Path, path: Path) -> None:
    """Converts SmolLM2 to FP32, because llama.cpp's own script needs PyTorch."""
    config = json.loads((source / "config.json").read_bytes())
    writer = gguf.GGUFWriter(path, "llama")
    writer.add_context_length(config["max_position_embeddings"])
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_embedding_length(config["hidden_size"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_head_count(config["num_attention_heads"])
    writer.add_head_count_kv(config["num_key_value_heads"])
    writer.add_layer_norm_rms_eps(config["rms_norm_eps"])
    writer.add_rope_freq_base(config["rope_theta"])
    tokenizer = json.loads((source / "tokenizer.json").read_bytes())
    vocabulary = tokenizer["model"]["vocab"]
    ids, added = range(len(vocabulary)), {token["id"] for token in tokenizer["added_tokens"]}
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre("smollm")
    writer.add_token_list(sorted(vocabulary, key=vocabulary.get))
    writer.add_token_types([gguf.TokenType["CONTROL" if i in added else "NORMAL"] for i in ids])
    gguf.SpecialVocab(source, load_merges=True).add_to_gguf(writer)
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.LLAMA, config["num_hidden_layers"])
    pairs = config["hidden_size"] // config["num_attention_heads"] // 2
    for name, tensor in read_bf16(source / "model.safetensors").items():
        rows = np.arange(len(tensor))
        if "q_proj" in name or "k_proj" in name:
            rows = rows.reshape(-1, 2, pairs).transpose(0, 2, 1).ravel()
        writer.add_tensor(str(names.get_name(name, [".weight"])), tensor[rows])
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


def quantize(source: Path, path: Path) -> None:
    """Quantises with llama.cpp's defaults."""
    settings = llama_cpp.llama_model_quantize_default_params()
    settings.ftype = llama_cpp.LLAMA_FTYPE_MOSTLY_Q8_0
    if llama_cpp.llama_model_quantize(bytes(source), bytes(path), settings) != 0:
        raise SystemExit(f"llama.cpp cannot quantise {source}")


def peer_seconds(peer: llama_cpp.Llama, tokens: list[int]) -> tuple[float, float]:
    """The times of the prompts and of the generation. Like llama-bench, it samples nothing."""
    start = time.process_time()
    for _ in range(PROMPTS):
        peer.n_tokens = 0
        peer.eval(tokens[:PROMPT_TOKENS])
    middle = time.process_time()
    for token in tokens[PROMPT_TOKENS:][:GENERATED_TOKENS]:
        peer.eval([token])
    return middle - start, time.process_time() - middle


def speeds(task: Task, peer_file: Path, text: str, rounds: int) -> dict[str, dict[str, float]]:
    """Tokens per second, by the best of alternating rounds, with llama.cpp's better attention."""
    peers = [
        llama_cpp.Llama(
            str(peer_file), n_threads=1, n_threads_batch=1, flash_attn=flash, verbose=False
        )
        for flash in (False, True)
    ]
    tokens = peers[0].tokenize(text.encode())
    prompt = peers[0].detokenize(tokens[:PROMPT_TOKENS]).decode()
    ours, theirs = [], []
    for _ in range(rounds):
        # Subtracting the first run leaves out the loading.
        first, _ = task.run([prompt], form="raw", max_tokens=1)
        many, _ = task.run([prompt] * (1 + PROMPTS), form="raw", max_tokens=1)
        long, answer = task.run([prompt], form="raw", max_tokens=1 + GENERATED_TOKENS)
        if (answer["prompt_tokens"], answer["tokens"]) != (PROMPT_TOKENS, 1 + GENERATED_TOKENS):
            raise SystemExit(f"the text gives other lengths; choose another --text: {answer}")
        ours.append((first, many, long))
        theirs += [peer_seconds(peer, tokens) for peer in peers]
    first, many, long = np.min(ours, axis=0)
    reading, generating = np.min(theirs, axis=0)
    read, generated = PROMPTS * PROMPT_TOKENS, GENERATED_TOKENS
    return {
        "prompt": {"polity": read / (many - first), "llama.cpp": read / reading},
        "generation": {"polity": generated / (long - first), "llama.cpp": generated / generating},
    }


def main() -> None:
    """Measures both sides with 8-bit weights."""
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("runner", "importer", "program", "model", "work"):
        parser.add_argument(name, type=Path)
    parser.add_argument("--text", type=Path, default="/usr/share/common-licenses/GPL-3")
    parser.add_argument("--rounds", type=int, default=5)
    args = parser.parse_args()
    text = " ".join(args.text.read_text(encoding="utf-8").split()[:WORDS])
    task = Task(args.runner, args.program, args.work / "task")
    command = [args.importer, args.model, task.directory / "in/model", "int8"]
    subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
    write_gguf(args.model, args.work / "fp32.gguf")
    quantize(args.work / "fp32.gguf", args.work / "int8.gguf")
    print(json.dumps(speeds(task, args.work / "int8.gguf", text, args.rounds)))


if __name__ == "__main__":
    main()
