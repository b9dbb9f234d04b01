//! Reads and writes times and durations. Both are milliseconds; times count from 1970 in UTC.

use crate::{Reason, number::Number, value::Value, zone::Zone};
use std::ops::Range;

pub(crate) const DURATION: &str =
    "a duration of at most 100 years, such as 500ms, 10s, 1h30m or 7d";

pub(crate) const HOUR_MS: i64 = 3_600_000;
pub(crate) const DAY_MS: i64 = 86_400_000;
const LONGEST_MS: i64 = 36_525 * DAY_MS;
/// The years 1 to 9999. No sum of such a time and some durations overflows.
const TIMES_MS: Range<i64> = -719_162 * DAY_MS..2_932_897 * DAY_MS;
const UNITS: [(&str, i64); 5] =
    [("d", DAY_MS), ("h", HOUR_MS), ("m", 60_000), ("s", 1_000), ("ms", 1)];

/// The unit of times that are numbers.
#[derive(Clone, Copy)]
pub(crate) struct Unit {
    per_second: i64,
}

impl Unit {
    pub(crate) const SECONDS: Self = Self { per_second: 1 };

    pub(crate) fn parse(name: &str) -> Option<Self> {
        let power = ["s", "ms", "us", "ns"].iter().position(|unit| *unit == name)?;
        Some(Self { per_second: 1_000_i64.pow(power as u32) })
    }

    fn to_ms(self, number: Number) -> Option<i64> {
        match number {
            Number::Integer(count) => match (i64::try_from(count).ok()?, self.per_second) {
                (seconds, 1) => seconds.checked_mul(1_000),
                (count, per_second) => Some(count.div_euclid(per_second / 1_000)),
            },
            // Rounding to microseconds first keeps 1.001 s from becoming 1000 ms.
            Number::Float(count) => {
                Some(((count * (1e6 / self.per_second as f64)).round() as i64).div_euclid(1_000))
            }
        }
    }
}

/// Years, days of spreadsheets and dates such as 20240517 give times around 1970 when they are read
/// as seconds, and 202405170930 gives one after the year 5000.
pub(crate) fn is_plausible(time: i64) -> bool {
    (100_000_000_000..100_000_000_000_000).contains(&time.abs())
}

/// `of_local` gives the time for a date that has no offset from UTC.
pub(crate) fn of_value(
    value: &Value,
    unit: Unit,
    of_local: impl FnOnce(i64) -> i64,
) -> Result<i64, Reason> {
    let number = match value.borrowed().decoded()? {
        Value::Text(text) => match parse_date(text.trim_ascii(), of_local) {
            Some(time) if TIMES_MS.contains(&time) => return Ok(time),
            _ => Number::parse(text.trim_ascii()),
        },
        Value::Number(number) => Some(number),
        _ => None,
    };
    let number = number.ok_or_else(|| {
        format!("{} is no time like 2024-05-17T09:30:00Z, and no number", value.shown())
    })?;
    unit.to_ms(number).filter(|time| TIMES_MS.contains(time)).ok_or_else(|| {
        format!("{} is no time in the years 1 to 9999; check the option unit", value.shown())
    })
}

/// RFC 3339. A space may replace the `T`, and the zone, the seconds or the time of day may be missing.
fn parse_date(text: &str, of_local: impl FnOnce(i64) -> i64) -> Option<i64> {
    let rest = &mut text.as_bytes();
    let year = digits(rest, 4, 9999)?;
    let month = skip(rest, b"-").and_then(|_| digits(rest, 2, 12))?;
    let day = skip(rest, b"-").and_then(|_| digits(rest, 2, 31))?;
    let days = days_since_1970(year, month, day);
    if month == 0 || day == 0 || days >= days_since_1970(year, month + 1, 1) {
        return None;
    }
    if rest.is_empty() {
        return Some(of_local(days * DAY_MS));
    }
    let mut minutes = skip(rest, b"Tt ").and_then(|_| digits(rest, 2, 23))? * 60;
    minutes += skip(rest, b":").and_then(|_| digits(rest, 2, 59))?;
    let mut ms = 0;
    if skip(rest, b":").is_some() {
        ms = digits(rest, 2, 60)? * 1_000;
        if skip(rest, b".,").is_some() {
            ms += digits(rest, 1, 9)? * 100;
            let mut weight = 10;
            while let Some(digit) = digits(rest, 1, 9) {
                ms += digit * weight;
                weight /= 10;
            }
        }
    }
    if rest.is_empty() {
        return Some(of_local(days * DAY_MS + minutes * 60_000 + ms));
    }
    skip(rest, b" ");
    if let Some(sign @ (b'+' | b'-')) = skip(rest, b"+-Zz") {
        let mut offset = digits(rest, 2, 23)? * 60;
        if skip(rest, b":").is_some() || !rest.is_empty() {
            offset += digits(rest, 2, 59)?;
        }
        minutes += if sign == b'+' { -offset } else { offset };
    }
    rest.is_empty().then_some(days * DAY_MS + minutes * 60_000 + ms)
}

