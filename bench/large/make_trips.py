"""Writes trips.csv, of at least as many bytes as the argument says.

The table has the columns of New York's yellow taxi trip records, with random values. Each day
repeats the same trips, so writing is fast and no two blocks of the file are equal.
"""

import datetime
import random
import sys
from pathlib import Path

HEADER = (
    "VendorID,tpep_pickup_datetime,tpep_dropoff_datetime,passenger_count,trip_distance,RatecodeID,"
    "store_and_fwd_flag,PULocationID,DOLocationID,payment_type,fare_amount,extra,mta_tax,tip_amount,"
    "tolls_amount,improvement_surcharge,total_amount,congestion_surcharge\n"
)


def _moment(seconds: int) -> str:
    return f"YYYY-MM-DD {seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}"


def _trip(start: int) -> str:
    miles = random.lognormvariate(0.6, 0.8)
    fare = 3 + 3.5 * miles
    tip = fare * random.choice([0, 0.15, 0.2])
    passengers = random.choice(["1", "1", "1", "2", "3", "5", ""])
    return (
        f"{random.randint(1, 2)},{_moment(start)},{_moment(start + random.randint(60, 3600))},"
        f"{passengers},{miles:.2f},1,N,{random.randint(1, 263)},{random.randint(1, 263)},"
        f"{random.randint(1, 4)},{fare:.2f},0.5,0.5,{tip:.2f},0,0.3,{fare + tip + 3.8:.2f},2.5\n"
    )


random.seed(1)
trips = "".join(map(_trip, range(0, 82_000, 2))).encode()
day = datetime.date(2015, 1, 1)
with Path("trips.csv").open("wb") as table:
    table.write(HEADER.encode())
    while table.tell() < int(sys.argv[1]):
        table.write(trips.replace(b"YYYY-MM-DD", day.isoformat().encode()))
        day += datetime.timedelta(days=1)
