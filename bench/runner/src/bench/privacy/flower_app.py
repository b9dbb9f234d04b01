"""A Flower app whose clients only add to the model, so that a round costs what SecAgg+ costs."""

import json
import time
from itertools import pairwise
from pathlib import Path
from typing import Any

import numpy
from flwr.client import ClientApp, NumPyClient
from flwr.client.mod import secaggplus_mod
from flwr.common import ndarrays_to_parameters
from flwr.server import LegacyContext, ServerApp, ServerConfig
from flwr.server.strategy import FedAvg
from flwr.server.workflow import DefaultWorkflow, SecAggPlusWorkflow

STEP = 0.01


class Client(NumPyClient):  # type: ignore[misc]
    """One site."""

    def fit(self, parameters: Any, config: Any) -> Any:
        """The new model, and its weight."""
        return [parameters[0] + STEP], 100, {}


def make_client(context: Any) -> Any:
    """Flower calls this for every round."""
    return Client().to_client()


def lead(grid: Any, context: Any) -> None:
    """Runs the rounds, and writes the seconds of all but the first."""
    config, ends = context.run_config, []

    def check(number: int, parameters: Any, _: Any) -> None:
        ends.append(time.perf_counter())
        numpy.testing.assert_allclose(parameters[0], number * STEP, atol=STEP / 10)

    strategy = FedAvg(
        fraction_evaluate=0,
        min_fit_clients=config["sites"],
        min_available_clients=config["sites"],
        initial_parameters=ndarrays_to_parameters([numpy.zeros(config["parameters"])]),
        evaluate_fn=check,
    )
    legacy = LegacyContext(context, ServerConfig(num_rounds=config["rounds"]), strategy)
    secure = SecAggPlusWorkflow(num_shares=3, reconstruction_threshold=2)
    DefaultWorkflow(fit_workflow=secure)(grid, legacy)
    Path(config["result"]).write_text(json.dumps([b - a for a, b in pairwise(ends[1:])]))


client = ClientApp(client_fn=make_client, mods=[secaggplus_mod])
server = ServerApp()
server.main()(lead)
