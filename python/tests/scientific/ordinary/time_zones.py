"""Local time. The variable TZ is Europe/Berlin at first."""

import logging
import os
import time
from datetime import date, datetime, timezone

import pandas as pd
from dateutil import tz

SUMMER = 1_720_000_000
# The second 02:30 of the night in which summer time ended in Berlin.
REPEATED = 1_729_992_600


def show():
    print(os.environ["TZ"], time.tzname, time.timezone, time.altzone, time.daylight)
    for seconds in (86_399, SUMMER + 0.25, REPEATED):
        moment, fields = datetime.fromtimestamp(seconds), time.localtime(seconds)
        print(repr(moment), moment.timestamp(), date.fromtimestamp(seconds), time.ctime(seconds))
        print(repr(moment.astimezone()), moment.astimezone(timezone.utc), time.mktime(fields))
        print(tuple(fields), time.strftime("%F %T %Z %z %%Z", fields))
    print(time.mktime((2024, 19, 1, 0, 0, 0, 0, 0, -1)), time.mktime((2024, 7, 1, *[0] * 6)))
    print(datetime(2024, 3, 31, 2, 30).timestamp(), datetime.fromtimestamp(0, timezone.utc))
    print(pd.Timestamp.fromtimestamp(SUMMER), datetime.fromtimestamp(SUMMER, tz.tzlocal()))
    record = logging.makeLogRecord({"created": SUMMER, "msecs": 0})
    print(logging.Formatter("%(asctime)s").format(record))
    for now in (datetime.now, datetime.today, pd.Timestamp.now):
        before = time.time()
        moment = datetime.fromisoformat(now().isoformat(timespec="microseconds"))
        print(before - 1 < moment.timestamp() < time.time() + 1, end=" ")
    print(type(date.today()).__name__)


show()
for zone in ("Australia/Sydney", "EST+5", "CET-1CEST,M3.5.0,M10.5.0/3", "UTC"):
    os.environ["TZ"] = zone
    time.tzset()
    show()
