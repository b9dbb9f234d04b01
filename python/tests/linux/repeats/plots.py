"""matplotlib writes dates and random identifiers into its files."""

import random

import matplotlib.pyplot as plt

plt.hist([random.gauss(0, 1) for _ in range(100)])
for ending in ["pdf", "png", "svg"]:
    plt.savefig(f"figure.{ending}")
