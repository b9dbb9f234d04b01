"""a Metropolis chain with `random.gauss` and `math.log`"""

import math
import random


def log_density(x: float) -> float:
    """A mixture of two normal distributions."""
    return math.log(math.exp(-0.5 * (x - 1) ** 2) + 0.5 * math.exp(-2 * (x + 2) ** 2))


random.seed(1)
position, total = 0.0, 0.0
density = log_density(position)
for _ in range(400_000):
    proposal = position + random.gauss(0, 1.5)
    proposed = log_density(proposal)
    if math.log(1 - random.random()) < proposed - density:
        position, density = proposal, proposed
    total += position
print(f"{total:.6g}")
