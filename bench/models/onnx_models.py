"""Measures onnx.wasm beside onnxruntime, with one thread and in processor time. Prints JSON.

It needs huggingface_hub, numpy, onnx, onnxruntime, safetensors and tokenizers 0.23.
"""

import argparse
import io
import json
import os
import resource
import shutil
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
import onnx
import onnxruntime
from huggingface_hub import snapshot_download
from numpy.typing import NDArray
from onnx import helper, numpy_helper
from safetensors.numpy import load_file
from tokenizers import Tokenizer

Arrays = dict[str, NDArray[Any]]
TEXT = Path("/usr/share/common-licenses/GPL-3")
ITEMS = 40


@dataclass
class Task:
    """The directory of a task of onnx.wasm."""

    args: argparse.Namespace
    directory: Path

    @classmethod
    def of(cls, args: argparse.Namespace, name: str, source: Path, *choices: str) -> "Task":
        """Imports a model."""
        directory = args.work / name
        command = [args.importer, source, emptied(directory / "in/model"), *choices]
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
        return cls(args, directory)

    def run(self, items: list[bytes]) -> float:
        """Returns the processor time."""
        inputs = emptied(self.directory / "in/items")
        for index, item in enumerate(items):
            (inputs / str(index)).write_bytes(item)
        before = children_seconds()
        subprocess.run(
            [self.args.runner, self.args.program, inputs.parent, emptied(self.directory / "out")],
            env=os.environ | {"POLITY_KERNEL_THREADS": "1"},
            stdout=subprocess.DEVNULL,
            check=True,
        )
        return children_seconds() - before

    def answer(self, index: int) -> dict[str, Any]:
        """The answer to an item of the last run."""
        return dict(json.loads((self.directory / f"out/{index}.json").read_bytes()))


def emptied(directory: Path) -> Path:
    """Creates the directory anew."""
    if directory.exists():
        shutil.rmtree(directory)
    directory.mkdir(parents=True)
    return directory


