"""Statistics about a dataset that stays at its sites. See docs/reference/statistics.md."""

from __future__ import annotations

import warnings
from typing import TYPE_CHECKING

from ._errors import UsageError
from ._sites import Columns, FilePath, Owners, ask, columns, options, require_pandas

if TYPE_CHECKING:
    import pandas

__all__ = ["stats"]


def stats(
    dataset: str,
    *,
    count: bool = False,
    sum: Columns = (),  # noqa: A002
    mean: Columns = (),
    variance: Columns = (),
    histogram: Columns = (),
    quantiles: Columns = (),
    crosstab: Columns = (),
    survival: Columns = (),
    where: Columns = (),
    by: Columns = (),
    epsilon: float | None = None,
    exact: bool = False,
    checked: bool = False,
    fresh: bool = False,
    partial: bool = False,
    sites: Owners = (),
    without: Owners = (),
    aggregators: Owners = (),
    output: FilePath | None = None,
) -> pandas.DataFrame:
    """Asks one question, as `polity dataset stats` does.

        stats("patients", mean={"age": (0, 110)}, by={"sex": ["F", "M"]}, epsilon=0.5)

    A pair gives bounds, a `range` or a longer tuple bins, and a list categories. Texts work as on
    the command line: `where="age>=65"`. `crosstab` and `survival` take two columns.

    Each row is one estimate, with the noise's 95% interval in `low` and `high`. `attrs` has the
    sites, notes and remaining budget. The same question gets the same answer at no cost, unless
    it is `fresh`. `output` names a directory that keeps the table and the receipt.
    """
    frame_of = require_pandas().DataFrame
    args = options(count=count, sum=columns(sum), mean=columns(mean), variance=columns(variance))
    args += options(histogram=columns(histogram), quantiles=columns(quantiles))
    for name, pair in [("crosstab", columns(crosstab)), ("survival", columns(survival))]:
        if len(pair) not in (0, 2):
            raise UsageError(f"{name} takes two columns, not {len(pair)}")
        args += [f"--{name}", *pair] if pair else []
    # Budgets count in millionths, and six times 1 / 6 must fit into 1.
    args += options(epsilon=None if epsilon is None else f"{epsilon:.12f}"[:-6], exact=exact)
    args += options(where=columns(where), by=columns(by), checked=checked, fresh=fresh)
    args += options(site=sites, without=without, aggregator=aggregators, partial=partial)
    answer, error = ask("stats", *args, *options(output=output), "--", dataset)
    if error:
        raise error
    numbers = dict.fromkeys(["value", "low", "high"], float)
    names = ["statistic", "column", "group", "cell", *numbers]
    frame = frame_of(answer.pop("rows"), columns=names).astype(numbers)
    frame.attrs.update(answer)
    for entry in answer["left_out"]:
        warnings.warn(f"{entry['site']['name']} is left out: {entry['cause']}", stacklevel=2)
    return frame
