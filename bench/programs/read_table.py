"""`read_parquet`: 2 million rows of five types"""

import io

import pandas as pd

pd.read_parquet(io.BytesIO(pd.DataFrame({"a": ["x"]}).to_parquet()))  # imports the engine
table = pd.read_parquet("table.parquet", use_threads=False)
print(table.shape)
