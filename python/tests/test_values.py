"""Values survive their way over bytes, and reading damaged or hostile bytes runs nothing."""

import math
from datetime import date, datetime, time, timedelta, timezone, tzinfo

import pytest

from polity import _values


@pytest.mark.parametrize(
    "value",
    [
        None, True, 0, -5, 2**5000, 1.5, -0.0, math.inf, "é\ud800\n", b"a\n\0b", bytearray(b"x"),
        [1, ["a", None]], [2**5000, 1], (1, (2,)), {"a": 1, 2: b"x", (1, 2): {}}, {1, 2, "a"},
        frozenset([1]), 1 + 2j, [], {}, range(0, 9, 2), date(2020, 2, 29), time(23, 59, 0, 5),
        datetime(2020, 2, 29, 12, tzinfo=timezone.utc), datetime(1, 1, 1), timedelta(-1, 5, 7),
    ],
    ids=repr,
)  # fmt: skip
def test_plain_values_survive(value):
    read = _values.decode(_values.encode(value))
    assert read == value
    assert type(read) is type(value)


def test_nan_survives():
    assert math.isnan(_values.decode(_values.encode(math.nan)))


def test_numpy_arrays_survive():
    numpy = pytest.importorskip("numpy")
    arrays = [
        numpy.arange(6.0).reshape(2, 3).T,
        numpy.array(["a", "bcd"]),
        numpy.array(["2020-01-01"], dtype="M8[D]"),
        numpy.zeros((0, 4), dtype="u1"),
        numpy.array(5),
    ]
    for array in arrays:
        read = _values.decode(_values.encode({"a": array}))["a"]
        assert read.dtype == array.dtype
        assert read.shape == array.shape
        assert (read == array).all()
        assert read.flags.writeable
    number = _values.decode(_values.encode(numpy.float32(0.5)))
    assert type(number) is numpy.float32


def test_tables_of_pandas_survive():
    pandas = pytest.importorskip("pandas")
    table = pandas.DataFrame(
        {"n": [1, 2], "f": [0.5, None], "s": ["a", None], "b": [True, False], 5: [[1], "x"]}
    )
    table["t"] = pandas.to_datetime(["2020-01-01", "2020-01-02"])
    grouped = table.groupby(["n", "b"])[["f"]].sum()
    for value in [table, table.set_index("s"), table.set_index("t")[["n"]], table[:0], grouped]:
        pandas.testing.assert_frame_equal(_values.decode(_values.encode(value)), value)
    for value in [table["s"], table["n"][1:], table.set_index("s")["f"]]:
        pandas.testing.assert_series_equal(_values.decode(_values.encode(value)), value)
    with pytest.raises(_values.NotPlainError, match="period"):
        _values.encode(table["t"].dt.to_period("D"))


def test_further_types_of_columns_survive():
    pandas = pytest.importorskip("pandas")
    times = pandas.to_datetime(["2020-10-25 00:30", "2020-10-25 01:30", None], utc=True)
    columns = {
        "category": pandas.Categorical(["b", None, "a"], categories=["b", "a"], ordered=True),
        "interval": pandas.cut([1, 5, 9], 3),
        "integer": pandas.array([2**60 + 1, None, -1], dtype="Int64"),
        "float": pandas.array([0.5, None, 1], dtype="Float32"),
        "boolean": pandas.array([True, None, False], dtype="boolean"),
        "string": pandas.array(["a", None, "b"], dtype="string"),
        "zone": times.tz_convert("Europe/Berlin"),
        "offset": pandas.to_datetime(["2020-01-01T00:00+01:00"] * 3),
        "duration": pandas.to_timedelta([1, None, 3], unit="s"),
        "objects": [pandas.NA, pandas.NaT, pandas.Timedelta(5, "s")],
    }
    table = pandas.DataFrame(columns)
    values = [table, table[:0], table.set_index("category"), table.set_index("zone")]
    for value in [*values, table.set_index(["integer", "interval"])]:
        pandas.testing.assert_frame_equal(_values.decode(_values.encode(value)), value)
    days = pandas.date_range("2020", periods=3, freq="D")
    for value in [
        table.index,
        table.columns,
        pandas.DatetimeIndex(table["zone"]),
        days,
        days - days[0],
    ]:
        read = _values.decode(_values.encode(value))
        pandas.testing.assert_index_equal(read, value)
        assert getattr(read, "freq", None) == getattr(value, "freq", None)


def test_columns_of_objects_and_attrs_survive():
    pandas = pytest.importorskip("pandas")
    table = pandas.DataFrame({"s": ["a", None], "t": [datetime(2020, 1, 1), None]}, dtype=object)
    table.index = pandas.Index(["x", "y"], dtype=object)
    table.attrs = {"unit": "m", "range": (1, 2)}
    read = _values.decode(_values.encode(table))
    pandas.testing.assert_frame_equal(read, table)
    assert (read.attrs, read["s"].tolist()) == (table.attrs, ["a", None])
    series = table["s"].rename(("a", 1))
    read = _values.decode(_values.encode(series))
    pandas.testing.assert_series_equal(read, series)
    assert read.attrs == table.attrs


def test_equal_sets_have_equal_bytes():
    assert _values.encode({0, 8}) == _values.encode({8, 0})


def test_timestamps_of_pandas_survive():
    pandas = pytest.importorskip("pandas")
    plain = pandas.Timestamp("2020-10-25 01:30:00.123456789")
    for value in [plain, plain.tz_localize("UTC").tz_convert("Europe/Berlin")]:
        read = _values.decode(_values.encode(value))
        assert (type(read), read, str(read)) == (pandas.Timestamp, value, str(value))


def test_times_of_a_region_are_refused():
    with pytest.raises(_values.NotPlainError, match="datetime"):
        _values.encode(datetime(2020, 7, 1, tzinfo=tzinfo()))


@pytest.mark.parametrize("value", [object(), {"a": [open]}, type("Own", (dict,), {})()], ids=str)
def test_other_values_are_refused_with_their_type(value):
    with pytest.raises(_values.NotPlainError, match=r"object|builtin|Own"):
        _values.encode(value)


def test_objects_of_numpy_are_refused():
    numpy = pytest.importorskip("numpy")
    with pytest.raises(_values.NotPlainError, match="ndarray"):
        _values.encode(numpy.array([object()]))


@pytest.mark.parametrize(
    "content",
    [
        b"", b"{}", b'{"a":1}', b'{"tuple":[],"set":[]}', b'{"tuple":1}', b'{"set":[[1]]}',
        b'{"int":5}', b'{"int":"x"}', b'{"complex":["a"]}', b'{"date":5}', b'{"range":[0,1,0]}',
        b'{"bytes":[0,5]}\nabc',
        b'{"bytes":[-1,1]}\nabc', b'{"bytes":[2,-1]}\nabc', b'{"array":["O",[1],0,8]}\n12345678',
        b'{"array":["<f8",[5],0,8]}\n12345678', b'{"array":["f8,O",[1],0,8]}\n12345678',
        b'{"array":["V8",[1],0,8]}\n12345678', b'{"scalar":["<f8","00"]}', b'{"object":0}',
        b'{"table":1}', b"[" * 100_000, b"\xff",
        b'{"tuple":{"range":[0,1000000000000,1]}}', b'{"set":{"range":[0,1000000000000,1]}}',
        b'{"dict":[{"range":[0,1000000000000,1]}]}',
    ],
)  # fmt: skip
def test_malformed_bytes_are_a_value_error(content):
    pytest.importorskip("pandas")
    with pytest.raises(ValueError):  # noqa: PT011 (the reasons differ)
        _values.decode(content)
