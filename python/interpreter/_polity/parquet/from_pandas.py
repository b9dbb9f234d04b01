"""Turns an array of pandas into a column of the type that pyarrow would choose."""

import datetime
import decimal
import itertools
import json
from typing import Any

import numpy as np
import pandas as pd

from .column import NUMBERS, Column

_KINDS = {dtype: kind for kind, dtype in NUMBERS.items()} | {"bool": "Boolean"}
_DECIMAL128_DIGITS = 38
_DECIMAL256_DIGITS = 76
# Arrow's names of the ends of an interval, where they are not numpy's.
_INTERVAL_ENDS = {"float32": "float", "float64": "double"}


def column(name: str, values: Any) -> Column:
    """Takes an array of numpy or pandas. `nan` becomes null."""
    dtype = values.dtype
    if isinstance(values, pd.arrays.NumpyExtensionArray) and not isinstance(dtype, pd.StringDtype):
        return column(name, np.asarray(values))
    valid = ~pd.isna(values)
    if isinstance(dtype, pd.CategoricalDtype):
        categories = column(name, dtype.categories.array)
        if categories.family in ("Utf8", "Binary"):
            kind = "Dictionary(ordered)" if dtype.ordered else "Dictionary"
            return Column(name, kind, [categories]).with_rows(values.codes.astype(np.int32), valid)
        if not categories.length:
            return categories.with_rows(np.zeros(len(valid), categories.values.dtype), valid)
        # Readers restore only categories of strings.
        decoded = categories.take(values.codes.astype(np.intp))
        return decoded.with_rows(decoded.values, valid)
    if isinstance(dtype, pd.StringDtype):
        return Column(name, "Utf8").with_rows(np.asarray(values), valid)
    if isinstance(dtype, pd.PeriodDtype):
        periods = Column(name, "Int64", (), "pandas.period", json.dumps({"freq": values.freqstr}))
        return periods.with_rows(np.ascontiguousarray(values.asi8), valid)
    if isinstance(dtype, pd.IntervalDtype):
        ends = [column("left", values.left.array), column("right", values.right.array)]
        subtype = (
            str(dtype.subtype).replace("datetime64", "timestamp").replace("timedelta64", "duration")
        )
        parameters = {"subtype": _INTERVAL_ENDS.get(subtype, subtype), "closed": dtype.closed}
        intervals = Column(name, "Struct", ends, "pandas.interval", json.dumps(parameters))
        return intervals.with_rows(valid, valid)
    if isinstance(dtype, pd.SparseDtype):
        raise TypeError("sparse data is not supported; convert it with .sparse.to_dense()")
    if dtype.kind in "Mm":
        values = pd.array(values, copy=False)
        if dtype.kind == "m":
            kind = f"Duration({values.unit})"
        else:
            # Parquet has no timestamps in seconds.
            values = values.as_unit("ms") if values.unit == "s" else values
            zone = "" if values.tz is None else f', "{zone_name(values.tz)}"'
            kind = f"Timestamp({values.unit}{zone})"
        return Column(name, kind).with_rows(np.ascontiguousarray(values.asi8), valid)
    if dtype.kind in "OUS" and isinstance(dtype, np.dtype):
        return _objects(name, values.astype(object, copy=False), valid)
    if hasattr(dtype, "numpy_dtype"):
        values = values.to_numpy(dtype.numpy_dtype, na_value=dtype.numpy_dtype.type(0))
    if values.dtype.name not in _KINDS:
        raise TypeError(f"the dtype {dtype} is not supported; convert it with .astype")
    numbers = np.ascontiguousarray(values, values.dtype.name)
    return Column(name, _KINDS[values.dtype.name]).with_rows(numbers, valid)


def zone_name(zone: Any) -> str:
    """The name of a time zone, or its offset."""
    if name := getattr(zone, "key", None) or getattr(zone, "zone", None):
        return str(name)
    if file := getattr(zone, "_filename", None):
        return str(file).rpartition("zoneinfo/")[2]
    if zone.tzname(None) == "UTC":
        return "UTC"
    offset = datetime.time(tzinfo=zone).isoformat().removeprefix("00:00:00")
    if len(offset) != len("+01:00"):
        raise TypeError(f"the time zone {zone} is not supported; use .dt.tz_convert('UTC')")
    return offset


