"""A column in the layout of Arrow, as the built-in module reads and writes it."""

import re
from collections.abc import Iterator
from typing import Any

import numpy as np
from pandas._libs.lib import to_object_array

NUMBERS = {
    **{
        f"{sign}Int{bits}": f"{sign.lower()}int{bits}"
        for sign in ("", "U")
        for bits in (8, 16, 32, 64)
    },
    **{f"Float{bits}": f"float{bits}" for bits in (16, 32, 64)},
}
STRINGS = ("Utf8", "Binary", "FixedSizeBinary")
_STORAGE = {
    **NUMBERS,
    **dict.fromkeys(STRINGS, "object"),
    **dict.fromkeys(("Date32", "Time32", "List", "Map", "Dictionary"), "int32"),
    **dict.fromkeys(("Boolean", "Null", "Struct"), "bool"),
    "Time64": "int64",
    "Decimal128": "V16",
    "Decimal256": "V32",
}


class Column:
    """A field of a schema, and the rows that it has so far.

    `kind` is the type as the crate `arrow-schema` prints it, such as `Timestamp(ms, "UTC")`.
    `valid` is `None` if no row is null. `values` has an item for each row: for a list the end of
    its items in the child, and for a dictionary the position of its category in the child.
    """

    def __init__(
        self, name: str, kind: str, children: Any = (), extension: str = "", parameters: str = ""
    ) -> None:
        self.name = name
        self.kind = kind
        self.children: list[Column] = list(children)
        self.extension = extension
        self.parameters = parameters
        self.length = 0
        self.valid: Any = None
        self.values: Any = None
        self._codes: dict[Any, int] = {}

    @classmethod
    def from_description(cls, description: list[Any]) -> "Column":
        """Takes a field from `parquet_open`."""
        name, kind, children, *extension = description
        return cls(name, kind, map(cls.from_description, children), *extension)

    @property
    def family(self) -> str:
        """The kind without its arguments."""
        return self.kind.partition("(")[0]

    @property
    def arguments(self) -> list[str]:
        """The unit and the time zone, or the precision and the scale."""
        return re.findall(r'[^(), "]+', self.kind.replace("µ", "u"))[1:]

    @property
    def storage(self) -> Any:
        """The dtype of `values`."""
        if self.family in ("Timestamp", "Duration"):
            return np.dtype(f"{'M' if self.family == 'Timestamp' else 'm'}8[{self.arguments[0]}]")
        if self.family not in _STORAGE:
            raise NotImplementedError(
                f"the Parquet type {self.family} of '{self.name}' is not supported; "
                "choose the other columns with columns=, or store it as another type"
            )
        return np.dtype(_STORAGE[self.family])

    def leaves(self) -> Iterator["Column"]:
        """The columns that Parquet stores, in their order."""
        if not self.children:
            yield self
        for child in self.children:
            yield from child.leaves()

    def with_rows(self, values: Any, valid: Any = None) -> "Column":
        """Sets all rows at once."""
        self.length = len(values)
        self.values = values
        self.valid = None if valid is None or valid.all() else np.ascontiguousarray(valid)
        return self

    def empty_like(self, capacity: int = 0) -> "Column":
        """A column of the same type, with room for some rows."""
        room = capacity if self.family == "Struct" else 0
        children = [child.empty_like(room) for child in self.children]
        column = Column(self.name, self.kind, children, self.extension, self.parameters)
        column.values = np.empty(capacity, self.storage)
        return column

    def take(self, rows: Any) -> "Column":
        """A column with these rows."""
        values = self.values[rows]
        children = self.children
        if self.family == "Struct":
            children = [child.take(rows) for child in children]
        elif self.family == "List":
            ends = values
            sizes = ends - np.where(rows > 0, self.values[rows - 1], 0)
            values = sizes.cumsum(dtype=np.int32)
            items = np.repeat(ends - values, sizes) + np.arange(sizes.sum())
            children = [children[0].take(items)]
        column = Column(self.name, self.kind, children, self.extension, self.parameters)
        return column.with_rows(values, None if self.valid is None else self.valid[rows])

    def append(self, source: "Column", batch: list[Any]) -> None:
        """Adds a batch from `parquet_read`. Its type `source` can differ in another file."""
        length, bits, content, children = batch
        if source.family == "Null":
            return self.append_nulls(length)
        valid = None if bits is None else _unpacked(bits, length)
        if source.family == "Dictionary" and not children:
            source = source.children[0]
        if source.family in STRINGS:
            # numpy would examine each object, which takes four times as long.
            values = to_object_array([content])[0]
        elif source.family == "Boolean":
            values = _unpacked(content, length)
        elif source.family == "Struct":
            values = np.zeros(length, bool)
        else:
            values = np.frombuffer(content, source.storage)

        if source.family == "Dictionary" and self.family in ("Dictionary", *STRINGS):
            categories = children[0][2]
            if self.family == "Dictionary":
                categories = self.codes_of(categories)
            # Null rows have arbitrary codes, also if there is no category.
            known = np.array([*categories, categories[0] if categories else 0], self.values.dtype)
            values = known.take(values, mode="clip")
        elif self.family == "Dictionary" and source.kind == self.children[0].kind:
            rows = slice(None) if valid is None else valid
            codes = np.zeros(length, np.int32)
            codes[rows] = self.codes_of(values[rows].tolist())
            values = codes
        elif source.kind != self.kind and not source.family == self.family == "List":
            values = self._converted(source, values, valid)
        elif self.family in ("List", "Map"):
            values = values[1:] - values[0] + self.children[0].length
            self.children[0].append(source.children[0], children[0])
        elif self.family == "Struct":
            members = {
                field.name: (field, rows)
                for field, rows in zip(source.children, children, strict=True)
            }
            for child in self.children:
                if child.name in members:
                    child.append(*members[child.name])
                else:
                    child.append_nulls(length)
        return self.extend(values, valid)

    def append_nulls(self, length: int) -> None:
        """Adds rows for a file that lacks the column."""
        values = np.zeros(length, self.values.dtype)
        if self.family in ("List", "Map"):
            values[:] = self.children[0].length
        elif self.family == "Struct":
            for child in self.children:
                child.append_nulls(length)
        self.extend(values, np.zeros(length, bool))

    def codes_of(self, categories: list[Any]) -> list[int]:
        """The codes of these categories. New ones go to the end."""
        known = self._codes
        new = [category for category in dict.fromkeys(categories) if category not in known]
        known.update((category, code) for code, category in enumerate(new, len(known)))
        self.children[0].extend(np.array(new, self.children[0].values.dtype))
        return [known[category] for category in categories]

    def extend(self, values: Any, valid: Any = None) -> None:
        """Adds rows in the form of `values`."""
        start, end = self.length, self.length + len(values)
        if end > len(self.values):
            self._resize(max(end, start + start // 2))
        if valid is not None and self.valid is None:
            self.valid = np.ones(len(self.values), bool)
        self.values[start:end] = values
        if self.valid is not None:
            self.valid[start:end] = True if valid is None else valid
        self.length = end

    def finish(self) -> "Column":
        """Frees the unused capacity."""
        self._resize(self.length)
        for child in self.children:
            child.finish()
        return self.with_rows(self.values, self.valid)

    def _resize(self, capacity: int) -> None:
        for array in (self.values, self.valid):
            if array is not None:
                array.resize(capacity, refcheck=False)

    def _converted(self, source: "Column", values: Any, valid: Any) -> Any:
        are_numbers = source.family in NUMBERS and self.family in NUMBERS
        if are_numbers or (source.family == self.family and values.dtype.kind in "Mm"):
            with np.errstate(all="ignore"):
                converted = values.astype(self.values.dtype)
                same = (converted == values) & (converted.astype(values.dtype) == values)
            if converted.dtype.kind == "f":
                same |= np.isnan(converted)
            if same.all(where=True if valid is None else valid):
                return converted
        raise ValueError(
            f"'{self.name}' is {self.kind} in the first file and {source.kind} in this one, and "
            "that conversion is not supported; read the files one by one, and use pd.concat"
        )


def _unpacked(bits: bytes, length: int) -> Any:
    return np.unpackbits(np.frombuffer(bits, np.uint8), count=length, bitorder="little").view(bool)
