"""Tables, columns and single values of pandas as plain values. This file also travels."""

from __future__ import annotations

import contextlib
import re
from typing import Any

if __package__:
    from . import _instances as instances
    from . import _parts as check
else:
    import _polity_instances as instances  # type: ignore[no-redef]
    import _polity_parts as check  # type: ignore[no-redef]

TAGS = ("table", "index", "timestamp", "duration", "missing")
# pandas parses many other forms of times, slowly.
_TIMESTAMP = r"-?\d{1,12}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d{1,9})?"
_FREQUENCY = r"-?\d{0,12}[A-Za-z]{1,4}(-\w{1,5}){0,3}"
# The types of columns in which each value can be missing: `Int64`, `boolean`.
_NULLABLE = r"U?Int(8|16|32|64)|Float(32|64)|boolean"


def parts_of(value: Any) -> tuple[str, Any] | None:
    """A tag and the parts of an object of pandas; None for types that cannot travel."""
    import pandas

    kind = type(value)
    if kind is pandas.DataFrame or kind is pandas.Series:
        return "table", _table_parts(value)
    if isinstance(value, pandas.Index):
        return "index", _index_parts(value)
    if kind is pandas.Timestamp:
        zone = None if value.tz is None else _zone_name(value.tz)
        return "timestamp", [value.tz_convert(None).isoformat() if zone else str(value), zone]
    if kind is pandas.Timedelta:
        return "duration", [value.to_timedelta64()]
    if value is pandas.NaT or value is pandas.NA:
        return "missing", str(value)
    return None


def read(tag: str, parts: Any, budget: check.Budget) -> Any:
    """The object that a tag and its parts stand for."""
    import numpy
    import pandas

    if tag == "table":
        return _table(parts, budget)
    if tag == "index":
        return _index(parts, budget)
    if tag == "timestamp":
        text, zone = check.fields(parts, str, (str, check.NONE))
        if not re.fullmatch(_TIMESTAMP, text):
            raise ValueError("malformed timestamp")
        time = pandas.Timestamp(text)
        return time if zone is None else _in_zone(time, zone)
    if tag == "duration":
        return pandas.Timedelta(*check.fields(parts, numpy.timedelta64))
    return {"NaT": pandas.NaT, "<NA>": pandas.NA}[check.checked(parts, str)]


def _table_parts(table: Any) -> list[Any]:
    """A table or series: its index, its columns or name, the values, and its `attrs`."""
    attrs = dict(table.attrs)
    if table.ndim == 1:
        return [_index_parts(table.index), table.name, _column_parts(table), attrs]
    columns = [_column_parts(table.iloc[:, place]) for place in range(table.shape[1])]
    return [_index_parts(table.index), _index_parts(table.columns), columns, attrs]


def _index_parts(index: Any) -> list[Any]:
    """The kind of an index, its names and its content."""
    kind, names = type(index).__name__, list(index.names)
    if kind == "RangeIndex":
        return ["range", names, range(index.start, index.stop, index.step)]
    if kind == "MultiIndex":
        return ["levels", names, [[*map(_column_parts, index.levels)], [*index.codes]]]
    return ["values", names, [_column_parts(index), getattr(index, "freqstr", None)]]


def _zone_name(zone: Any) -> str:
    """The name of a time zone, by which pandas finds it again."""
    import pandas

    name = str(zone)
    try:
        pandas.Timestamp(0, tz=instances.zone_name(name))
    except (LookupError, ValueError, TypeError):
        advice = "convert its times to UTC or to a named zone, such as Europe/Berlin"
        raise check.NotPlainError(f"time zone {name}", advice) from None
    return name


def _column_parts(column: Any) -> Any:
    """The values of a column: an array, or a list that begins with the type of the column."""
    dtype, name, column = column.dtype, str(column.dtype), column.array
    if hasattr(dtype, "char") and check.has_plain_items(dtype):
        return column.to_numpy()
    if name in ("object", "str"):
        return [name, column.tolist()]
    if name == "string":
        texts = column.astype(object)
        texts[column.isna()] = None
        return [name, texts.tolist()]
    if name == "category":
        return [name, column.codes, _column_parts(column.categories), bool(column.ordered)]
    if re.fullmatch(_NULLABLE, name):
        filled = column.to_numpy(dtype=dtype.numpy_dtype, na_value=0)
        return [name, filled, column.isna()]
    if hasattr(dtype, "tz"):
        return ["zone", _zone_name(dtype.tz), column.tz_convert(None).to_numpy()]
    if name.startswith("interval"):
        return ["interval", _column_parts(column.left), _column_parts(column.right), column.closed]
    raise check.NotPlainError(
        f"column of pandas with the type {name}", "change its type, for example: .astype(str)"
    )


def _in_zone(times: Any, zone: Any) -> Any:
    return times.tz_localize("UTC").tz_convert(instances.zone_name(zone))


def _vector(array: Any, kinds: str) -> Any:
    """An array with one dimension, and with items of one of these kinds."""
    import numpy

    if check.checked(array, numpy.ndarray).ndim != 1 or array.dtype.kind not in kinds:
        raise ValueError("malformed column")
    return array


