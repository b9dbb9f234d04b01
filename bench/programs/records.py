"""`csv`, `re`, `json` and sorting of records"""

import csv
import io
import json
import random
import re

random.seed(1)
text = io.StringIO()
writer = csv.writer(text)
writer.writerow(["sample", "site", "value"])
for number in range(60_000):
    writer.writerow([f"S{number:06}-r{number % 7}", f"site {number % 40}", random.random() * 100])

pattern = re.compile(r"S(\d+)-r(\d)")
records = []
for row in csv.DictReader(io.StringIO(text.getvalue())):
    if match := pattern.fullmatch(row["sample"]):
        sample, run = map(int, match.groups())
        records.append({"id": sample, "run": run, "site": row["site"], "x": float(row["value"])})
records = json.loads(json.dumps(records))
records.sort(key=lambda record: (record["site"], record["x"]))
print(records[0], records[-1])
