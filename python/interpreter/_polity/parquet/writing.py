"""Writes a DataFrame with pandas' metadata, as one file or as a directory with partitions."""

import itertools
import json
import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote

import _polity_formats
import numpy as np
import pandas as pd
from pandas.io.common import get_handle, stringify_path

from . import from_pandas
from .column import NUMBERS, Column
from .reading import NULL_PARTITION

_ROW_GROUP_ROWS = 1 << 20
_PANDAS_TYPES = {
    **NUMBERS,
    "Binary": "bytes",
    "Boolean": "bool",
    "Date32": "date",
    "Decimal128": "decimal",
    "Decimal256": "decimal",
    "Null": "empty",
    "Time64": "time",
    "Timestamp": "datetime",
    "Utf8": "unicode",
}


class Options(NamedTuple):
    """The options of `to_parquet` and of pyarrow that have an effect."""

    index: bool | None = None  # type: ignore[assignment]
    partition_cols: list[str] | None = None
    row_group_size: int | None = None
    compression_level: int | None = None
    coerce_timestamps: str | None = None
    allow_truncated_timestamps: bool = False


def write(frame: Any, path: Any, compression: Any, options: Options) -> None:
    """Equal frames give equal bytes."""
    if not isinstance(compression, str | None):
        raise NotImplementedError("per-column compression is not supported; name one codec")
    columns, description = _described(frame, options)
    metadata = {"pandas": json.dumps(description)}
    if frame.attrs:
        metadata["PANDAS_ATTRS"] = json.dumps(frame.attrs)

    def write_file(target: Any, columns: list[Column]) -> None:
        with get_handle(target, "wb", is_text=False) as handles:
            _polity_formats.parquet_write(
                handles.handle.write,
                columns,
                columns[0].length if columns else 0,
                list(metadata.items()),
                (compression or "none").lower(),
                options.compression_level,
                min(options.row_group_size or _ROW_GROUP_ROWS, 2**31 - 1),
            )

    if options.partition_cols is None:
        write_file(path, columns)
        return
    columns = [column for column in columns if column.name not in options.partition_cols]
    if not columns:
        raise ValueError("partition_cols names all columns; leave at least one for the files")
    for parts, rows in _partitions(frame, list(options.partition_cols)):
        directory = Path(stringify_path(path), *parts)
        directory.mkdir(parents=True, exist_ok=True)
        # As with pyarrow, a second call adds files.
        files = (directory / f"part-{number:05}.parquet" for number in itertools.count())
        unused = next(file for file in files if not file.exists())
        write_file(unused, [column.take(rows) for column in columns])


def _partitions(frame: Any, names: list[str]) -> Iterator[tuple[list[str], Any]]:
    """The nested directories and the rows of each partition."""
    keys = {
        name: (frame[name] if name in frame else frame.index.get_level_values(name)).array
        for name in names
    }
    codes = [pd.factorize(key)[0] for key in keys.values()] or np.zeros(len(frame))
    for rows in frame.groupby(codes).indices.values():
        yield [f"{quote(name, '')}={_key(key[rows[0]])}" for name, key in keys.items()], rows


def _key(value: Any) -> str:
    """The text of a partition's key, as pyarrow writes it."""
    if pd.isna(value):
        return NULL_PARTITION
    text = str(value)
    if isinstance(value, bool | np.bool_):
        text = text.lower()
    elif isinstance(value, float | np.floating):
        text = text.removesuffix(".0")
    elif isinstance(value, pd.Timestamp):
        text = str(value.to_datetime64()).replace("T", " ") + ("Z" if value.tz else "")
    return quote(text, "")


