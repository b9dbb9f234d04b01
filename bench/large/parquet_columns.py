"""Computes the sums of csv_chunks.py from two columns of its Parquet files."""

from pathlib import Path

import pandas as pd

sums = []
for part in sorted(Path().rglob("*.parquet")):
    trips = pd.read_parquet(part, columns=["payment_type", "total_amount"])
    sums.append(trips.groupby("payment_type")["total_amount"].agg(["size", "sum"]))
print(pd.concat(sums).groupby(level=0).sum().to_csv())
