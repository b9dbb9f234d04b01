//! A time zone, from the rules that `crates/client/src/flow/zone.rs` writes for the option `zone`.
//!
//! A local time is what the zone's clocks show, in milliseconds since they showed 1 January 1970.

use crate::{Reason, time::DAY_MS};

/// Dates and weekdays repeat after 400 years, and so do the rules for summer time.
const CYCLE_MS: i64 = 146_097 * DAY_MS;
/// The start of the year 2500. The rules list every change until a year later.
const LISTED_UNTIL_MS: i64 = 16_725_225_600_000;

pub(crate) struct Zone {
    /// In order. The first one has no start.
    periods: Vec<Period>,
}

/// A span of time with one offset from UTC.
#[derive(Clone, Copy)]
struct Period {
    start: i64,
    offset_ms: i64,
}

impl Zone {
    /// Each line has the start of a period and its offset, both in seconds.
    pub(crate) fn parse(rules: Option<&[u8]>) -> Result<Self, Reason> {
        let period = |line: &str| {
            let ms = |seconds: &str| seconds.parse::<i64>().ok()?.checked_mul(1_000);
            let (start, offset) = line.split_once(' ')?;
            let offset_ms = ms(offset).filter(|ms| ms.abs() < DAY_MS)?;
            Some(Period { start: ms(start)?, offset_ms })
        };
        let periods: Option<Vec<_>> =
            rules.and_then(|rules| str::from_utf8(rules).ok()?.lines().map(period).collect());
        let periods = periods.filter(|all| !all.is_empty() && all.is_sorted_by_key(|it| it.start));
        periods.map(|periods| Self { periods }).ok_or_else(|| {
            "the option zone needs the zone's rules; start the stage with 'polity stream', which \
             adds them"
                .into()
        })
    }

    fn period_at(&self, time: i64) -> Period {
        let shift = ((time - LISTED_UNTIL_MS).div_euclid(CYCLE_MS) + 1).max(0) * CYCLE_MS;
        let index = self.periods[1..].partition_point(|period| period.start <= time - shift);
        Period { start: self.periods[index].start + shift, ..self.periods[index] }
    }

    pub(crate) fn offset_ms(&self, time: i64) -> i64 {
        self.period_at(time).offset_ms
    }

    /// The offset in January under the zone's current rules.
    pub(crate) fn current_offset_ms(&self) -> i64 {
        self.offset_ms(LISTED_UNTIL_MS)
    }

    /// The latest local time that the clocks have shown. It stands still while they repeat an hour.
    pub(crate) fn latest_local(&self, time: i64) -> i64 {
        let Period { start, offset_ms } = self.period_at(time);
        (time + offset_ms).max(time.min(start - 1) + self.offset_ms(start - 1))
    }

    /// The first time at which the clocks reach or skip a local time.
    pub(crate) fn first_time(&self, local: i64) -> i64 {
        let (by_old, change, by_new) = self.readings(local);
        if by_old < change { by_old } else { by_new.max(change) }
    }

    /// The time of a local time. One that occurs twice is the one closer to `near`, and one that is
    /// skipped comes from a clock that has not changed yet.
    pub(crate) fn time_of(&self, local: i64, near: i64) -> i64 {
        let (by_old, change, by_new) = self.readings(local);
        let is_old_closer = by_old < change && by_old.abs_diff(near) < by_new.abs_diff(near);
        if by_new < change || is_old_closer { by_old } else { by_new }
    }

    /// A local time by the offset of the day before, the latest change, and the local time by the
    /// offset of the day after. No zone changes twice in two days.
    fn readings(&self, local: i64) -> (i64, i64, i64) {
        let new = self.period_at(local + DAY_MS);
        (local - self.offset_ms(local - DAY_MS), new.start, local - new.offset_ms)
    }
}
