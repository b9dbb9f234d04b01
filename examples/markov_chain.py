"""A Markov chain with checkpoints: polity run markov_chain.py --segments 100 -o chain

Samples a double well with the Metropolis algorithm. The result is the same with any number of
segments, and with `python markov_chain.py`. An argument sets the number of steps.
"""

import math
import random
import sys
from collections import Counter

from polity_checkpoint import Checkpoint

STEPS = int(sys.argv[1]) if len(sys.argv) > 1 else 100_000
random.seed(1)


def energy(x: float) -> float:
    return 2 * (x * x - 1) ** 2


with Checkpoint(step=0, x=0.0, visits=Counter()) as state:
    while state.step < STEPS:
        proposal = state.x + random.uniform(-1, 1)
        if random.random() < math.exp(energy(state.x) - energy(proposal)):
            state.x = proposal
        state.visits[round(state.x * 10)] += 1
        state.step += 1
        state.save_if_due()

with open("histogram.csv", "w") as result:
    print("x", "visits", sep=",", file=result)
    for tenths, visits in sorted(state.visits.items()):
        print(tenths / 10, visits, sep=",", file=result)
