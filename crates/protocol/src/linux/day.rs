//! A day of the calendar, written as `2021-03-01`.

use crate::{DAY_MS, Error, Time, printable};
use std::{fmt, str::FromStr};

/// A day in UTC, from 1970 on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Day(u64);

impl Day {
    pub fn of(time: Time) -> Self {
        Self(time.0 / DAY_MS)
    }

    pub fn start(self) -> Time {
        Time(self.0 * DAY_MS)
    }
}

impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.start().to_string().split('T').next().unwrap_or_default())
    }
}

impl FromStr for Day {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let years = text.get(..4).and_then(|year| year.parse::<u64>().ok()?.checked_sub(1970));
        let mut nearby =
            years.into_iter().flat_map(|years| years * 365..(years + 1) * 366).map(Self);
        nearby.find(|day| day.to_string() == text).ok_or_else(|| {
            let text = printable(text, 40);
            Error::invalid("date", format!("'{text}' is not a day such as 2021-03-01"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_days_of_the_calendar_are_read() {
        assert_eq!("2000-02-29".parse::<Day>().unwrap().start(), Time(951_782_400_000));
        for text in ["1970-01-01", "2024-12-31", "9999-12-31"] {
            assert_eq!(text.parse::<Day>().unwrap().to_string(), text);
        }
        for text in ["", "1969-12-31", "2023-02-29", "2021-3-1", "01.03.2021", "202é-01-01"] {
            assert!(text.parse::<Day>().is_err(), "{text}");
        }
    }
}
