"""Tables, columns and single values of pandas as plain values. This file also travels."""

from __future__ import annotations

import contextlib
import re
from typing import Any

if __package__:
    from . import _values as values
else:
    import _polity_values as values  # type: ignore[no-redef]

# The types of what describes a column.
_PARTS = ("list", "ndarray", "str", "bool")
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


def read(tag: str, parts: Any) -> Any:
    """The object that a tag and its parts stand for."""
    import pandas

    if tag == "table":
        return _table(parts)
    if tag == "index":
        return _index(parts)
    if tag == "timestamp":
        text, zone = parts
        time = pandas.Timestamp(text)
        return time if zone is None else time.tz_localize("UTC").tz_convert(zone)
    if tag == "duration":
        return pandas.Timedelta(*parts)
    return {"NaT": pandas.NaT, "<NA>": pandas.NA}[parts]


def _table_parts(table: Any) -> list[Any]:
    """A table or series: its index, its columns or name, and the values."""
    if table.ndim == 1:
        return [_index_parts(table.index), table.name, _column_parts(table)]
    columns = [_column_parts(table.iloc[:, place]) for place in range(table.shape[1])]
    return [_index_parts(table.index), _index_parts(table.columns), columns]


def _index_parts(index: Any) -> list[Any]:
    names = list(index.names)
    if type(index).__name__ == "RangeIndex":
        return [names, index.start, index.stop, index.step]
    levels = [_column_parts(index.get_level_values(place)) for place in range(len(names))]
    return [names, levels, getattr(index, "freqstr", None)]


def _zone_name(zone: Any) -> str:
    """The name of a time zone, by which pandas finds it again."""
    import pandas

    name = str(zone)
    try:
        pandas.Timestamp(0, tz=name)
    except (LookupError, ValueError, TypeError):
        advice = "convert its times to UTC or to a named zone, such as Europe/Berlin"
        raise values.NotPlainError(f"time zone {name}", advice) from None
    return name


def _column_parts(column: Any) -> Any:
    """The values of a column: an array, or a list that begins with the type of the column."""
    dtype, name, column = column.dtype, str(column.dtype), column.array
    if hasattr(dtype, "char") and values.has_plain_items(dtype):
        return column.to_numpy()
    if name in ("object", "str"):
        return [name == "object", column.tolist()]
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
    raise values.NotPlainError(
        f"column of pandas with the type {name}", "change its type, for example: .astype(str)"
    )


def _column(parts: Any) -> Any:
    """What pandas makes a column or an index of."""
    import pandas

    if not isinstance(parts, list):
        parts = [None, parts]
    kind, content, *rest = parts
    # Other sequences can be long and take few bytes.
    if any(type(part).__name__ not in _PARTS for part in [content, *rest]):
        raise ValueError("malformed column")
    if kind is None:
        return content
    if kind is True:
        return pandas.Series(content, dtype=object)
    if kind is False:
        # The type of text differs between versions of pandas.
        return pandas.Series(content, dtype=pandas.Series([""]).dtype)
    if kind == "string":
        return pandas.array(content, dtype=kind)
    if kind == "category":
        categories, ordered = rest
        return pandas.Categorical.from_codes(content, pandas.Index(_column(categories)), ordered)
    if kind == "zone":
        return pandas.DatetimeIndex(rest[0]).tz_localize("UTC").tz_convert(content)
    if kind == "interval":
        sides = [pandas.Index(_column(side)) for side in (content, rest[0])]
        return pandas.IntervalIndex.from_arrays(*sides, closed=rest[1])
    if not re.fullmatch(_NULLABLE, kind):
        raise ValueError(f"unknown type of column: {kind}")
    column = pandas.array(content, dtype=kind)
    column[rest[0]] = pandas.NA
    return column


def _index(parts: list[Any]) -> Any:
    import pandas

    names, *rest = parts
    if len(rest) == 3:
        return pandas.RangeIndex(*rest, name=names[0])
    levels = [pandas.Index(_column(level)) for level in rest[0]]
    if len(levels) == 1:
        if rest[1] is not None:
            # Versions of pandas have different names for some frequencies.
            with contextlib.suppress(ValueError):
                levels[0].freq = rest[1]
        return levels[0].rename(names[0])
    return pandas.MultiIndex.from_arrays(levels, names=names)


def _table(parts: list[Any]) -> Any:
    import pandas

    index, labels = _index(parts[0]), parts[1]
    is_table = isinstance(labels, list)
    columns = [_column(column) for column in (parts[2] if is_table else [parts[2]])]
    # pandas would repeat a single value for the whole index.
    if any(len(column) != len(index) for column in columns):
        raise ValueError("a column is not as long as its table")
    series = [pandas.Series(getattr(column, "array", column), index=index) for column in columns]
    if not is_table:
        return series[0].rename(labels)
    table = pandas.DataFrame(dict(enumerate(series)), index=index)
    table.columns = _index(labels)
    return table
