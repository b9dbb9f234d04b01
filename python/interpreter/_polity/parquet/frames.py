"""Builds a DataFrame with the index, labels and dtypes that pandas' metadata names.

See "Storing pandas DataFrame objects in Apache Parquet format" in pandas' documentation.
"""

import ast
import decimal
import json
import re
from typing import Any

import numpy as np
import pandas as pd
from pandas.api.internals import create_dataframe_from_blocks

from . import to_pandas
from .column import Column

# The dtype through which the text of a label goes, where it is not the `pandas_type` itself.
_LABEL_TYPES = {
    "date": "datetime64[s]",
    "datetime": "datetime64[ns]",
    "empty": "object",
    "floating": "float64",
    "integer": "int64",
}


def index_names(metadata: dict[str, str]) -> list[str]:
    """The columns of the file that hold the index."""
    levels = json.loads(metadata.get("pandas", "{}")).get("index_columns", [])
    return [level for level in levels if isinstance(level, str)]


def to_frame(
    columns: list[Column], rows: int, metadata: dict[str, str], *, is_nullable: bool
) -> Any:
    """The frame takes over the arrays of the columns."""
    stored = json.loads(metadata.get("pandas", "{}"))
    entries = {entry.get("field_name", entry["name"]): entry for entry in stored.get("columns", [])}
    for column in columns:
        _restore_zone(column, entries.get(column.name, {}))
        _restore_duration(column, entries.get(column.name, {}))

    levels = []
    for level in stored.get("index_columns", []):
        if isinstance(level, dict):
            numbers = range(level["start"], level["stop"], level["step"])
            if len(numbers) == rows:
                levels.append(pd.RangeIndex.from_range(numbers, name=level["name"]))
        elif found := [column for column in columns if column.name == level]:
            columns = [column for column in columns if column.name != level]
            name = entries[level]["name"]
            is_unnamed = name == level and re.fullmatch(r"__index_level_\d+__", level)
            if is_nullable and found[0].extension.startswith("pandas."):
                # pyarrow then leaves periods and intervals as they are stored.
                values = to_pandas.array(found[0])
            else:
                values = to_pandas.series_values(found[0], None, is_nullable=is_nullable)
            levels.append(
                pd.Index(pd.Series(values, dtype=values.dtype), name=None if is_unnamed else name)
            )
    index = pd.RangeIndex(rows)
    if levels:
        index = levels[0] if len(levels) == 1 else pd.MultiIndex.from_arrays(levels)

    blocks = []
    for position, column in enumerate(columns):
        dtype = _extension_dtype(column, entries.get(column.name, {}), is_nullable)
        values = to_pandas.series_values(column, dtype, is_nullable=is_nullable)
        blocks.append(
            (
                values[None] if isinstance(values, np.ndarray) else values,
                np.array([position], np.intp),
            )
        )
    names = [
        entries[column.name]["name"] if column.name in entries else column.name
        for column in columns
    ]
    labels = _labels(names, stored.get("column_indexes", []))
    frame = create_dataframe_from_blocks(blocks, index=index, columns=labels)
    attributes = metadata.get("PANDAS_ATTRS")
    frame.attrs = json.loads(attributes) if attributes else stored.get("attributes", {})
    return frame


def _restore_zone(column: Column, entry: dict[str, Any]) -> None:
    """Writers without an Arrow schema keep the time zone only in pandas' metadata."""
    if column.family == "Timestamp" and entry.get("pandas_type") == "datetimetz":
        zone = (entry["metadata"] or {}).get("timezone")
        if zone and [zone] != column.arguments[1:]:
            column.values = pd.array(to_pandas.array(column)).as_unit("ns").to_numpy()
            column.kind = f'Timestamp(ns, "{zone}")'


def _restore_duration(column: Column, entry: dict[str, Any]) -> None:
    """fastparquet stores durations as times of day, and names their type in pandas' metadata."""
    found = re.fullmatch(r"timedelta64\[([mun]?s)\]", entry.get("numpy_type") or "")
    if found and column.family == "Time64":
        column.kind = f"Duration({column.arguments[0]})"
        column.values = column.values.view(column.storage)
        durations = pd.array(to_pandas.array(column))
        try:
            column.values = durations.as_unit(found[1], round_ok=False).to_numpy()
        except ValueError as error:
            # Some versions store seconds as if they were microseconds.
            raise ValueError(
                f"the durations in '{column.name}' do not fit their type {found[0]}; "
                "write the file again with pyarrow"
            ) from error
        column.kind = f"Duration({found[1]})"


def _extension_dtype(column: Column, entry: dict[str, Any], is_nullable: bool) -> Any:
    name = entry.get("numpy_type", "object").replace("string[pyarrow]", "string")
    if name.endswith("[pyarrow]") or name == "large_string":
        if is_nullable:
            return None
        raise NotImplementedError(
            f"the dtype {entry['numpy_type']} of '{column.name}' is not supported; "
            "read the file with dtype_backend='numpy_nullable'"
        )
    dtype = pd.api.types.pandas_dtype(name)
    return dtype if hasattr(dtype, "__from_arrow__") else None


def _labels(names: list[Any], levels: list[dict[str, Any]]) -> Any:
    if len(levels) < 2:
        return _typed_labels(pd.Index(names), levels[0]) if levels else pd.Index(names)
    titles = [level["name"] for level in levels]
    texts = pd.MultiIndex.from_tuples([ast.literal_eval(name) for name in names], names=titles)
    return texts.set_levels([*map(_typed_labels, texts.levels, levels)])


def _typed_labels(texts: Any, level: dict[str, Any]) -> Any:
    kind, dtype = level.get("pandas_type", "unicode"), level.get("numpy_type") or "object"
    if kind == "bytes":
        labels = texts.map(str.encode)
    elif kind == "decimal":
        labels = texts.map(decimal.Decimal)
    elif kind == "datetimetz":
        zone = to_pandas.time_zone(level["metadata"]["timezone"])
        labels = (
            pd.to_datetime(texts, utc=True).tz_convert(zone).as_unit(np.datetime_data(dtype)[0])
        )
    elif kind == "categorical":
        labels = texts.astype("category")
    elif kind in ("unicode", "string") or "mixed" in kind:
        labels = texts if "mixed" in kind else texts.astype("str")
    else:
        labels = texts.astype(_LABEL_TYPES.get(kind, kind)).astype(dtype)
    return labels.rename(level["name"])
