"""Evaluates the `filters` of `pd.read_parquet`."""

import datetime
import decimal
import math
import numbers
import operator
from typing import Any

import numpy as np
import pandas as pd

from . import to_pandas
from .column import NUMBERS, Column

_COMPARISONS = {
    "=": operator.eq,
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
# What each type of column can be compared with.
_OPERANDS: dict[str, Any] = {
    **dict.fromkeys([*NUMBERS, "Decimal128", "Decimal256"], numbers.Real | decimal.Decimal),
    **dict.fromkeys(["Utf8", "Binary", "FixedSizeBinary"], str | bytes),
    **dict.fromkeys(["Date32", "Timestamp"], datetime.date | np.datetime64),
    **dict.fromkeys(["Time32", "Time64"], datetime.time),
    "Duration": datetime.timedelta | np.timedelta64,
    "Boolean": bool | np.bool_,
}

# A row passes if it meets all conditions of one alternative.
Alternatives = list[list[tuple[str, str, Any]]]


def parse(filters: Any) -> Alternatives:
    """Takes a list of conditions, or a list of such lists."""
    if filters is None:
        return [[]]
    if not isinstance(filters, list | tuple) or not filters or not all(filters):
        raise ValueError("the filters are malformed; write them like filters=[('year', '>', 2020)]")
    alternatives = [filters] if isinstance(filters[0][0], str) else filters
    for conditions in alternatives:
        for _, relation, _ in conditions:
            if relation not in (known := [*_COMPARISONS, "in", "not in"]):
                raise ValueError(f"{relation!r} is not an operator of filters; use one of {known}")
    return [list(conditions) for conditions in alternatives]


def names(alternatives: Alternatives) -> list[str]:
    """The columns that the filters test."""
    return list(dict.fromkeys(name for conditions in alternatives for name, _, _ in conditions))


def matches(alternatives: Alternatives, columns: dict[str, Column], rows: int) -> Any:
    """A flag for each row. A condition on a column that is not given counts as met."""
    result = np.zeros(rows, bool)
    for conditions in alternatives:
        met = np.ones(rows, bool)
        for name, relation, operand in conditions:
            if name in columns:
                met &= _test(columns[name].finish(), name, relation, operand)
        result |= met
    return result


def _test(column: Column, name: str, relation: str, operand: Any) -> Any:
    """A null meets no comparison, and is in a set only if that has `None`."""
    is_set = relation in ("in", "not in")
    operand = list(operand) if is_set else operand
    is_null_met = is_set and any(item is None for item in operand) == (relation == "in")
    result = np.full(column.length, is_null_met)
    rows = slice(None) if column.valid is None else column.valid
    if operand is None or column.family == "Null" or not result[rows].size:
        return result
    if column.family == "Dictionary":
        result[rows] = _test(column.children[0], name, relation, operand)[column.values[rows]]
        return result

    if column.family == "Date32":
        values = column.values[rows].astype("M8[D]").astype("M8[s]")
    elif column.family in NUMBERS or column.family == "Boolean":
        values = column.values[rows]
    elif column.family.startswith("Decimal") and isinstance(operand, float):
        values = _decimals_as_floats(column, rows)
    else:
        values = to_pandas.array(column)[rows]
    if is_set:
        if column.family.startswith("Decimal") and any(isinstance(item, float) for item in operand):
            raise TypeError(f"a set of floats is not supported for '{name}'; give decimals")
        operand = [_operand(column, name, item) for item in operand if item is not None]
        met = _are_in(values, operand) == (relation == "in")
    else:
        operand = _operand(column, name, operand)
        values = values.astype(np.float64, copy=False) if values.dtype.kind == "f" else values
        # numpy's own strings lose trailing zero bytes.
        met = _COMPARISONS[relation](
            values, np.array(operand, object) if values.dtype == object else operand
        )
    if values.dtype.kind == "f" and _depends_on_statistics(values, met, relation, operand):
        raise NotImplementedError(
            f"the filter {relation!r} on '{name}' is not supported for these floats, because "
            "pyarrow's rows would depend on the file's statistics; filter the DataFrame instead"
        )
    result[rows] = met
    return result


def _are_in(values: Any, members: list[Any]) -> Any:
    """Gives the members the type of the values, so that no value is rounded."""
    dtype = values.dtype
    if dtype.kind == "f":
        # pyarrow compares the bits, so the two zeros differ.
        floats, bits = np.array(members, dtype), f"u{dtype.itemsize}"
        are_nan = np.isnan(values) & np.isnan(floats).any()
        return np.isin(values.view(bits), floats.view(bits)) | are_nan
    if dtype.kind in "iu":
        limits = np.iinfo(dtype)
        possible = [item for item in members if limits.min <= item <= limits.max]
        return np.isin(values, np.array([item for item in possible if item == int(item)], dtype))
    if dtype.kind in "Mm":
        exact = [item for item in members if item.astype(dtype) == item]
        return np.isin(values, np.array(exact, dtype))
    return pd.Series(values, dtype=dtype, copy=False).isin(members).to_numpy()


def _depends_on_statistics(values: Any, met: Any, relation: str, operand: Any) -> bool:
    """Whether rows pass although the minimum and maximum of their row group say that none can.

    pyarrow skips such a group if the file has statistics. They leave out `nan`.
    """
    if relation not in ("!=", "in", "not in") or not met.any():
        return False
    are_numbers = ~np.isnan(values)
    if not are_numbers.any():
        return False
    low, high = float(np.nanmin(values)), float(np.nanmax(values))
    if relation == "in":
        return not any(low <= float(member) <= high for member in operand)
    return low == high and not met[are_numbers].any()


def _decimals_as_floats(column: Column, rows: Any) -> Any:
    """pyarrow multiplies by a rounded power of ten, so its 0.3 is more than the float 0.3."""
    scale = int(column.arguments[1])
    factor = float(f"1e{-scale}")

    def converted(content: bytes) -> float:
        number = int.from_bytes(content, "little", signed=True)
        is_split = scale > 0 and abs(number) >= 2**53
        whole, rest = divmod(abs(number), 10**scale) if is_split else (0, abs(number))
        return math.copysign(whole + rest * factor, number)

    return np.fromiter(map(converted, column.values[rows].tolist()), np.float64)


def _operand(column: Column, name: str, operand: Any) -> Any:
    if column.family not in _OPERANDS or not isinstance(operand, _OPERANDS[column.family]):
        raise TypeError(
            f"a filter cannot compare '{name}' of type {column.kind} with {operand!r}; "
            "give a value of the column's type"
        )
    if column.family in ("Date32", "Timestamp"):
        moment = pd.Timestamp(operand)
        if column.family == "Timestamp" and bool(column.arguments[1:]) != bool(moment.tz):
            raise TypeError(
                f"a filter cannot compare '{name}' of type {column.kind} with {operand!r}; "
                "either both or neither must have a time zone"
            )
        return _as_numpy(moment, operand)
    if column.family == "Duration":
        return _as_numpy(pd.Timedelta(operand), operand)
    if column.family == "Utf8":
        return operand.decode() if isinstance(operand, bytes) else operand
    return operand.encode() if isinstance(operand, str) else operand


def _as_numpy(time: Any, operand: Any) -> Any:
    """pyarrow keeps the nanoseconds only of numpy's scalars."""
    is_cut = time is not pd.NaT and time.unit == "ns" and not isinstance(operand, np.generic)
    return (time.as_unit("us") if is_cut else time).to_numpy()
