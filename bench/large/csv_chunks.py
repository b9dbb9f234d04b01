"""Sums the fares by payment type in chunks, and saves each chunk as Parquet."""

from pathlib import Path

import pandas as pd

Path("parts").mkdir()
sums = []
for number, trips in enumerate(pd.read_csv("trips.csv", chunksize=250_000)):
    trips.to_parquet(f"parts/{number:04}.parquet")
    sums.append(trips.groupby("payment_type")["total_amount"].agg(["size", "sum"]))
print(pd.concat(sums).groupby(level=0).sum().to_csv())
