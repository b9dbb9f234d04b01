"""Trains models on a dataset that stays at its sites. See docs/guides/federated.md.

Each site's operator approves the learner first. Totals have no noise and spend no budget, so
training does not protect individual people.
"""

from __future__ import annotations

import json
import os
import re
import tempfile
import warnings
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ._errors import PolityError, UsageError
from ._sites import Columns, FilePath, Owners, ask, columns, options, require_pandas

if TYPE_CHECKING:
    import pandas

__all__ = ["Fit", "IncompleteFitError", "Regression", "cox", "fit", "linear", "logistic", "poisson"]


@dataclass(frozen=True)
class Fit:
    """The result of a script. Lists of numbers in `model` are arrays if numpy is installed.

    `history` has a dict for each round: `round`, `sites`, `rows`, `loss`, `clipped_sites` and
    `seconds`. `sites` are those of the last round.
    """

    model: Any
    sites: list[str]
    history: list[dict[str, Any]] = field(repr=False)


class IncompleteFitError(PolityError):
    """A later round failed. To continue, pass `start=error.fit.model`."""

    fit: Fit


def fit(
    dataset: str,
    script: FilePath,
    *,
    rounds: int = 10,
    clip: float = 10.0,
    start: Any = None,
    try_on: FilePath | None = None,
    sites: Owners = (),
    without: Owners = (),
    aggregators: Owners = (),
    output: FilePath | None = None,
    progress: bool = True,
) -> Fit:
    """Trains by federated averaging.

    The script defines `initial()`, which returns the model as numbers, arrays, lists or dicts, and
    `train(model, path)`, which returns `(model, rows)` or `(model, rows, loss)`.

    `clip` bounds the L2 norm of a site's update in one round, as approved. `start` is a model to
    continue from. `try_on` trains on that local table instead, and shows the script's output.
    `output` names a directory for the receipt, and for model.json, which each round replaces.
    """
    if script in ("linear", "logistic"):
        raise UsageError(f"{script} is not a script", f"call polity.federated.{script}()")
    args = options(rounds=rounds, clip=clip, try_=try_on, output=output)
    args += options(site=sites, without=without, aggregator=aggregators)
    with tempfile.TemporaryDirectory(prefix="polity-") as directory:
        if start is not None:
            path = Path(directory, "start")
            path.write_text(json.dumps(start, default=_as_list))
            args += options(from_=path)
        answer, error = ask("fit", *args, "--", dataset, os.fspath(script), progress=progress)
    if error and not answer:
        raise error
    result = Fit(_with_arrays(answer["model"]), answer["sites"], answer["history"])
    if error:
        message = f"round {len(result.history) + 1} failed; this error's .fit has the model so far"
        incomplete = IncompleteFitError(f"{message}\n{error.message}", error.next)
        incomplete.fit = result
        raise incomplete from error
    for warning in answer["warnings"]:
        warnings.warn(warning, stacklevel=2)
    return result


def _as_list(part: Any) -> Any:
    if not hasattr(part, "tolist"):
        raise UsageError(f"start contains a {type(part).__name__}", "pass the .model of a fit")
    return part.tolist()


def _with_arrays(model: Any) -> Any:
    if isinstance(model, dict):
        return {key: _with_arrays(part) for key, part in model.items()}
    if not isinstance(model, list):
        return model
    try:
        import numpy

        return numpy.array(model, float)
    except (ImportError, TypeError, ValueError):
        return [_with_arrays(part) for part in model]


@dataclass(frozen=True, eq=False)
class Regression:
    """A regression that equals the fit of all sites' pooled rows.

    `coefficients` has a row for each term: `estimate`, `std_error`, the 95% confidence interval
    `low` to `high`, and `p_value`. Unless the regression is linear, it also has the odds, rate or
    hazard `ratio`, from `ratio_low` to `ratio_high`. A penalised fit has only estimates and ratios.
    """

    family: str
    features: list[str]
    coefficients: pandas.DataFrame
    rows: int
    deviance: float
    sites: list[str]
    events: int | None = None
    covariance: pandas.DataFrame | None = None
    # The columns as the command understood them.
    _design: dict[str, Any] | None = None
    event: str | None = None

    def __repr__(self) -> str:
        events = "" if self.events is None else f", {self.events:,} events"
        event = f"\nEvent: {self.event}" if self.event else ""
        return f"{self.family} regression of {self.rows:,} rows{events}{event}\n{self.coefficients}"

    def predict(self, table: pandas.DataFrame) -> pandas.Series:
        """Each row's expected value, probability or count; NaN for missing and unlisted values.

        A Cox model gives the hazard relative to a row whose terms are all 0.
        """
        import numpy

        design = self._design or {"features": [_variable(text) for text in self.features]}
        groups = [_terms(variable, table) for variable in design["features"]]
        terms = [] if self.family == "cox" else [1.0]
        terms += [term for group in groups for term in group]
        for left, right in design.get("interactions", []):
            terms += [x * y for x in groups[left] for y in groups[right]]
        total = require_pandas().Series(0.0, index=table.index)
        for term, estimate in zip(terms, self.coefficients["estimate"], strict=True):
            total += term * estimate
        if self.family == "poisson" and "time" in design:
            return numpy.exp(total) * table[design["time"]["column"]]
        if self.family == "logistic":
            return (1 + numpy.tanh(total / 2)) / 2
        return total if self.family == "linear" else numpy.exp(total)


