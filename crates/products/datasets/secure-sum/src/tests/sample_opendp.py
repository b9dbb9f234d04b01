"""Prints opendp.txt, the distribution of OpenDP's noise. Needs `pip install opendp`.

OpenDP takes no seed, so the tests compare with this record and never fail by chance.
"""

from bisect import bisect_right
from importlib.metadata import version

import opendp.prelude as dp

SAMPLES = 100_000

dp.enable_features("contrib")
space = dp.vector_domain(dp.atom_domain(T="i64")), dp.l1_distance(T="i64")
print(f"# OpenDP {version('opendp')}, {SAMPLES} samples: scale, draws, value:cumulative fraction")
for numerator, denominator, draws in [(1, 2, 1), (10, 3, 1), (220_000, 1, 1), (2, 1, 3)]:
    add_noise = dp.m.make_laplace(*space, scale=numerator / denominator)
    samples = [0] * SAMPLES
    for _ in range(draws):
        samples = sorted(add_noise(samples))
    values = sorted(set(samples[SAMPLES // 100 :: SAMPLES // 50]))
    points = (f"{value}:{bisect_right(samples, value) / SAMPLES}" for value in values)
    print(f"{numerator}/{denominator}", draws, *points)
