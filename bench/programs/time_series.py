"""dates, strings, rolling windows and a pivot in pandas"""

import numpy as np
import pandas as pd

random = np.random.default_rng(1)
rows = 200_000
times = pd.date_range("2020-01-01", periods=rows, freq="7min")
table = pd.DataFrame(
    {
        "time": times.strftime("%Y-%m-%d %H:%M:%S"),
        "station": random.choice([f" Station_{number} " for number in range(30)], rows),
        "level": random.normal(size=rows).cumsum(),
    }
)
table["time"] = pd.to_datetime(table.time)
table["station"] = table.station.str.strip().str.lower().str.split("_").str[1]
table["smooth"] = table.level.rolling(200).median()
monthly = table.pivot_table("smooth", table.time.dt.to_period("M"), "station")
print(monthly.iloc[:2, :3].round(6), table.set_index("time").level.resample("D").max().size)