def _column(parts: Any) -> Any:
    """The values of a column, as an array of numpy or pandas."""
    import numpy
    import pandas

    if type(parts) is not list:
        return _vector(parts, "biufcmMSU")
    kind, *rest = parts
    if check.checked(kind, str) == "object":
        (content,) = check.fields(rest, list)
        # Other ways to make the array look into items that are sequences.
        return numpy.fromiter(content, object, len(content))
    if kind in ("str", "string"):
        texts = check.items(*check.fields(rest, list), str, float, check.NONE)
        # The type of text differs between versions of pandas.
        dtype = pandas.Series([""]).dtype if kind == "str" else kind
        return pandas.Series(texts, dtype=dtype).values
    if kind == "category":
        return _categorical(*check.fields(rest, object, object, bool))
    if kind == "zone":
        zone, times = check.fields(rest, str, object)
        return _in_zone(pandas.DatetimeIndex(_vector(times, "M")), zone).array
    if kind == "interval":
        left, right, closed = check.fields(rest, object, object, str)
        sides = [_labels(left), _labels(right)]
        if any(side.dtype.kind not in "iufmM" for side in sides):
            raise ValueError("malformed intervals")
        return pandas.arrays.IntervalArray.from_arrays(*sides, closed=closed)
    if not re.fullmatch(_NULLABLE, kind):
        raise ValueError(f"unknown type of column: {kind}")
    content, missing = check.fields(rest, object, object)
    column = pandas.array(_vector(content, "biuf"), dtype=kind)
    column[_vector(missing, "b")] = pandas.NA
    return column


def _categorical(codes: Any, labels: Any, ordered: bool) -> Any:
    """The public constructors hash the categories, and a stranger can make that take long."""
    import pandas

    categories = _labels(labels)
    count = len(categories)
    made = pandas.Categorical.from_codes(
        check.positions(codes, -1, count), pandas.RangeIndex(count)
    )
    dtype = pandas.CategoricalDtype._from_fastpath(categories, ordered)
    pandas._libs.arrays.NDArrayBacked.__init__(made, made.codes.copy(), dtype)
    return made


def _type_of(column: Any) -> Any:
    """The type to ask for, because pandas would otherwise take objects for texts or times."""
    return object if column.dtype == object else None


def _labels(parts: Any) -> Any:
    import pandas

    column = _column(parts)
    return pandas.Index(column, dtype=_type_of(column), tupleize_cols=False)


def _index(parts: Any, budget: check.Budget) -> Any:
    import pandas

    kind, names, content = check.fields(parts, str, list, object)
    if kind == "levels":
        inner, codes = check.fields(content, list, list)
        levels = [_labels(level) for level in inner]
        for level, own in zip(levels, codes, strict=True):
            if len(check.positions(own, -1, len(level))) != len(codes[0]):
                raise ValueError("the levels of an index differ in length")
        # The check of pandas would hash the levels.
        return pandas.MultiIndex(levels, codes, names=names, verify_integrity=False)
    (name,) = names
    if kind == "range":
        return pandas.RangeIndex.from_range(check.checked(content, range), name=name)
    column, frequency = check.fields(content, object, (str, check.NONE))
    index = _labels(column)
    if frequency is not None and re.fullmatch(_FREQUENCY, frequency):
        index = _with_frequency(index, frequency, budget)
    index.name = name
    return index


def _with_frequency(index: Any, frequency: str, budget: check.Budget) -> Any:
    """An index of times with its frequency, if it has it. To assign one would hash the times."""
    import pandas

    make = {"M": pandas.date_range, "m": pandas.timedelta_range}[index.dtype.kind]
    # Versions of pandas have different names for some frequencies.
    try:
        offset = pandas.tseries.frequencies.to_offset(frequency)
    except ValueError:
        return index
    # For steps of several working days pandas lists all days in between.
    if isinstance(offset, pandas.offsets.BusinessDay):
        budget.reserve(8 * len(index) * abs(offset.n), "indexes", "set their freq to None")
    with contextlib.suppress(ValueError):
        if len(index) == 0:
            return type(index)(index, freq=offset)
        regular = make(index[0], periods=len(index), freq=offset, unit=index.unit)
        if regular.equals(index):
            return regular
    return index


def _table(parts: Any, budget: check.Budget) -> Any:
    import pandas

    rows, labels, content, attrs = check.fields(parts, list, object, object, dict)
    index, is_table = _index(rows, budget), type(labels) is list
    columns = [_column(part) for part in (check.checked(content, list) if is_table else [content])]
    # pandas would repeat a single value for the whole index.
    if any(len(column) != len(index) for column in columns):
        raise ValueError("a column is not as long as its table")
    series = [pandas.Series(column, dtype=_type_of(column)) for column in columns]
    if is_table:
        table = pandas.DataFrame(dict(enumerate(series)), index=pandas.RangeIndex(len(index)))
        table.columns = _index(labels, budget)
    else:
        table = series[0]
        table.name = labels
    table.index, table.attrs = index, attrs
    return table
