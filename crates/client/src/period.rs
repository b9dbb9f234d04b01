//! Reads the period of a statement. Months and days are in UTC, so that owners in different time
//! zones mean the same instants.

use chrono::{DateTime, Months, NaiveDate, NaiveTime};
use protocol::{Time, accounts::Period};

/// Reads a month: `2027-01`.
pub fn parse_month(text: &str) -> Result<Period, String> {
    let period = date(&format!("{}-01", text.trim())).and_then(|first| {
        let next = first.checked_add_months(Months::new(1))?;
        Some(Period { from: midnight(first)?, until: midnight(next)? })
    });
    period.ok_or_else(|| "write the year and the month, such as 2027-01".into())
}

/// Reads the start of a day, or a time with its offset: `2027-01-15`, `2027-01-01T00:00:00+01:00`.
pub fn parse_instant(text: &str) -> Result<Time, String> {
    let time = match DateTime::parse_from_rfc3339(text.trim()) {
        Ok(time) => u64::try_from(time.timestamp_millis()).ok().map(Time),
        Err(_) => date(text.trim()).and_then(midnight),
    };
    time.ok_or_else(|| {
        "write a day such as 2027-01-15, or a time with its offset such as \
         2027-01-01T00:00:00+01:00"
            .into()
    })
}

fn date(text: &str) -> Option<NaiveDate> {
    NaiveDate::parse_from_str(text, "%Y-%m-%d").ok().filter(|_| text.find('-') == Some(4))
}

fn midnight(day: NaiveDate) -> Option<Time> {
    u64::try_from(day.and_time(NaiveTime::MIN).and_utc().timestamp_millis()).ok().map(Time)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_follow_each_other_in_utc() {
        let [december, january] = ["2026-12", "2027-1"].map(|it| parse_month(it).unwrap());
        assert_eq!(december.until, january.from);
        assert_eq!(january.from.to_string(), "2027-01-01T00:00:00.000Z");
        assert!(december.contains(parse_instant("2027-01-01T00:30:00+01:00").unwrap()));
        assert!(parse_month("2028-02").unwrap().contains(parse_instant("2028-02-29").unwrap()));
    }

    #[test]
    fn ambiguous_and_impossible_dates_are_refused() {
        for text in ["2027-13", "27-01", "01/2027", "January", "1969-12", "2027-01-01", ""] {
            assert!(parse_month(text).is_err(), "{text}");
        }
        for text in ["2027-02-29", "01/02/2027", "2027-01-01T00:00:00", "2027-01"] {
            assert!(parse_instant(text).is_err(), "{text}");
        }
    }
}
