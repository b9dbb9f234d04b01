"""Evaluates the `filters` of `pd.read_parquet`."""

import datetime
import decimal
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
    if relation == "not in":
        return ~_test(column, name, "in", operand)
    if relation == "in":
        operand = list(operand)
    result = np.full(column.length, relation == "in" and any(item is None for item in operand))
    rows = slice(None) if column.valid is None else column.valid
    if operand is None or column.family == "Null" or not result[rows].size:
        return result
    if column.family == "Dictionary":
        result[rows] = _test(column.children[0], name, relation, operand)[column.values[rows]]
        return result

    if column.family == "Date32":
        values = column.values[rows].astype("M8[D]").astype("M8[s]")
    elif column.values.dtype.kind == "f":
        values = column.values[rows].astype(np.float64, copy=False)
    elif column.family in NUMBERS or column.family == "Boolean":
        values = column.values[rows]
    else:
        values = to_pandas.array(column)[rows]
    if relation == "in":
        members = [_operand(column, name, item) for item in operand if item is not None]
        if column.values.dtype.kind == "f":
            members = np.array(members, column.values.dtype).tolist()
        result[rows] = pd.Series(values, dtype=values.dtype, copy=False).isin(members)
    else:
        operand = _operand(column, name, operand)
        # numpy's own strings lose trailing zero bytes.
        operand = np.array(operand, object) if values.dtype == object else operand
        result[rows] = _COMPARISONS[relation](values, operand)
    return result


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
                "give a time zone if and only if the column has one"
            )
        return moment.to_datetime64()
    if column.family == "Duration":
        return pd.Timedelta(operand).to_timedelta64()
    if column.family == "Utf8":
        return operand.decode() if isinstance(operand, bytes) else operand
    if column.family.startswith("Decimal") and isinstance(operand, float):
        return decimal.Decimal(str(operand))
    return operand.encode() if isinstance(operand, str) else operand