def _described(frame: Any, options: Options) -> tuple[list[Column], dict[str, Any]]:
    """The columns of the file, and pandas' metadata."""
    if not frame.columns.is_unique:
        raise ValueError(f"Duplicate column names found: {list(frame.columns)}; rename them")
    # The name in the file, the name in pandas, and the values.
    parts = [(str(_text(label)), _text(label), series.array) for label, series in frame.items()]
    levels: list[Any] = []
    index = frame.index
    if options.index is None and isinstance(index, pd.RangeIndex):
        name = index.name if isinstance(index.name, int | float | tuple) else _text(index.name)
        bounds = {"start": index.start, "stop": index.stop, "step": index.step}
        levels = [{"kind": "range", "name": name, **bounds}]
    elif options.index is None or options.index:
        for number, name in enumerate(map(_text, index.names)):
            taken = {None, *(field for field, _, _ in parts)}
            generated = (f"__index_level_{later}__" for later in itertools.count(number))
            levels.append(
                next(field for field in itertools.chain([name], generated) if field not in taken)
            )
            parts.append((levels[-1], name, index.get_level_values(number).array))

    columns, entries = [], []
    for field, name, values in parts:
        try:
            columns.append(from_pandas.column(field, values))
            for leaf in columns[-1].leaves() if options.coerce_timestamps else ():
                _coerce_timestamps(leaf, options)
        except (TypeError, ValueError, OverflowError) as error:
            kind = TypeError if isinstance(error, TypeError) else ValueError
            raise kind(f"cannot write the column '{field}' as Parquet: {error}") from None
        entries.append(_entry(name, field, _pandas_type(columns[-1], values), values))
    labels = getattr(frame.columns, "levels", [frame.columns]) if levels else []
    return columns, {
        "index_columns": levels,
        "column_indexes": [
            _entry(level.name, level.name, _label_type(level), level.array) for level in labels
        ],
        "columns": entries,
        "attributes": frame.attrs,
        "creator": {"library": "polity"},
        "pandas_version": pd.__version__,
    }


def _coerce_timestamps(column: Column, options: Options) -> None:
    if options.coerce_timestamps not in ("ms", "us"):
        raise ValueError("coerce_timestamps must be 'ms' or 'us'")
    if column.family == "Timestamp":
        moments = pd.array(column.values.view(column.storage))
        coerced = moments.as_unit(options.coerce_timestamps)
        is_truncated = ((coerced != moments) & ~moments.isna()).any()
        if is_truncated and not options.allow_truncated_timestamps:
            raise ValueError("timestamps would lose precision; add allow_truncated_timestamps=True")
        column.kind = column.kind.replace(f"({moments.unit}", f"({coerced.unit}")
        column.values = coerced.asi8


def _text(label: Any) -> Any:
    if isinstance(label, tuple):
        return str(tuple(map(_text, label)))
    if isinstance(label, bytes):
        return label.decode()
    return label if label is None or (isinstance(label, float) and np.isnan(label)) else str(label)


def _entry(name: Any, field: Any, pandas_type: str, values: Any) -> dict[str, Any]:
    dtype, details = getattr(values.dtype, "name", None), None
    if isinstance(values.dtype, pd.CategoricalDtype):
        dtype = values.codes.dtype.name
        details = {"num_categories": len(values.categories), "ordered": values.ordered}
    elif isinstance(values.dtype, pd.DatetimeTZDtype):
        dtype = f"datetime64[{values.unit}]"
        details = {"timezone": from_pandas.zone_name(values.tz)}
    elif isinstance(values.dtype, pd.IntervalDtype):
        dtype = str(values.dtype)
    keys = ("name", "field_name", "pandas_type", "numpy_type", "metadata")
    return dict(zip(keys, (name, field, pandas_type, dtype, details), strict=True))


def _pandas_type(column: Column, values: Any = None) -> str:
    if isinstance(values, pd.Categorical):
        return "categorical"
    if column.family == "List":
        return f"list[{_pandas_type(column.children[0])}]"
    if column.family == "Timestamp" and column.arguments[1:]:
        return "datetimetz"
    return "object" if column.extension else _PANDAS_TYPES.get(column.family, "object")


def _label_type(labels: Any) -> str:
    if isinstance(labels.dtype, pd.DatetimeTZDtype):
        return "datetimetz"
    if isinstance(labels.dtype, np.dtype) and labels.dtype.kind in "biufM":
        return str(labels.dtype)
    kind = str(pd.api.types.infer_dtype(labels))
    if "mixed" in kind:
        warnings.warn("column names of mixed type are written as strings", stacklevel=2)
    return "unicode" if kind == "string" else kind
