"""Reads the chosen rows and columns of a file, or of a directory with partitions."""

import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import numpy as np
from pandas.io.common import stringify_path

from . import filters as filtering
from . import frames
from .column import Column
from .file import File

# The name of a partition whose key is null.
NULL_PARTITION = "__HIVE_DEFAULT_PARTITION__"

Keys = dict[str, Any]


def read(sources: list[tuple[Any, Keys]], names: Any, filters: Any, *, is_nullable: bool) -> Any:
    """The first file gives the schema and the metadata of all files."""
    if not sources:
        return frames.to_frame([], 0, {}, is_nullable=is_nullable)
    first = File(sources[0][0])
    if len(first.positions) != len(first.fields):
        raise ValueError("duplicate column names are not supported in Parquet; rename the columns")
    partitions = _partitions([keys for _, keys in sources], first)
    fields = {field.name: field for field in first.fields} | partitions
    if isinstance(names, str):
        raise TypeError(f"columns must be a list; write columns=['{names}']")
    names = list(fields if names is None else names)
    if len(set(names)) != len(names):
        raise ValueError(
            "reading a column twice is not supported; remove the duplicate from columns="
        )
    names += [name for name in frames.index_names(first.metadata) if name in fields.keys() - names]
    alternatives = filtering.parse(filters)
    tested = filtering.names(alternatives)
    for name in (*names, *tested):
        if name not in fields:
            if (outer := str(name).partition(".")[0]) in fields and fields[outer].children:
                raise NotImplementedError(
                    f"choosing the nested field {name!r} is not supported; read all of {outer!r}"
                )
            raise ValueError(f"the Parquet file has no column {name!r}; choose from {list(fields)}")

    def load(file: File, keys: Keys, group: int, mask: Any, columns: list[Column]) -> None:
        file.read(group, mask, [column for column in columns if column.name not in partitions])
        rows = file.group_rows[group] if mask is None else int(np.count_nonzero(mask))
        for column in columns:
            if column.name in partitions:
                _append_key(column, keys.get(column.name), rows)

    # The rows are counted first, so that each column is allocated only once.
    chosen = []
    total = 0
    for number, (source, keys) in enumerate(sources):
        constants = {name: partitions[name].empty_like() for name in tested if name in partitions}
        for name, column in constants.items():
            _append_key(column, keys.get(name), 1)
        if not filtering.matches(alternatives, constants, 1)[0]:
            continue
        file = File(source) if number else first
        for group, rows in enumerate(file.group_rows):
            mask = None
            if len(tested) > len(constants):
                operands = {name: fields[name].empty_like(rows) for name in tested}
                load(file, keys, group, None, list(operands.values()))
                mask = filtering.matches(alternatives, operands, rows)
                rows = int(np.count_nonzero(mask))
            if rows:
                chosen.append((file, keys, group, mask))
                total += rows

    result = {name: fields[name].empty_like(total) for name in names}
    for name in result.keys() & partitions.keys() if total else ():
        result[name].codes_of(partitions[name].children[0].values.tolist())
    for part in chosen:
        load(*part, list(result.values()))
    columns = [column.finish() for column in result.values()]
    return frames.to_frame(columns, total, first.metadata, is_nullable=is_nullable)


def sources_of(path: Any) -> list[tuple[Any, Keys]]:
    """Each file, with the keys that directories such as `year=2024` give it."""
    if isinstance(path, list):
        return [(os.fspath(file), _keys(Path(file))) for file in path]
    path = stringify_path(path)
    if isinstance(path, str) and Path(path).is_dir():
        files = sorted(_files(Path(path)), key=str)
        return [(str(file), _keys(file.relative_to(path))) for file in files]
    return [(path, {})]


def _files(directory: Path) -> Iterator[Path]:
    for entry in directory.iterdir():
        if not entry.name.startswith((".", "_")):
            yield from _files(entry) if entry.is_dir() else [entry]


def _keys(file: Path) -> Keys:
    pairs = [map(unquote, part.split("=", 1)) for part in file.parent.parts if "=" in part]
    return {name: None if value == NULL_PARTITION else value for name, value in pairs}


def _partitions(keys: list[Keys], first: File) -> dict[str, Column]:
    """A categorical column for each key, unless the files have that column themselves."""
    partitions = {}
    for name in dict.fromkeys(name for own in keys for name in own if name not in first.positions):
        known = [own for own in keys if own.get(name) is not None]
        are_integers = all(_int32(own[name]) is not None for own in known)
        texts: dict[int | None, str] = {}
        for own in known if are_integers else ():
            text = own[name]
            own[name] = _int32(text)
            if (other := texts.setdefault(own[name], text)) != text:
                raise ValueError(
                    f"the partitions {name}={other} and {name}={text} would both get the key "
                    f"{own[name]}; read each directory by itself, or begin the keys with a letter"
                )
        categories = Column("", "Int32" if are_integers else "Utf8")
        partitions[name] = Column(name, "Dictionary", [categories]).empty_like()
        partitions[name].codes_of([own[name] for own in known])
        partitions[name].finish()
    return partitions


def _int32(text: str) -> int | None:
    if re.fullmatch(r"0[xX][0-9a-fA-F]{1,8}", text):
        return (int(text, 16) + 2**31) % 2**32 - 2**31
    return int(text) if re.fullmatch(r"-?[0-9]+", text) and -(2**31) <= int(text) < 2**31 else None


def _append_key(column: Column, key: Any, rows: int) -> None:
    if key is None:
        column.append_nulls(rows)
    else:
        column.extend(np.full(rows, column.codes_of([key])[0], np.int32))
