//! Instants and durations, in milliseconds.

use serde::{Deserialize, Serialize};
use std::fmt;

/// One day in milliseconds.
pub const DAY_MS: u64 = 86_400_000;

/// An instant: milliseconds since 1970-01-01 UTC.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug, Serialize, Deserialize,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Time(pub u64);

/// By how much a clock may be behind before it counts as set back, in milliseconds.
const SET_BACK_MS: u64 = 1_000;

impl Time {
    /// The next time of a state machine that is at this instant, if a clock says `now`. Its time
    /// stands still while the clock is a little behind, because another machine's clock may be. It
    /// goes back with a clock that is behind by more than a second.
    pub fn follow(self, now: Self) -> Self {
        if self.since_ms(now) > SET_BACK_MS { now } else { self.max(now) }
    }

    /// The instant `ms` milliseconds later (the last instant, if there is none).
    pub fn after_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }

    /// Milliseconds from `earlier` to this instant, 0 if it is not earlier.
    pub fn since_ms(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (days, ms) = (self.0 / DAY_MS, self.0 % DAY_MS);
        let (year, month, day) = civil(days);
        let (h, m, s) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1_000 % 60);
        write!(f, "{year:04}-{month:02}-{day:02}T{h:02}:{m:02}:{s:02}.{:03}Z", ms % 1_000)
    }
}

/// Year, month and day of a day since 1970-01-01, in the proleptic Gregorian calendar: years are
/// counted from a March so that the leap day is the last of its year.
fn civil(days: u64) -> (u64, u64, u64) {
    let z = days + 719_468;
    let era = z / 146_097;
    let day_of_era = z % 146_097;
    let year_of_era =
        (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let shifted = (5 * day_of_year + 2) / 153;
    let month = if shifted < 10 { shifted + 3 } else { shifted - 9 };
    let year = year_of_era + era * 400 + u64::from(month <= 2);
    (year, month, day_of_year - (153 * shifted + 2) / 5 + 1)
}

#[cfg(test)]
mod tests {
    use super::{SET_BACK_MS, Time};

    #[test]
    fn time_stands_still_if_the_clock_is_a_little_behind_and_goes_back_with_a_clock_that_was_set_back()
     {
        let at = Time(50_000);
        assert_eq!(at.follow(Time(50_001)), Time(50_001));
        assert_eq!(at.follow(Time(50_000 - SET_BACK_MS)), at);
        assert_eq!(at.follow(Time(49_999 - SET_BACK_MS)), Time(49_999 - SET_BACK_MS));
    }

    #[test]
    fn prints_as_rfc_3339() {
        assert_eq!(Time(0).to_string(), "1970-01-01T00:00:00.000Z");
        assert_eq!(Time(951_782_400_000).to_string(), "2000-02-29T00:00:00.000Z");
        assert_eq!(Time(1_795_219_199_999).to_string(), "2026-11-20T23:59:59.999Z");
    }
}
