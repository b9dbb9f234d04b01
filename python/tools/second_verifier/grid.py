"""Section "Grids": combines the rows of a table with the values of its axes."""

import json
import math
import re
from itertools import chain, product

from .encoding import Map, base32, tagged_hash
from .verdict import require, unknown_if

MAX_NAME_BYTES = 120
ALTERED_NAME_BYTES = 111
SPECIAL_CHARACTER = re.compile(r"""[\x00-\x1f\x7f-\x9f\s/\\"'`*?$&|;<>]""")


def count_tasks(table: Map) -> int:
    """Counts without expanding, because a few bytes can describe a huge grid."""
    sizes = [len(table["tasks"])]
    for axis in table.get("axes", []):
        sizes.append(sum(1 if "row" in step else step["range"]["count"] for step in axis["steps"]))
    return math.prod(sizes)


def expand_rows(table: Map) -> list[Map]:
    """One row for each task."""
    if "axes" not in table:
        return list(table["tasks"])
    rows = []
    combinations = list(product(*map(_axis_values, table["axes"])))
    for row, combination in product(table["tasks"], combinations):
        pairs = list(chain(*combination))
        name = _task_name(row["name"], pairs)
        rows.append({**row, "name": name, "params": row.get("params", []) + pairs})
    return rows


def _axis_values(axis: Map) -> list[list[list[str]]]:
    """Each value is a list of pairs, one for each of the axis's names."""
    values = []
    for step in axis["steps"]:
        rows = [step["row"]] if "row" in step else [[text] for text in _numbers(**step["range"])]
        for texts in rows:
            require(len(texts) == len(axis["names"]), "an axis needs one value for each name")
            values.append([list(pair) for pair in zip(axis["names"], texts, strict=True)])
    return values


def _numbers(first: int, step: int, count: int, scale: int, width: int) -> list[str]:
    texts = []
    for index in range(count):
        number = first + index * step
        if scale == 0:
            texts.append(str(number).zfill(width))
        else:
            sign = "-" if number < 0 else ""
            whole, fraction = divmod(abs(number), 10**scale)
            texts.append(f"{sign}{whole}.{fraction:0{scale}}".rstrip("0").removesuffix("."))
    return texts


def _task_name(row_name: str, pairs: list[list[str]]) -> str:
    settings = ["=".join(pair) for pair in pairs]
    name = ",".join([row_name, *settings] if row_name else settings)
    ambiguous = any("," in value or "=" in value for _, value in pairs)
    if not (ambiguous or len(name.encode()) > MAX_NAME_BYTES or SPECIAL_CHARACTER.search(name)):
        return name
    unknown_if(not (name.isascii() and name.isprintable()), f"how to alter the name {name!r}")
    # For printable ASCII, JSON has the same escapes as the specification.
    quoted_row = f"Some({json.dumps(row_name)})" if row_name else "None"
    quoted_pairs = ", ".join(f"({json.dumps(key)}, {json.dumps(value)})" for key, value in pairs)
    digest = tagged_hash("polity case name", f"{quoted_row} [{quoted_pairs}]".encode())
    return SPECIAL_CHARACTER.sub("_", name)[:ALTERED_NAME_BYTES] + "~" + base32(digest)[:8]
