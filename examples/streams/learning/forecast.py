"""A stage that predicts each temperature from earlier ones, and only then learns from it.

Each station has a linear model of the next change, fitted by recursive least squares.
"""

import json
import sys
from pathlib import Path
from typing import Any

# The model sees the changes that came this many readings earlier: just now, and a day ago.
LAGS = (1, 2, 3, 23, 24, 25)
# Keeps the weights small while there are few readings.
RIDGE = 100


def dot(left: list[float], right: list[float]) -> float:
    """The inner product."""
    return sum(a * b for a, b in zip(left, right, strict=True))


def new_model(temperature: float) -> dict[str, Any]:
    """A model that predicts no change."""
    return {
        "last": temperature,
        "changes": [0.0] * max(LAGS),
        "weights": [0.0] * len(LAGS),
        "covariance": [[(row == column) / RIDGE for column in LAGS] for row in LAGS],
    }


def learn(model: dict[str, Any], features: list[float], error: float) -> None:
    """Makes the weights the best ones for all readings so far."""
    gain = [dot(row, features) for row in model["covariance"]]
    scale = 1 + dot(features, gain)
    for row, factor in enumerate(gain):
        model["weights"][row] += factor * error / scale
        for column, other in enumerate(gain):
            model["covariance"][row][column] -= factor * other / scale


def main() -> None:
    """Runs one step."""
    state = Path("state")
    models = json.loads(state.read_text()) if state.exists() else {}
    for line in sys.stdin:
        reading = json.loads(line)
        station, temperature = reading["station"], reading["temp_f"]
        if station not in models:
            models[station] = new_model(temperature)
            continue
        model = models[station]
        features = [model["changes"][-lag] for lag in LAGS]
        predicted = model["last"] + dot(model["weights"], features)
        print(json.dumps({**reading, "predicted": predicted}))
        learn(model, features, temperature - predicted)
        model["changes"] = [*model["changes"][1:], temperature - model["last"]]
        model["last"] = temperature
    state.write_text(json.dumps(models))


main()
