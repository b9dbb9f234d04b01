"""A task reads and writes Parquet as pandas does with pyarrow, and knows Zstandard and JPEG."""

import contextlib
import datetime
import inspect
import io
import json
import textwrap
from decimal import Decimal
from pathlib import Path

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from PIL import Image

import polity

pytestmark = pytest.mark.scientific

CODECS = ["none", "snappy", "gzip", "brotli", "lz4", "zstd"]


def sample():
    days = pd.to_datetime(["2020-03-28", None, "2020-03-30", "1960-01-01"]).as_unit("us")
    columns = {
        "int": [1, 2, 3, 2**62],
        "float": np.array([0.1, np.nan, -0.0, np.inf], "float32"),
        "flag": [True, False, None, True],
        "nullable": pd.array([1, None, 3, 255], "UInt8"),
        "text": ["é", None, "", "é"],
        "bytes": [b"a\0", b"", None, b"a"],
        "level": pd.Categorical(["high", None, "low", "low"], ["low", "mid", "high"], ordered=True),
        "time": days.tz_localize("Europe/Berlin"),
        "duration": days - days[0],
        "month": days.to_period("M"),
        "date": [datetime.date(1, 1, 1), None, datetime.date(2020, 1, 1), datetime.date.max],
        "decimal": [Decimal("1.50"), None, Decimal("-0.01"), Decimal(10**20)],
        "list": [[1, 2], None, [], [3]],
        "record": [{"x": 1.5, "tags": ["a"]}, None, {"x": None, "tags": []}, {"x": 2.5}],
        "year": [2021, 2020, 2021, 2020],
    }
    return pd.DataFrame(columns).set_axis(pd.Index(list("abcd"), name="key"))


def described(frame):
    """Plain values that differ if the types, values, labels or categories do."""
    lines = [repr(frame.index)]
    for name, column in frame.items():
        lines.append(f"{name} {column.dtype} {column.tolist()}")
        if column.dtype == "category":
            lines.append(f"{column.cat.categories.tolist()} {column.cat.ordered}")
    return lines


@pytest.fixture
def run(node, tmp_path, monkeypatch):
    """Runs the text of a script that has `sample` and `described`, and returns its job."""
    monkeypatch.chdir(tmp_path)
    Path("data").mkdir()
    imports = "import datetime, io, json, numpy as np, pandas as pd\nfrom decimal import Decimal\n"
    shared = imports + inspect.getsource(sample) + inspect.getsource(described)

    def run_text(text, **options):
        Path("script.py").write_text(shared + textwrap.dedent(text))
        return polity.run("script.py", progress=False, **options)

    # The interpreter's pandas infers strings. pandas 2 needs an option for that.
    is_old = pd.__version__.startswith("2.")
    with pd.option_context("future.infer_string", True) if is_old else contextlib.nullcontext():
        yield run_text


def test_files_of_pyarrow_give_its_frames_or_an_error_with_the_reason(run):
    for codec in CODECS:
        sample().to_parquet(f"data/{codec}", compression=codec, row_group_size=3)
    sample().to_parquet("data/plain", use_dictionary=False, data_page_version="1.0")
    sample().to_parquet("data/years", partition_cols=["year"])
    pairs = pa.array([[("a", 1)], None, []], pa.map_(pa.string(), pa.int8()))
    pq.write_table(pa.table({"map": pairs}), "data/map")
    damaged = pd.DataFrame({"text": ["intact"]}).to_parquet(
        compression=None, write_page_checksum=True, write_statistics=False
    )
    Path("data/damaged").write_bytes(damaged.replace(b"intact", b"broken"))
    Path("data/cut").write_bytes(damaged[:-20])
    sample().set_index("month").dropna().to_parquet("data/months")
    edges = {
        "zero": [0.0, -0.0, 1.0],
        "nan": [1.0, np.nan, 1.0],
        "tenths": [Decimal("0.1"), Decimal("0.3"), Decimal("0.4")],
        "ms": np.array([0, 1, 2], "M8[ms]"),
        "ns": np.array([0, 1000, 2000], "M8[ns]"),
    }
    pq.write_table(pa.table(edges), "data/edges")
    cases = [(f"data/{name}", {}) for name in (*CODECS, "plain", "years", "map")] + [
        ("data/zstd", {"columns": ["level", "int"], "engine": "pyarrow"}),
        ("data/zstd", {"dtype_backend": "numpy_nullable"}),
        ("data/zstd", {"filters": [("bytes", "==", b"a\0")]}),
        ("data/zstd", {"filters": [[("text", "!=", "é")], [("level", "in", ["high"])]]}),
        ("data/years", {"filters": [("year", "<", 2021), ("int", ">", 2)]}),
        ("data/years", {"partitioning": None}),
        ("data/years", {"partitioning": "hive"}),
        ("data/months", {"dtype_backend": "numpy_nullable"}),
        ("data/edges", {"filters": [("zero", "not in", [0])]}),
        ("data/edges", {"filters": [("nan", "!=", 2)]}),
        ("data/edges", {"filters": [("tenths", "<=", 0.3)]}),
        ("data/edges", {"filters": [("ms", "in", [pd.Timestamp(0), pd.Timestamp(1_100_000)])]}),
        ("data/edges", {"filters": [("ns", "<", pd.Timestamp(1001))]}),
    ]
    mistakes = [
        ("data/damaged", {}, "checksum mismatch"),
        ("data/cut", {}, "cannot read 'data/cut' as Parquet: it is damaged"),
        ("data/zstd", {"columns": ["absent"]}, "no column 'absent'"),
        ("data/zstd", {"filters": [("int", "==", "1")]}, "cannot compare 'int'"),
        ("data/zstd", {"dtype_backend": "pyarrow"}, "use 'numpy_nullable'"),
        ("data/zstd", {"read_dictionary": ["text"]}, "'read_dictionary' is not supported"),
        ("data/zstd", {"columns": ["record.x"]}, "nested field 'record.x' is not supported"),
        ("data/edges", {"filters": [("nan", "!=", 1)]}, "depend on the file's statistics"),
        ("data/edges", {"filters": [("tenths", "in", [0.3])]}, "give decimals"),
    ]
    script = f"""
        from pandas import Timestamp

        for path, options, *_ in {cases + mistakes}:
            try:
                print(json.dumps(described(pd.read_parquet(path, **options))))
            except Exception as error:
                print(json.dumps(str(error)))
    """
    (result,) = run(script, inputs=["data"])
    answers = [json.loads(line) for line in result.check().stdout.splitlines()]
    for (path, options), answer in zip(cases, answers[: len(cases)], strict=True):
        assert answer == described(pd.read_parquet(path, **options)), (path, options)
    for (_, _, reason), answer in zip(mistakes, answers[len(cases) :], strict=True):
        assert reason in answer