def _objects(name: str, values: Any, valid: Any) -> Column:
    present = values[valid]
    types = set(map(type, present))

    def all_are(accepted: Any, but: Any = ()) -> bool:
        return all(issubclass(kind, accepted) and not issubclass(kind, but) for kind in types)

    def spread(dense: Column) -> Column:
        """Inserts the null rows."""
        full = np.zeros(len(values), dense.values.dtype)
        full[valid] = dense.values
        return dense.with_rows(full, valid)

    if not types:
        return Column(name, "Null").with_rows(valid, valid)
    if all_are(str):
        return Column(name, "Utf8").with_rows(values, valid)
    if all_are(str | bytes | bytearray | memoryview):
        strings = [item.encode() if isinstance(item, str) else item for item in present]
        return spread(Column(name, "Binary").with_rows(np.fromiter(strings, object)))
    if all_are(bool | np.bool_):
        return spread(column(name, present.astype(bool)))
    if all_are(datetime.timedelta | np.timedelta64):
        durations = pd.to_timedelta(present).array
        return spread(column(name, durations if all_are(np.generic) else durations.as_unit("us")))
    if all_are(int | float | np.integer | np.floating, but=bool | np.timedelta64):
        dtype = np.result_type(*(np.int64 if issubclass(kind, int) else kind for kind in types))
        numbers = present.astype(dtype)
        if not all_are(float | np.floating) and numbers.tolist() != present.tolist():
            raise ValueError(f"some integers do not fit {dtype}; convert them with .astype")
        return spread(column(name, numbers))
    if all_are(datetime.datetime | np.datetime64):
        moments = pd.to_datetime(present, utc=True).tz_convert(getattr(present[0], "tzinfo", None))
        return spread(
            column(name, (moments if all_are(np.generic) else moments.as_unit("us")).array)
        )
    if all_are(datetime.date, but=datetime.datetime):
        return spread(Column(name, "Date32").with_rows(present.astype("M8[D]").astype(np.int32)))
    if all_are(datetime.time):
        seconds = [(time.hour * 60 + time.minute) * 60 + time.second for time in present]
        microseconds = np.array(seconds, np.int64) * 10**6 + [time.microsecond for time in present]
        return spread(Column(name, "Time64(us)").with_rows(microseconds))
    if all_are(decimal.Decimal | int, but=bool):
        return spread(_decimals(name, [decimal.Decimal(item) for item in present]))
    if all_are(list | tuple | set | np.ndarray):
        sizes = np.zeros(len(values), np.int32)
        sizes[valid] = [len(item) for item in present]
        forms = {(row.dtype, row.ndim) for row in present} if all_are(np.ndarray) else set()
        if [dimensions for _, dimensions in forms] == [1]:
            items = np.concatenate(present)
        else:
            items = np.fromiter(itertools.chain.from_iterable(present), object)
        lists = Column(name, "List", [column("element", items)])
        return lists.with_rows(sizes.cumsum(dtype=np.int32), valid)
    if all_are(dict):
        keys = dict.fromkeys(itertools.chain.from_iterable(present))
        if not keys or not all(isinstance(key, str) for key in keys):
            raise TypeError(
                "only dictionaries with strings as keys, and at least one key, are supported"
            )
        records: list[Any] = [
            row if is_valid else {} for row, is_valid in zip(values, valid, strict=True)
        ]
        members = [
            column(key, np.fromiter((row.get(key) for row in records), object)) for key in keys
        ]
        return Column(name, "Struct", members).with_rows(valid, valid)
    names = " and ".join(sorted(kind.__name__ for kind in types))
    raise TypeError(f"values of type {names} are not supported; convert them with .astype(str)")


def _decimals(name: str, numbers: list[decimal.Decimal]) -> Column:
    if not all(number.is_finite() for number in numbers):
        raise ValueError("infinite decimals are not supported; convert them with .astype(float)")
    scale = max(0, *(-int(number.as_tuple().exponent) for number in numbers))
    precision = scale + max(0, *(number.adjusted() + 1 for number in numbers))
    if precision > _DECIMAL256_DIGITS:
        raise ValueError(f"decimals with {precision} digits are not supported; round them")
    size = 16 if precision <= _DECIMAL128_DIGITS else 32
    ratios = (number.as_integer_ratio() for number in numbers)
    integers = (numerator * 10**scale // denominator for numerator, denominator in ratios)
    content = b"".join(integer.to_bytes(size, "little", signed=True) for integer in integers)
    decimals = Column(name, f"Decimal{size * 8}({precision}, {scale})")
    return decimals.with_rows(np.frombuffer(content, f"V{size}"))