fn skip(rest: &mut &[u8], any_of: &[u8]) -> Option<u8> {
    let byte = *rest.first().filter(|byte| any_of.contains(byte))?;
    *rest = &rest[1..];
    Some(byte)
}

fn digits(rest: &mut &[u8], count: usize, most: i64) -> Option<i64> {
    let add =
        |sum: i64, byte: &u8| byte.is_ascii_digit().then(|| sum * 10 + i64::from(byte - b'0'));
    let number = rest.get(..count)?.iter().try_fold(0, add).filter(|number| *number <= most)?;
    *rest = &rest[count..];
    Some(number)
}

/// The month 13 is January of the next year. Years that begin in March have the leap day at their end.
fn days_since_1970(year: i64, month: i64, day: i64) -> i64 {
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    year * 365 + leap_days + (153 * month + 2) / 5 + day - 719_469
}

/// The month of a time, counted from January 1970.
pub(crate) fn month_of(time: i64) -> i64 {
    let days = time.div_euclid(DAY_MS);
    // The estimate is the year or up to two years later.
    let mut year = 1971 + (days * 400).div_euclid(146_097);
    while days_since_1970(year, 1, 1) > days {
        year -= 1;
    }
    let month = (2..=12).take_while(|month| days_since_1970(year, *month, 1) <= days).count();
    (year - 1970) * 12 + month as i64
}

pub(crate) fn month_start(month: i64) -> i64 {
    days_since_1970(1970 + month.div_euclid(12), month.rem_euclid(12) + 1, 1) * DAY_MS
}

/// RFC 3339, with milliseconds only if there are any.
pub(crate) fn text(time: i64, zone: Option<&Zone>) -> String {
    // The format has no seconds in an offset, which zones had before they adopted standard time.
    let Some(offset_ms) = zone.map(|zone| zone.offset_ms(time)).filter(|ms| ms % 60_000 == 0)
    else {
        return local_text(time, "Z");
    };
    let (sign, minutes) = (if offset_ms < 0 { '-' } else { '+' }, offset_ms.abs() / 60_000);
    local_text(time + offset_ms, &format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60))
}

fn local_text(time: i64, offset: &str) -> String {
    let (months, ms) = (month_of(time), time.rem_euclid(DAY_MS));
    let (year, month) = (1970 + months.div_euclid(12), months.rem_euclid(12) + 1);
    let day = (time - month_start(months)) / DAY_MS + 1;
    let (hour, minute, second) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1_000 % 60);
    let fraction = if ms % 1_000 == 0 { String::new() } else { format!(".{:03}", ms % 1_000) };
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}{fraction}{offset}")
}

/// The members `start` and `end` of a result, each with its comma.
pub(crate) fn span_members(start: i64, end: i64, zone: Option<&Zone>) -> String {
    format!("\"start\":\"{}\",\"end\":\"{}\",", text(start, zone), text(end, zone))
}

pub(crate) fn parse_duration_ms(text: &str) -> Option<i64> {
    let mut rest = text.trim();
    if rest == "0" {
        return Some(0);
    }
    let mut total = 0_i64;
    loop {
        let (count, after) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit())?);
        let (unit, after) = after.split_at(after.find(char::is_numeric).unwrap_or(after.len()));
        let (_, unit_ms) = UNITS.iter().find(|(name, _)| *name == unit.trim())?;
        total = total.checked_add(count.parse::<i64>().ok()?.checked_mul(*unit_ms)?)?;
        if after.is_empty() {
            return (total <= LONGEST_MS).then_some(total);
        }
        rest = after;
    }
}

/// The duration in the largest unit that divides it.
pub(crate) fn duration_text(ms: i64) -> String {
    match UNITS.iter().find(|(_, unit_ms)| ms != 0 && ms % unit_ms == 0) {
        Some((unit, unit_ms)) => format!("{}{unit}", ms / unit_ms),
        None => "0".into(),
    }
}
