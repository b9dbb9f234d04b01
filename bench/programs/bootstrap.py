"""a bootstrap of medians and rank correlations"""

import numpy as np

random = np.random.default_rng(1)
x = random.lognormal(size=5_000)
y = np.log(x) + random.normal(size=x.size)
medians, correlations = [], []
for _ in range(1_200):
    chosen = random.integers(0, x.size, x.size)
    medians.append(np.median(x[chosen]))
    ranks = [np.argsort(np.argsort(column[chosen])) for column in (x, y)]
    correlations.append(np.corrcoef(ranks[0], ranks[1])[0, 1])
print(np.percentile(medians, [2.5, 97.5]).round(6), np.round(np.mean(correlations), 3))
