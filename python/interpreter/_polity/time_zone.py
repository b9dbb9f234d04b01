"""The functions of `time` and `datetime` that use local time, for another zone than UTC."""

import calendar
import gc
import io
import logging
import math
import re
import struct
import time
import zoneinfo
from datetime import date, datetime, timedelta, timezone, tzinfo
from typing import Any

from .builtin_functions import set_functions
from .builtin_types import set_attribute

_EPOCH = datetime(1970, 1, 1)
_zone: tzinfo = timezone.utc

_strftime = time.strftime
_asctime = time.asctime
_now = vars(datetime)["now"]
_fromtimestamp = vars(datetime)["fromtimestamp"]
_timestamp = datetime.timestamp
_astimezone = datetime.astimezone


def find(name: str) -> tzinfo | None:
    """The zone with a name such as `Europe/Berlin`, or with a POSIX rule such as `EST+5`."""
    try:
        return zoneinfo.ZoneInfo(name.rpartition("/zoneinfo/")[2])
    except (KeyError, ValueError, OSError):
        if not re.match(r"([A-Za-z]{3,}|<[^>]+>)[-+]?\d", name):
            return None
    # A zone file (RFC 8536) without transitions, which ends with the rule.
    block = b"TZif2" + struct.pack(">15x6l", 0, 0, 0, 0, 1, 4) + bytes(6) + b"UTC\0"
    try:
        return zoneinfo.ZoneInfo.from_file(io.BytesIO(2 * block + f"\n{name}\n".encode()))
    except ValueError:
        return None


def use(zone: tzinfo | None) -> None:
    """Makes `zone` the local one, or UTC."""
    global _zone
    _zone = zone or timezone.utc
    # The clock of a task starts in 2000, but scripts expect the present rules of their zone.
    seasons = (datetime(2025, month, 1, tzinfo=_zone) for month in (1, 7))
    winter, summer = sorted(seasons, key=_offset)
    vars(time).update(
        timezone=-_offset(winter),
        altzone=-_offset(summer),
        daylight=int(_offset(winter) != _offset(summer)),
        tzname=(winter.tzname(), summer.tzname()),
    )
    set_functions(
        time,
        localtime=_localtime,
        mktime=_mktime,
        ctime=lambda seconds=None: _asctime(_localtime(seconds)),
        asctime=lambda fields=None: _asctime(_localtime() if fields is None else fields),
        strftime=_local_strftime,
    )
    logging.Formatter.converter = staticmethod(_localtime)
    _replace(date, "fromtimestamp", classmethod(_date_fromtimestamp))
    _replace(date, "today", classmethod(lambda cls: cls.fromtimestamp(time.time())))
    _replace(datetime, "now", classmethod(_local_now))
    _replace(datetime, "fromtimestamp", classmethod(_local_fromtimestamp))
    _replace(datetime, "timestamp", _local_timestamp)
    _replace(datetime, "astimezone", _local_astimezone)


def _replace(cls: type, name: str, value: Any) -> None:
    # CPython keeps the attributes of these types outside them, where `setattr` does not write. The
    # second line makes it forget what it has looked up.
    gc.get_referents(vars(cls))[0][name] = value
    set_attribute(cls, name, value)


def _offset(moment: datetime) -> int:
    return (moment.utcoffset() or timedelta()) // timedelta(seconds=1)


def _rebuild(cls: Any, moment: datetime, zone: tzinfo | None) -> Any:
    """The same fields in another class and zone."""
    fields = (moment.year, moment.month, moment.day, moment.hour, moment.minute, moment.second)
    fold = {"fold": 1} if moment.fold else {}
    return cls(*fields, moment.microsecond, zone, **fold)


def _localtime(seconds: float | None = None) -> time.struct_time:
    moment = _fromtimestamp(
        datetime, math.floor(time.time() if seconds is None else seconds), _zone
    )
    return time.struct_time((*moment.timetuple()[:8], int(bool(moment.dst())), *_names(moment)))


def _names(moment: datetime) -> tuple[str | None, int]:
    return moment.tzname(), _offset(moment)


def _mktime(fields: Any) -> float:
    year, month, day, hour, minute, second, _, _, is_summer = fields
    # Fields may be out of their range, such as month 13.
    years, month = divmod(month - 1, 12)
    wall = calendar.timegm((year + years, month + 1, day, hour, minute, second))
    moment = (_EPOCH + timedelta(seconds=wall)).replace(tzinfo=_zone)
    if is_summer >= 0:
        # The caller says which offset applies. The nearest time with that offset has its size.
        near = [moment, moment.replace(fold=1)]
        near += [moment + timedelta(days=days) for days in (-90, 90, -180, 180)]
        moment = next((it for it in near if bool(it.dst()) == bool(is_summer)), moment)
    return float(wall - _offset(moment))


def _local_strftime(pattern: str, fields: Any = None) -> str:
    fields = _localtime() if fields is None else fields

    def expand(found: re.Match[str]) -> str:
        if found[0] == "%Z":
            by_season = time.tzname[fields[8] > 0] if fields[8] >= 0 else ""
            return getattr(fields, "tm_zone", None) or by_season
        return str(int(_mktime(fields))) if found[0] == "%s" else found[0]

    return _strftime(re.sub("%.", expand, pattern), fields)


def _date_fromtimestamp(cls: Any, timestamp: float) -> Any:
    return cls(*_localtime(timestamp)[:3])


def _local_now(cls: Any, tz: tzinfo | None = None) -> Any:
    return _rebuild(cls, _now(datetime, _zone), None) if tz is None else _now(cls, tz)


def _local_fromtimestamp(cls: Any, timestamp: float, tz: tzinfo | None = None) -> Any:
    if tz is None:
        return _rebuild(cls, _fromtimestamp(datetime, timestamp, _zone), None)
    return _fromtimestamp(cls, timestamp, tz)


def _aware(moment: datetime) -> datetime:
    return _rebuild(datetime, moment, _zone) if moment.utcoffset() is None else moment


def _local_timestamp(self: datetime) -> float:
    return _timestamp(_aware(self))


def _local_astimezone(self: datetime, tz: tzinfo | None = None) -> Any:
    moment = self
    if self.utcoffset() is None:
        moment = _rebuild(type(self), _astimezone(_aware(self), timezone.utc), timezone.utc)
    if tz is None:
        local = _astimezone(moment, _zone)
        tz = timezone(timedelta(seconds=_offset(local)), local.tzname() or "")
    return _astimezone(moment, tz)
