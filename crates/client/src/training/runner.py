"""Calls a training script inside the sandbox, and converts its model to and from plain numbers.

Without parameters, the result is the initial model as JSON. With them, it is a row of doubles: the
weight, the loss (NaN if there is none), and the new parameters. Keys of dicts are taken in sorted
order.
"""

# ruff: noqa: PTH110, PTH123
# In a plain CPython, importing pathlib and typing would take longer than a small round.

from __future__ import annotations

import math
import os
import sys
from array import array
from itertools import islice

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any


def flatten(model: Any, numbers: array[float]) -> Any:
    """Appends the model's numbers, and returns its shape."""
    if isinstance(model, dict) and all(isinstance(key, str) for key in model):
        return {key: flatten(model[key], numbers) for key in sorted(model)}
    if hasattr(model, "dtype") and hasattr(model, "tolist"):
        model = model.tolist()
    if isinstance(model, list | tuple):
        if set(map(type, model)) <= {int, float}:
            numbers.fromlist(list(model))
            return [None] * len(model)
        return [flatten(part, numbers) for part in model]
    if not isinstance(model, int | float):
        kind = type(model).__name__
        sys.exit(f"a model consists of numbers, arrays, lists and dicts with str keys, not {kind}")
    numbers.append(model)
    return None


def fill(like: Any, numbers: Iterator[float]) -> Any:
    """A model with the shape of `like`."""
    if isinstance(like, dict):
        return like | {key: fill(like[key], numbers) for key in sorted(like)}
    if isinstance(like, list | tuple):
        return [fill(part, numbers) for part in like]
    if getattr(like, "ndim", 0):
        return sys.modules["numpy"].fromiter(islice(numbers, like.size), float).reshape(like.shape)
    return next(numbers)


def main() -> bytes:
    """The result of this run."""
    script = sys.modules["script"] = type(sys)("script")
    with open("/in/script.py", encoding="utf-8") as source:
        exec(compile(source.read(), source.name, "exec", dont_inherit=True), vars(script))
    if not hasattr(script, "initial") or not hasattr(script, "train"):
        sys.exit("the script must define initial() and train(model, path)")
    initial, numbers = script.initial(), array("d")
    shape = flatten(initial, numbers)
    if not os.path.exists("/in/parameters"):
        import json

        return json.dumps(initial, default=lambda part: part.tolist(), allow_nan=False).encode()
    with open("/in/parameters", "rb") as file:
        parameters = array("d", file.read())
    if len(parameters) != len(numbers):
        sys.exit(f"the model has {len(parameters)} numbers, but initial() has {len(numbers)}")
    returned = script.train(fill(initial, iter(parameters)), "/in/data.csv")
    if not isinstance(returned, tuple) or len(returned) not in (2, 3):
        sys.exit("train() must return (model, rows) or (model, rows, loss)")
    result = array("d", [*returned[1:], math.nan][:2])
    if flatten(returned[0], result) != shape:
        sys.exit("train() must return a model with the same keys and shapes as initial()")
    return result.tobytes()


content = main()
with open("/out/polity-result", "wb") as output:
    output.write(content)
