"""Turns a column into the array that pyarrow would give to pandas."""

import datetime
import decimal
import json
import re
import zoneinfo
from collections.abc import Iterable
from typing import Any

import numpy as np
import pandas as pd

from .column import NUMBERS, STRINGS, Column


def series_values(column: Column, dtype: Any, *, is_nullable: bool) -> Any:
    """The values of a column or index level. `dtype` is the one in pandas' metadata, or `None`."""
    family = column.family
    is_missing = np.zeros(column.length, bool) if column.valid is None else ~column.valid
    if column.extension == "pandas.period":
        ordinals = np.where(is_missing, pd.NaT.value, column.values)
        frequency = json.loads(column.parameters)["freq"]
        return pd.arrays.PeriodArray(ordinals, dtype=pd.PeriodDtype(frequency))
    if column.extension == "pandas.interval":
        left, right = (series_values(end, None, is_nullable=False) for end in column.children)
        return pd.arrays.IntervalArray.from_arrays(
            left, right, json.loads(column.parameters)["closed"]
        )
    if family == "Dictionary":
        categories = series_values(column.children[0], None, is_nullable=False)
        if not column.length and categories.dtype.kind == "O":
            categories = np.empty(0, object)
        column.values[is_missing] = -1
        return pd.Categorical.from_codes(column.values, categories, ordered=bool(column.arguments))
    if family == "Timestamp" and column.arguments[1:]:
        moments = pd.array(array(column), copy=False).tz_localize("UTC")
        if isinstance(dtype, pd.DatetimeTZDtype):
            return moments.astype(dtype)
        return moments.tz_convert(time_zone(column.arguments[1]))

    if is_nullable and not column.extension and family != "Float16":
        names = {"Utf8": "string", "Boolean": "boolean"}
        if family in NUMBERS or family in names:
            dtype = pd.api.types.pandas_dtype(names.get(family, family))
    if dtype is None and family == "Utf8" and not column.extension:
        dtype = pd.api.types.pandas_dtype("str") if pd.get_option("future.infer_string") else None
    if isinstance(dtype, pd.StringDtype) and family == "Utf8":
        column.values[is_missing] = dtype.na_value
        # The constructor would check each string again.
        return pd.arrays.StringArray._simple_new(
            column.values, pd.StringDtype("python", dtype.na_value)
        )
    if getattr(dtype, "numpy_dtype", object) == column.values.dtype and family in (
        *NUMBERS,
        "Boolean",
    ):
        if family.startswith("Float") and not pd.get_option("future.distinguish_nan_and_na"):
            is_missing |= np.isnan(column.values)
        return dtype.construct_array_type()(column.values, is_missing)
    return array(column) if dtype is None else pd.array(array(column), dtype)


def time_zone(name: str) -> datetime.tzinfo:
    """Takes a name or an offset."""
    if re.fullmatch(r"[+-]\d\d:\d\d", name):
        return datetime.timezone(
            datetime.datetime.strptime(name, "%z").utcoffset() or datetime.timedelta()
        )
    return zoneinfo.ZoneInfo(name)


def array(column: Column, *, in_record: bool = False) -> Any:
    """A numpy array. Within a struct or map, timestamps are Python's, unless in nanoseconds."""
    family, values = column.family, column.values
    missing: Any = None
    if values.dtype.kind in "Mm":
        missing = values.dtype.type("NaT", column.arguments[0])
    elif family in NUMBERS:
        missing = np.nan
    if column.valid is not None:
        if family in NUMBERS and values.dtype.kind != "f":
            values = values.astype(np.float64)
        elif family == "Boolean":
            values = values.astype(object)
        if missing is not None or values.dtype == object:
            values[~column.valid] = missing
    if in_record and family == "Timestamp" and column.arguments[0] != "ns":
        return _with_zone(column, values.astype(object))
    is_uuid = column.extension == "arrow.uuid"
    if missing is not None or family == "Boolean" or (family in STRINGS and not is_uuid):
        return values
    rows = slice(None) if column.valid is None else column.valid
    result = np.empty(column.length, object)
    if family != "Null":
        result[rows] = np.fromiter(_objects(column, rows, in_record), object)
    return result


def _objects(column: Column, rows: Any, in_record: bool) -> Iterable[Any]:
    """The objects of the valid rows."""
    family, values = column.family, column.values[rows]
    if family in ("List", "Map"):
        if family == "List":
            child = column.children[0]
            if column.arguments == ["fixed"] and column.valid is not None and child.valid is None:
                # For pyarrow a null list of a fixed size has null items, so integers become floats.
                child.valid = np.ones(child.length, bool)
            items = array(child, in_record=in_record)
        else:
            items = list(zip(*map(_members, column.children[0].children), strict=True))
        starts = np.concatenate([[0], column.values])[:-1][rows]
        return (
            items[start:end] for start, end in zip(starts.tolist(), values.tolist(), strict=True)
        )
    if family == "Struct":
        names = [child.name for child in column.children]
        members = [_members(child, in_struct=True)[rows] for child in column.children]
        return (dict(zip(names, row, strict=True)) for row in zip(*members, strict=True))
    if family == "Date32":
        dates = values.astype("M8[D]")
        if ((dates < np.datetime64("0001-01-01")) | (dates > np.datetime64("9999-12-31"))).any():
            raise ValueError(
                f"dates outside the years 1 to 9999 in '{column.name}' are not supported"
            )
        return list(dates.tolist())
    if family in ("Time32", "Time64"):
        moments = values.astype(f"M8[{column.arguments[0]}]")
        if (moments.astype("M8[D]") != np.datetime64(0, "D")).any():
            raise ValueError(
                f"the times of day in '{column.name}' are not all within one day; "
                "if they are durations, store them as integers or write them with pyarrow"
            )
        if (moments != moments.astype("M8[us]")).any():
            raise ValueError(f"times of day with nanoseconds in '{column.name}' are not supported")
        return (moment.time() for moment in moments.astype("M8[us]").tolist())
    if family in STRINGS:
        import uuid

        return (uuid.UUID(bytes=value) for value in values)
    # This interpreter's Decimal is pure Python and slow, so equal values share one object.
    exponent = -int(column.arguments[1])
    raw = values.tolist()
    integers = {value: int.from_bytes(value, "little", signed=True) for value in set(raw)}
    decimals = {
        value: decimal.Decimal(f"{number}E{exponent}") for value, number in integers.items()
    }
    return map(decimals.__getitem__, raw)


def _members(column: Column, *, in_struct: bool = False) -> Any:
    """The Python objects that a struct or map has for its rows."""
    is_plain = in_struct and column.extension == "arrow.uuid"
    members = (column.values if is_plain else array(column, in_record=True)).astype(object)
    if column.valid is not None:
        members[~column.valid] = None
    return members


def _with_zone(column: Column, moments: Any) -> Any:
    if column.arguments[1:]:
        zone = time_zone(column.arguments[1])
        for row, moment in enumerate(moments):
            if isinstance(moment, datetime.datetime):
                moments[row] = moment.replace(tzinfo=datetime.timezone.utc).astimezone(zone)
    return moments