def children_seconds() -> float:
    """The processor time of all child processes that have ended."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def session(path: Path) -> onnxruntime.InferenceSession:
    """Loads a model into onnxruntime, with one thread."""
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = options.inter_op_num_threads = 1
    return onnxruntime.InferenceSession(path, options)


def write_resnet(source: Path, path: Path) -> None:
    """Builds the graph of ResNet-18 around timm's weights, because an export needs PyTorch."""
    weights = load_file(source / "model.safetensors")
    nodes: list[onnx.NodeProto] = []

    def add(operator: str, *inputs: str, **attributes: int | list[int]) -> str:
        nodes.append(helper.make_node(operator, inputs, [f"value{len(nodes)}"]))
        nodes[-1].attribute.extend(helper.make_attribute(*pair) for pair in attributes.items())
        return str(nodes[-1].output[0])

    def convolve(value: str, filters: str, norm: str, stride: int) -> str:
        pads = [weights[f"{filters}.weight"].shape[-1] // 2] * 4
        value = add("Conv", value, f"{filters}.weight", strides=[stride] * 2, pads=pads)
        parts = ("weight", "bias", "running_mean", "running_var")
        return add("BatchNormalization", value, *(f"{norm}.{part}" for part in parts))

    value = add("Relu", convolve("pixels", "conv1", "bn1", 2))
    value = add("MaxPool", value, kernel_shape=[3, 3], strides=[2, 2], pads=[1] * 4)
    for block in (f"layer{layer}.{index}" for layer in range(1, 5) for index in range(2)):
        shrinks = f"{block}.downsample.0.weight" in weights
        branch = add("Relu", convolve(value, f"{block}.conv1", f"{block}.bn1", 1 + shrinks))
        branch = convolve(branch, f"{block}.conv2", f"{block}.bn2", 1)
        if shrinks:
            value = convolve(value, f"{block}.downsample.0", f"{block}.downsample.1", 2)
        value = add("Relu", add("Add", branch, value))
    add("Gemm", add("Flatten", add("GlobalAveragePool", value)), "fc.weight", "fc.bias", transB=1)
    nodes[-1].output[0] = "logits"
    graph = helper.make_graph(
        nodes,
        "resnet18",
        [helper.make_tensor_value_info("pixels", onnx.TensorProto.FLOAT, ["batch", 3, 224, 224])],
        [helper.make_tensor_value_info("logits", onnx.TensorProto.FLOAT, ["batch", 1000])],
        [numpy_helper.from_array(array, name) for name, array in weights.items() if array.ndim],
    )
    opsets = [helper.make_opsetid("", 17)]
    onnx.save(helper.make_model(graph, opset_imports=opsets, ir_version=8), path)


def milliseconds(
    task: Task, item: bytes, peer: onnxruntime.InferenceSession, inputs: Arrays
) -> dict[str, float]:
    """The best of alternating rounds. Only Polity's time includes reading and writing the item."""
    rounds = []
    for _ in range(task.args.rounds):
        # Subtracting the first run leaves out the loading.
        first, many = task.run([item]), task.run([item] * (1 + ITEMS))
        start = time.process_time()
        for _ in range(ITEMS):
            peer.run(None, inputs)
        rounds.append((first, many, time.process_time() - start))
    first, many, theirs = np.min(rounds, axis=0) * 1000 / ITEMS
    return {"polity": many - first, "onnxruntime": theirs, "ratio": (many - first) / theirs}


def text_inputs(ids: list[int]) -> Arrays:
    """BERT's inputs for one text."""
    row = np.array([ids])
    return {"input_ids": row, "attention_mask": np.ones_like(row), "token_type_ids": 0 * row}


def minilm(args: argparse.Namespace) -> dict[str, float]:
    """The times for 128 tokens, and the largest difference between embeddings."""
    patterns = ["*.json", "onnx/model.onnx"]
    source = Path(snapshot_download("Xenova/all-MiniLM-L6-v2", allow_patterns=patterns))
    task, peer = Task.of(args, "minilm", source), session(source / "onnx/model.onnx")
    settings = json.loads((source / "tokenizer.json").read_bytes()) | {"padding": None}
    settings["truncation"]["max_length"] = 512
    (args.work / "tokenizer.json").write_text(json.dumps(settings))
    tokenizer = Tokenizer.from_file(str(args.work / "tokenizer.json"))
    whole = " ".join(TEXT.read_text(encoding="utf-8").split())
    timed = next(
        whole[:end] for end in range(len(whole)) if len(tokenizer.encode(whole[:end]).ids) == 128
    )
    texts = [timed, whole, "a", "Grüße aus 東京 🦀", *whole.split(". ")[:20]]
    task.run([text.encode() for text in texts])
    inputs = [text_inputs(tokenizer.encode(text).ids) for text in texts]
    means = np.array([peer.run(None, arrays)[0][0].mean(axis=0) for arrays in inputs])
    ours = [task.answer(index)["embedding"] for index in range(len(texts))]
    difference = np.abs(means / np.linalg.norm(means, axis=1, keepdims=True) - ours).max()
    return milliseconds(task, timed.encode(), peer, inputs[0]) | {"difference": float(difference)}


def resnet(args: argparse.Namespace) -> dict[str, float]:
    """The times for one image as a tensor, and the largest difference between logits."""
    source = Path(snapshot_download("timm/resnet18.a1_in1k", allow_patterns=["model.safetensors"]))
    path = args.work / "resnet18.onnx"
    write_resnet(source, path)
    task, peer = Task.of(args, "resnet18", path, "tensors"), session(path)
    inputs: Arrays = {
        "pixels": np.random.default_rng(0).standard_normal((1, 3, 224, 224), np.float32)
    }
    item = io.BytesIO()
    np.save(item, inputs["pixels"])
    times = milliseconds(task, item.getvalue(), peer, inputs)
    ours = np.load(task.directory / "out/0.logits.npy")
    return times | {"difference": float(np.abs(ours - peer.run(None, inputs)[0]).max())}


def main() -> None:
    """Prints the figures of both models."""
    parser = argparse.ArgumentParser(description=__doc__)
    for name in ("runner", "importer", "program", "work"):
        parser.add_argument(name, type=Path)
    parser.add_argument("--rounds", type=int, default=5)
    args = parser.parse_args()
    print(json.dumps({"minilm": minilm(args), "resnet18": resnet(args)}))


if __name__ == "__main__":
    main()
