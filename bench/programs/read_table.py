"""`read_parquet`: 2 million rows of five types"""

import pandas as pd

table = pd.read_parquet("table.parquet", use_threads=False)
print(table.shape)
