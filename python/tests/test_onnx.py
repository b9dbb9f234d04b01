"""Small ONNX models through the command line, beside onnxruntime, numpy and Pillow."""

import io
import json
import os
import subprocess

import numpy as np
import onnx
import onnxruntime
import pytest
from PIL import Image, ImageOps

pytestmark = [pytest.mark.scientific, pytest.mark.usefixtures("node")]


def noise(*shape):
    return np.random.default_rng(shape).standard_normal(shape, np.float32)


def saved(save, *args, **options):
    file = io.BytesIO()
    save(file, *args, **options)
    return file.getvalue()


def write_model(folder, graph, weights, **json_files):
    model = onnx.parser.parse_model(f'<ir_version: 7, opset_import: ["": 12]> model {graph}')
    for name, array in weights.items():
        model.graph.initializer.append(onnx.numpy_helper.from_array(array, name))
    onnx.save(model, folder / "model.onnx", save_as_external_data=True)
    for name, content in json_files.items():
        (folder / f"{name}.json").write_text(json.dumps(content))
    return onnxruntime.InferenceSession(folder / "model.onnx")


def run_model(folder, items):
    program, name = os.environ["POLITY"], folder.name.replace("_", "") + "@1.0.0"
    subprocess.run([program, "model", "add", name, folder], check=True)
    for index, item in enumerate(items):
        (folder / f"item{index:02}").write_bytes(item)
    command = [program, "model", "run", name, "--each", "item*", "--json", "-o", "out"]
    return json.loads(subprocess.run(command, cwd=folder, stdout=subprocess.PIPE).stdout)["answers"]


def answers(folder, good, bad):
    """The answers to the good items. Each bad one must fail with the cause that is its key."""
    found = run_model(folder, [*good, *bad.values()])
    for cause, answer in zip(bad, found[len(good) :], strict=True):
        assert cause in answer["error"]
    return found[: len(good)]


def test_tensors_match_onnxruntime_however_numpy_saved_them(tmp_path):
    graph = """(float[N, 4, 21, 23] x, int64[23] n) => (
        float[] same, float[] strided, float[] pooled, float[] attention, float[] flat,
        float[] silu, int64[23] truth, float[23] sign, int64[1] first, float[] dot,
        float[] shifted
    ) {
        same = Conv <pads = [1, 1, 1, 1]> (x, square, bias)
        strided = Conv <strides = [2, 3], dilations = [2, 1], pads = [0, 2, 1, 0], group = 2>
            (x, oblong)
        positive = Relu(same)
        pooled = MaxPool <kernel_shape = [2, 2]> (positive)
        turned = Transpose <perm = [0, 1, 3, 2]> (x)
        scores = MatMul(turned, x)
        mask = Cast <to = 1> (n)
        masked = Add(scores, mask)
        attention = Softmax <axis = -1> (masked)
        flat = Softmax(x)
        gate = Sigmoid(x)
        silu = Mul(x, gate)
        flags = Cast <to = 9> (n)
        truth = Cast <to = 7> (flags)
        sign = Sign(mask)
        first = ArgMax(sign)
        dot = MatMul(x, sign)
        projected = MatMul(x, matrix)
        shifted = Add(projected, offset)
    }"""
    weights = {"square": noise(9, 4, 3, 3), "bias": noise(9), "oblong": noise(6, 2, 2, 3)}
    weights |= {"matrix": noise(23, 4), "offset": noise(1)}
    session = write_model(tmp_path, graph, weights)
    x, n = noise(2, 4, 21, 23), np.arange(23) - 3
    plain = saved(np.savez, x=x, n=n)
    other = saved(np.savez_compressed, n=n.astype("i1"), x=x.astype(">f8", order="F"))
    bad = {
        "numpy.savez": saved(np.save, x),
        "damaged": plain[:999] + bytes(9) + plain[1008:],
        "[any, 4, 21, 23], not [4, 21, 23]": saved(np.savez, x=x[0], n=n),
        "32-bit": saved(np.savez, x=x, n=n << 40),
        "real numbers": saved(np.savez, x=x, n=n.astype(object)),
    }
    for index, answer in enumerate(answers(tmp_path, [plain, other], bad)):
        for name, array in zip(answer["tensors"], session.run(None, {"x": x, "n": n}), strict=True):
            [path] = tmp_path.glob(f"out/**/item{index:02}.{name}.npy")
            np.testing.assert_allclose(np.load(path), array, atol=2e-5, err_msg=name, strict=True)


def test_images_are_prepared_as_pillow_prepares_them(tmp_path):
    steps = {"size": 3, "crop_pct": 0.5, "resample": 3, "image_mean": [0, 0.2, 1], "image_std": 0.5}
    graph = "(float[1, 3, 3, 3] x) => (float[1, 27] logits) { logits = Flatten(x) }"
    write_model(
        tmp_path, graph, {}, preprocessor_config=steps, config={"problem_type": "regression"}
    )
    image = Image.fromarray((128 + 40 * noise(5, 8, 3)).astype("u1")).resize((80, 40))
    files = [saved(image.convert(mode).save, "PNG") for mode in ("1", "LA", "P", "RGBA")]
    exif = Image.Exif()
    for orientation in range(1, 9):
        exif[0x112], exif.endian = orientation, "<>"[orientation % 2]
        files.append(saved(image.save, "PNG", exif=exif))
    files += [saved(image.convert(mode).save, "JPEG", exif=exif) for mode in ("L", "CMYK", "RGB")]
    # Some cameras pad the segments of the header.
    files.append(files[-1].replace(b"\xff\xdb", bytes(8) + b"\xff\xdb", 1))
    bad = {
        "not a PNG": saved(image.save, "GIF"),
        "damaged": files[3][:-99],
        "again": files[-1][:-99],
    }
    for file, answer in zip(files, answers(tmp_path, files, bad), strict=True):
        upright = ImageOps.exif_transpose(Image.open(io.BytesIO(file))).convert("RGB")
        size, box = ((12, 6), (4, 1, 7, 4)) if upright.width == 80 else ((6, 12), (1, 4, 4, 7))
        pixels = (np.array(upright.resize(size).crop(box)) / 255 - steps["image_mean"]) * 2
        scores = [
            label["score"] for label in sorted(answer["labels"], key=lambda it: int(it["label"]))
        ]
        # JPEG decoders may round differently.
        tolerance = 1e-6 if b"PNG" in file[:4] else 0.02
        np.testing.assert_allclose(scores, pixels.transpose(2, 0, 1).ravel(), atol=tolerance)


def test_texts_are_padded_or_truncated_for_a_classifier_of_fixed_length(tmp_path):
    graph = """(int64[1, 3] input_ids) => (float[1, 2] logits) {
        rows = Gather(table, input_ids)
        logits = ReduceSum <axes = [1], keepdims = 0> (rows)
    }"""
    words = {"type": "WordLevel", "vocab": {"?": 0, "bad": 1, "good": 2}, "unk_token": "?"}
    write_model(
        tmp_path,
        graph,
        {"table": np.log(np.float32([[1, 1], [3, 1], [1, 3]]))},
        tokenizer={"model": words, "pre_tokenizer": {"type": "Whitespace"}},
        config={"id2label": {0: "no", 1: "yes"}},
    )
    short, long = answers(tmp_path, [b"good", b"bad very bad good"], {"empty": b"\n"})
    assert short["labels"][0] == {"label": "yes", "score": pytest.approx(0.75)}
    assert long["labels"][0] == {"label": "no", "score": pytest.approx(0.9)}
    assert (short["truncated"], long["truncated"]) == (False, True)