def test_pyarrow_reads_the_files_of_a_task_as_its_own(run):
    script = f"""
        for codec in {CODECS}:
            sample().to_parquet(codec, compression=codec, row_group_size=3)
        sample().to_parquet("years", partition_cols=["year"], engine="fastparquet")
        with open("result.parquet", "wb") as file:
            sample()[["int", "text"]].to_parquet(file)
        print(described(pd.read_parquet(io.BytesIO(sample().to_parquet())))[1])
    """
    job = run(script, params={"part": [1, 2]})
    first, second = (result.check() for result in job)
    assert first.stdout == f"int int64 [1, 2, 3, {2**62}]\n"
    for name, file in first.files.items():
        assert file.read() == second.files[name].read(), name
        Path("data", name).parent.mkdir(parents=True, exist_ok=True)
        Path("data", name).write_bytes(file.read())
    for name in (*CODECS, "years"):
        sample().to_parquet(name, partition_cols=["year"] if name == "years" else None)
        assert described(pd.read_parquet(f"data/{name}")) == described(pd.read_parquet(name)), name

    table = job.table("result.parquet")
    assert list(table) == ["task", "key", "int", "text"]
    assert list(table["key"]) == list("abcdabcd")


def test_files_and_options_of_fastparquet_lose_nothing_silently(run):
    # fastparquet stores durations as times of day, with pandas' metadata.
    frame = pd.DataFrame({"span": pd.to_timedelta(["50h", None, "-1s"]).as_unit("ns")})
    times = pa.table({"span": pa.array([50 * 3600 * 10**6, None, -(10**6)], pa.time64("us"))})
    pq.write_table(times, "data/times")
    pq.write_table(times.replace_schema_metadata(pa.table(frame).schema.metadata), "data/spans")
    script = """
        print(described(pd.read_parquet("data/spans")))
        keyed = pd.DataFrame({"key": ["01", "1"], "value": [1, 2]})
        keyed.to_parquet("keyed", partition_cols=["key"], engine="fastparquet")
        for attempt in (
            lambda: pd.read_parquet("data/times"),
            lambda: pd.read_parquet("keyed"),
            lambda: keyed.to_parquet("more", append=True),
        ):
            try:
                attempt()
            except (ValueError, NotImplementedError) as error:
                print(error)
    """
    (result,) = run(script, inputs=["data"])
    spans, times, keys, append = result.check().stdout.splitlines()
    assert spans == str(described(frame))
    assert "not all within one day" in times
    assert "key=01 and key=1 would both get the key 1" in keys
    assert "pd.concat" in append
    (note,) = result.notes
    assert "adds rows to existing partitions" in note


def test_zstandard_and_jpeg_agree_with_other_programs(run):
    with pa.CompressedOutputStream("data/table.csv.zst", "zstd") as file:
        file.write(b"x\n" + b"1\n" * 100_000)
    gradient = Image.linear_gradient("L").resize((50, 30))
    picture = Image.merge("RGB", [gradient, gradient.rotate(180), gradient])
    picture.save("data/picture.jpg", progressive=True)
    script = """
        from PIL import Image
        import matplotlib.pyplot as plt

        pd.read_csv("data/table.csv.zst").sum().to_csv("sum.csv.zst", header=False)
        picture = Image.open("data/picture.jpg")
        picture.save("decoded.png")
        picture.save("encoded.jpg", quality=95, comment="kept", subsampling=2)
        plt.figure(figsize=(2, 1)).savefig("figure.jpg", dpi=50)
        cut = open("data/picture.jpg", "rb").read()[:-100]
        Image.open(io.BytesIO(cut)).load()
    """
    (result,) = run(script, inputs=["data"])
    assert "the JPEG image is damaged" in result.stderr.splitlines()[-1]
    assert "options of JPEG have no effect here: subsampling\n" in result.stderr
    compressed = pa.BufferReader(result.files["sum.csv.zst"].read())
    assert pa.CompressedInputStream(compressed, "zstd").read() == b"x,100000\n"
    decoded, encoded, figure = (
        Image.open(io.BytesIO(result.files[name].read()))
        for name in ("decoded.png", "encoded.jpg", "figure.jpg")
    )
    with Image.open("data/picture.jpg") as original:
        expected = np.asarray(original, int)
    assert abs(np.asarray(decoded) - expected).max() <= 2
    assert abs(np.asarray(encoded) - expected).mean() < 2
    assert encoded.info["comment"] == b"kept"
    assert (figure.size, figure.info["dpi"]) == ((100, 50), (50, 50))
