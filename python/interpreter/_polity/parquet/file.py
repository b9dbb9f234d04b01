"""One Parquet file: its schema as pyarrow sees it, and its rows."""

import contextlib
import io
from collections.abc import Iterator
from typing import Any

import _polity_formats
import numpy as np
from pandas.io.common import get_handle

from .column import Column

# The last bytes of a file whose footer is encrypted.
_ENCRYPTED = b"PARE"


class File:
    """The footer of a file. The file is open only while it is read."""

    def __init__(self, source: Any) -> None:
        self._source = source
        with self._opened() as (read, size):
            if read(max(size - len(_ENCRYPTED), 0), len(_ENCRYPTED)) == _ENCRYPTED:
                raise ValueError("encryption is not supported; decrypt the file on your machine")
            footer = _polity_formats.parquet_open(read, size)
        self._handle, fields, stored, groups, metadata, extensions = footer
        self.fields = [Column.from_description(field) for field in fields]
        self.positions = {field.name: position for position, field in enumerate(self.fields)}
        self.group_rows: list[int] = groups
        self.metadata: dict[str, str] = dict(metadata)
        leaves = [leaf for field in self.fields for leaf in field.leaves()]
        for leaf, extension in zip(leaves, extensions, strict=False):
            leaf.extension = extension
        _restore(self.fields, [Column.from_description(field) for field in stored])

    def read(self, group: int, mask: Any, columns: list[Column]) -> None:
        """Appends the rows of a row group that `mask` chooses, or all of them."""
        rows = self.group_rows[group] if mask is None else int(np.count_nonzero(mask))
        ends = [column.length + rows for column in columns]
        found = {}
        for column in columns:
            if column.name in self.positions:
                found[self.positions[column.name]] = column
            else:
                column.append_nulls(rows)
        positions = sorted(found)

        def consume(batches: list[Any]) -> None:
            for position, batch in zip(positions, batches, strict=True):
                found[position].append(self.fields[position], batch)

        bits = None if mask is None else np.packbits(mask, bitorder="little")
        with self._opened() as file:
            for position, column in found.items():
                if column.family == self.fields[position].family == "Dictionary":
                    first = _polity_formats.parquet_categories(self._handle, *file, group, position)
                    is_text = column.children[0].family == "Utf8"
                    column.codes_of([name.decode() if is_text else name for name in first])
            if positions and rows:
                _polity_formats.parquet_read(self._handle, *file, group, positions, bits, consume)
            if [column.length for column in columns] != ends:
                raise ValueError(f"row group {group} is damaged: it does not have {rows} rows")

    @contextlib.contextmanager
    def _opened(self) -> Iterator[tuple[Any, int]]:
        with get_handle(self._source, "rb", is_text=False) as handles:
            file = handles.handle

            def read(offset: int, size: int) -> Any:
                file.seek(offset)
                return file.read(size)

            file.seek(0, io.SEEK_END)
            try:
                yield read, file.tell()
            except ValueError as error:
                name = f"'{self._source}'" if isinstance(self._source, str) else "the file"
                problem = str(error).removeprefix("Parquet argument error: ")
                problem = problem.removeprefix("Parquet error: ")
                # Our own messages already give advice, after a semicolon.
                if ";" not in problem:
                    problem = (
                        f"it is damaged, is encrypted or uses an unsupported feature ({problem}); "
                        "check that it opens on your machine, and write it again"
                    )
                raise ValueError(f"cannot read {name} as Parquet: {problem}") from None


def _restore(fields: list[Column], stored: list[Column]) -> None:
    """Takes from the writer's Arrow schema what Parquet's types cannot say."""
    if len(fields) != len(stored):
        return
    for field, original in zip(fields, stored, strict=True):
        if original.extension:
            field.extension, field.parameters = original.extension, original.parameters
        if field.family == original.family == "Timestamp":
            if field.arguments[1:] and original.arguments[1:]:
                field.kind = f'Timestamp({field.arguments[0]}, "{original.arguments[1]}")'
        elif (field.family, original.family) in (("Int64", "Duration"), ("Dictionary",) * 2):
            field.kind = original.kind
        elif field.family == original.family:
            field.kind = original.kind if field.family == "List" else field.kind
            _restore(field.children, original.children)
