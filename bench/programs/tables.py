"""`to_csv`, `read_csv`, group, merge and sort of 300,000 rows"""

import io

import numpy as np
import pandas as pd

random = np.random.default_rng(1)
rows = 300_000
table = pd.DataFrame(
    {
        "patient": random.integers(0, 20_000, rows),
        "ward": random.choice(["north", "south", "east", "west"], rows),
        "dose": random.gamma(2, 10, rows),
        "response": random.normal(size=rows),
    }
)
table = pd.read_csv(io.StringIO(table.to_csv(index=False)))
means = table.groupby(["patient", "ward"]).response.agg(["mean", "std"]).reset_index()
table = table.merge(means, on=["patient", "ward"]).sort_values(["ward", "dose"])
print(table.head(3).round(6))
