//! Parses deadlines: a duration from now, or a time.

use crate::text;
use chrono::NaiveDate;
use protocol::Time;
use std::{fmt, str::FromStr, time::Duration};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deadline {
    /// This long after the job is signed.
    In(Duration),
    At(Time),
}

impl Deadline {
    /// The time of the deadline for a job that is signed at `now`.
    pub fn at(self, now: Time) -> Time {
        match self {
            Self::In(duration) => now.after_ms(text::as_ms(duration)),
            Self::At(time) => time,
        }
    }
}

impl FromStr for Deadline {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(duration) = text::parse_duration(text) {
            return Ok(Self::In(duration));
        }
        parse_time(text).map(Self::At).ok_or_else(|| {
            format!(
                "'{text}' is not a deadline; write 30m, 2h, 7d, 2026-11-22T08:00Z or, with another \
                 time zone, 2026-11-22T08:00+01:00"
            )
        })
    }
}

impl fmt::Display for Deadline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::In(duration) => f.write_str(&text::duration_arg(*duration)),
            Self::At(time) => f.write_str(&text::format_time(*time)),
        }
    }
}

/// Parses `2026-11-22`, `2026-11-22 08:00`, `2026-11-22T08:00:30Z` or `2026-11-22T08:00+01:00`. A
/// time without a zone is in UTC.
fn parse_time(text: &str) -> Option<Time> {
    let (text, offset_minutes) = split_zone(text.trim())?;
    let (day, clock) = text.split_once(['T', 't', ' ']).unwrap_or((text, "00:00"));
    let [year, month, day] = numbers(day, '-')?[..] else { return None };
    // Fractions of a second are ignored.
    let clock = match clock.split_once('.') {
        Some((clock, part)) if part.bytes().all(|byte| byte.is_ascii_digit()) => clock,
        _ => clock,
    };
    let (hour, minute, second) = match numbers(clock.trim(), ':')?[..] {
        [hour, minute] => (hour, minute, 0),
        [hour, minute, second] => (hour, minute, second),
        _ => return None,
    };
    let is_time_of_day = hour < 24 && minute < 60 && second < 60;
    let is_valid = (1970..10_000).contains(&year) && is_time_of_day;
    let days = is_valid.then(|| days(year, month, day))??;
    let minutes = ((days * 24 + hour) * 60 + minute).checked_add_signed(-offset_minutes)?;
    Some(Time((minutes * 60 + second) * 1_000))
}

/// The numbers of a date or a time of day. Each has at least two digits.
fn numbers(text: &str, separator: char) -> Option<Vec<u64>> {
    let two = |part: &str| part.len() >= 2 && part.bytes().all(|byte| byte.is_ascii_digit());
    text.split(separator).map(|part| part.parse().ok().filter(|_| two(part))).collect()
}

/// Splits off the time zone. Returns how many minutes its clocks are ahead of UTC.
fn split_zone(text: &str) -> Option<(&str, i64)> {
    for utc in ["Z", "z", "UTC", "GMT"] {
        if let Some(rest) = text.strip_suffix(utc) {
            return Some((rest.trim_end(), 0));
        }
    }
    // The sign of an offset comes after the hour and minute; dates have dashes too.
    let sign = text.find(':').and_then(|at| Some(at + text[at..].find(['+', '-'])?));
    let Some(sign) = sign else { return Some((text, 0)) };
    let (rest, offset) = text.split_at(sign);
    let digits = offset[1..].replacen(':', "", 1);
    let offset_digits: u64 = digits.parse().ok().filter(|_| digits.is_ascii())?;
    let (hours, minutes) = match digits.len() {
        2 => (offset_digits, 0),
        4 => (offset_digits / 100, offset_digits % 100),
        _ => return None,
    };
    let ahead = i64::try_from(hours * 60 + minutes).ok().filter(|_| hours < 24 && minutes < 60)?;
    Some((rest.trim_end(), if offset.starts_with('-') { -ahead } else { ahead }))
}

/// Days from 1970-01-01 to a day of the Gregorian calendar. `None` if there is no such day.
fn days(year: u64, month: u64, day: u64) -> Option<u64> {
    let month = u32::try_from(month).ok()?;
    let day = u32::try_from(day).ok()?;
    let date = NaiveDate::from_ymd_opt(i32::try_from(year).ok()?, month, day)?;
    u64::try_from((date - NaiveDate::from_ymd_opt(1970, 1, 1)?).num_days()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_and_times_are_parsed() {
        let now = Time(1_000);
        let at = |text: &str| text.parse::<Deadline>().unwrap().at(now);
        assert_eq!(at("30m"), Time(1_801_000));
        assert_eq!(at("1970-01-02"), Time(86_400_000));
        assert_eq!(at("2000-02-29T00:00Z").to_string(), "2000-02-29T00:00:00.000Z");
        assert_eq!(at("2026-11-20T23:59:59Z").to_string(), "2026-11-20T23:59:59.000Z");
        for text in ["30m", "7d", "2026-11-20T23:59:59Z"] {
            assert_eq!(text.parse::<Deadline>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn times_of_other_zones_are_converted() {
        for text in [
            "2026-11-22T07:00",
            "2026-11-22 07:00",
            "2026-11-22t07:00z",
            "2026-11-22 07:00 UTC",
            "2026-11-22T07:00:00.000Z",
            "2026-11-22T08:00+01:00",
            "2026-11-22 08:00 +0100",
            "2026-11-22T08:00:00+01",
            "2026-11-21T23:30-07:30",
        ] {
            let deadline: Deadline = text.parse().unwrap();
            assert_eq!(deadline.to_string(), "2026-11-22T07:00:00Z", "{text}");
        }
    }

    #[test]
    fn invalid_deadlines_are_refused_with_an_example() {
        for text in [
            "",
            "soon",
            "2026",
            "2026-02-29",
            "2026-13-01",
            "2026-1-1",
            "2026-11-20T24:00",
            "1969-12-31",
            "2026-11-20T1",
            "2026-11-20T08:00 CET",
            "2026-11-20T08:00+1",
            "2026-11-20T08:00+99:00",
            "1970-01-01T00:00+01:00",
            "20.11.2026",
        ] {
            assert!(text.parse::<Deadline>().unwrap_err().contains("30m"), "{text}");
        }
    }
}