def _variable(text: str) -> dict[str, Any]:
    name, _, listed = text.partition("=")
    categories = [part.replace("\\,", ",") for part in re.split(r"(?<!\\),", listed) if part]
    return {"column": name.strip(), "categories": categories}


def _terms(variable: dict[str, Any], table: pandas.DataFrame) -> list[Any]:
    """A feature's numbers, or an indicator for each category but the reference."""
    import numpy

    values = table[variable["column"]]
    categories = variable["categories"]
    if not categories:
        transform = {"log": numpy.log, "log1p": numpy.log1p}.get(variable.get("transform", ""))
        return [transform(values.astype(float)) if transform else values.astype(float)]
    kind = values.dtype.kind
    targets = {category: category for category in categories} | dict(variable.get("merged", []))
    levels = {_category(value, kind): categories.index(to) for value, to in targets.items()}
    found = numpy.array([levels.get(_category(value, kind), numpy.nan) for value in values])
    return [numpy.where(found >= 0, found == at, numpy.nan) for at in range(1, len(categories))]


def _category(value: Any, kind: str) -> Any:
    """As at the sites, 1, 1.0 and TRUE are one category. In a column of numbers, so is 01."""
    text = str(value).strip()
    text = {"true": "1", "false": "0"}.get(text.lower(), text.removesuffix(".0"))
    return float(text) if kind in "iuf" and re.fullmatch(r"-?\d+\.?\d*", text) else text


def linear(dataset: str, outcome: Columns, features: Columns, **more: Any) -> Regression:
    """Least squares, with the arguments of `logistic`. `l2` is the `alpha` of `Ridge`."""
    return _regression("linear", dataset, outcome, features, **more)


def logistic(dataset: str, outcome: Columns, features: Columns, **more: Any) -> Regression:
    """Logistic regression of an outcome that is 0 or 1, or names its event or two categories.

        logistic("patients", "died=no,yes", ["age", {"stage": ["I", "II", "III"]}])

    The first category is the reference. Features need no scaling. `l2` is a penalty: scikit-learn's
    `1 / C`. `rounds` is a maximum. `try_on`, `sites`, `without`, `aggregators` and `output` are as
    in `fit`.

    `where="age>=65"` selects rows, `merge={"stage": ["II", "III"]}` joins categories, `log="age"`
    and `log1p` take logarithms, and `interactions="age:stage"` adds products. All take lists too.
    """
    return _regression("logistic", dataset, outcome, features, **more)


def poisson(dataset: str, outcome: Columns, features: Columns, **more: Any) -> Regression:
    """Poisson regression of counts, with the arguments of `logistic`.

    `exposure` names the time at risk, whose logarithm is the offset.
    """
    return _regression("poisson", dataset, outcome, features, **more)


def cox(dataset: str, outcome: Columns, features: Columns, *, time: str, **more: Any) -> Regression:
    """Cox regression stratified by site, with Efron's ties and the arguments of `logistic`.

    With `outcome="status=2"`, rows with any other status are censored at `time`.
    """
    return _regression("cox", dataset, outcome, features, time=time, **more)


def _regression(
    family: str,
    dataset: str,
    outcome: Columns,
    features: Columns,
    *,
    time: str | None = None,
    exposure: str | None = None,
    where: str | Iterable[str] = (),
    merge: Columns = (),
    log: str | Iterable[str] = (),
    log1p: str | Iterable[str] = (),
    interactions: str | Iterable[str] = (),
    l2: float = 0.0,
    rounds: int | None = None,
    try_on: FilePath | None = None,
    sites: Owners = (),
    without: Owners = (),
    aggregators: Owners = (),
    output: FilePath | None = None,
) -> Regression:
    frame_of, terms = require_pandas().DataFrame, columns(features)
    args = options(outcome=columns(outcome), features=terms, l2=l2, rounds=rounds, try_=try_on)
    args += options(site=sites, without=without, aggregator=aggregators, output=output)
    args += options(time=time, exposure=exposure, where=where, merge=columns(merge))
    args += options(log=log, log1p=log1p, interaction=interactions)
    answer, error = ask("fit", *args, "--", dataset, family)
    if error:
        raise error
    for warning in answer["warnings"]:
        warnings.warn(warning, stacklevel=3)
    table = frame_of(answer["coefficients"]).set_index("term").astype(float)
    if family == "linear":
        table = table.drop(columns=["ratio", "ratio_low", "ratio_high"], errors="ignore")
    matrix = answer.get("covariance")
    covariance = matrix and frame_of(matrix, table.index, table.index)
    figures = {name: answer.get(name) for name in ("rows", "deviance", "sites", "events", "event")}
    return Regression(
        family, terms, table, **figures, covariance=covariance, _design=answer.get("design")
    )
