"""Computes the ranks of decision 66 from their definition, and prints the largest difference.

Polity subtracts repeated visits from one walk, in integers. This program runs a separate walk for
each owner, in floating point, and stops it at that owner. The difference is in millionths.
"""

import json
import sys
from pathlib import Path

import numpy as np


def largest_difference(opinions: list[list[int]], ranks: list[int]) -> float:
    """Owner 0 judges, and every owner is a party of its own."""
    silenced = {subject for by, subject, grade, _ in opinions if by == 0 and grade < 2} - {0}
    praise = np.zeros((len(ranks), len(ranks)))
    for by, subject, grade, days in opinions:
        if by not in silenced and subject not in (0, by):
            praise[by, subject] = max(grade - 1, 0) / 2 * (0.5 ** (days / 90) if by else 1)
    step = praise / np.maximum(praise.sum(axis=1, keepdims=True), 1)
    walks = np.tile(step[0], (len(ranks), 1))
    reached = np.zeros(len(ranks))
    for _ in range(4):
        reached += walks.diagonal()
        np.fill_diagonal(walks, 0)
        walks = 0.85 * walks @ step
    return float(np.abs(reached * 1e6 - ranks).max())


print(largest_difference(**json.loads(Path(sys.argv[1]).read_text())))
