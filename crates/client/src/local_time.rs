//! Formats a time for people in a time zone other than UTC.

use crate::text;
use chrono::{Local, Offset, TimeZone};
use protocol::Time;

/// Formats a time in UTC, and also as the clocks of this machine show it if that differs:
/// `2026-11-22T07:00:00Z (2026-11-22 08:00 here)`.
pub fn format(time: Time) -> String {
    format_in(&Local, time)
}

fn format_in(zone: &impl TimeZone, time: Time) -> String {
    let utc = text::format_time(time);
    let local = i64::try_from(time.0).ok().and_then(|ms| zone.timestamp_millis_opt(ms).single());
    match local {
        Some(local) if local.offset().fix().local_minus_utc() != 0 => {
            format!("{utc} ({} here)", local.naive_local().format("%Y-%m-%d %H:%M"))
        }
        _ => utc,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chrono::{FixedOffset, Utc};

    #[test]
    fn the_local_time_is_added_if_it_differs() {
        let time = Time(1_795_330_800_000);
        assert_eq!(format_in(&Utc, time), "2026-11-22T07:00:00Z");
        let west = FixedOffset::west_opt(8 * 3_600).unwrap();
        assert_eq!(format_in(&west, time), "2026-11-22T07:00:00Z (2026-11-21 23:00 here)");
        assert!(format(time).starts_with("2026-11-22T07:00:00Z"));
        assert_eq!(format_in(&west, Time(u64::MAX)), text::format_time(Time(u64::MAX)));
    }
}
