"""`exp`, `log1p`, `sort` and `cumsum` of 2 million floats"""

import numpy as np

values = np.random.default_rng(1).random(2_000_000)
total = 0.0
for scale in range(1, 9):
    total += np.sort(np.log1p(np.exp(-values * scale))).cumsum()[-1]
print(f"{total:.9g}")
