//! Writes the rules of a time zone for a ready-made stage, so that no node uses its own.
//! `stages/src/zone.rs` reads them.

use crate::{failure::Failure, text};
use jiff::{Timestamp, tz::TimeZoneDatabase};

/// The start of the year 2501, in seconds. The stage repeats the last 400 years for later times.
const LISTED_UNTIL: i64 = 16_756_761_600;

/// A line for each period of the zone, with its start and its offset from UTC in seconds.
pub(super) fn rules(name: &str) -> Result<String, Failure> {
    let period = |start: Timestamp, offset: i32| format!("{} {offset}\n", start.as_second());
    if let Some(offset) = fixed_offset(name) {
        return Ok(period(Timestamp::MIN, offset));
    }
    let zones = TimeZoneDatabase::bundled();
    let zone = zones.get(name).ok().filter(|zone| !zone.is_unknown());
    let zone = zone.ok_or_else(|| unknown(name, &zones))?;
    let mut rules = period(Timestamp::MIN, zone.to_offset(Timestamp::MIN).seconds());
    let changes = zone.following(Timestamp::MIN);
    for change in changes.take_while(|change| change.timestamp().as_second() < LISTED_UNTIL) {
        rules += &period(change.timestamp(), change.offset().seconds());
    }
    Ok(rules)
}

/// The seconds of an offset such as `+01:00`.
fn fixed_offset(text: &str) -> Option<i32> {
    let (hours, minutes) = text.strip_prefix(['+', '-'])?.split_once(':')?;
    let below =
        |text: &str, bound: i32| text.parse::<i32>().ok().filter(|n| (0..bound).contains(n));
    let seconds = below(hours, 24)? * 3_600 + below(minutes, 60)? * 60;
    Some(if text.starts_with('-') { -seconds } else { seconds })
}

fn unknown(name: &str, zones: &TimeZoneDatabase) -> Failure {
    let names: Vec<_> = zones.available().map(|name| name.as_str().to_string()).collect();
    let names = names.iter().map(String::as_str);
    let city = format!("/{}", name.replace(' ', "_").to_lowercase());
    let by_city = names.clone().find(|known| known.to_lowercase().ends_with(&city));
    let next = match by_city.or_else(|| text::closest(name, names.filter(|it| it.contains('/')))) {
        Some(meant) => format!("did you mean '{meant}'?"),
        None => "write a name such as Europe/Berlin, or an offset such as +01:00".into(),
    };
    Failure::usage(format!("no time zone is named {name:?}")).next(next)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_is_a_name_or_an_offset() {
        assert!(rules("Europe/Berlin").unwrap().contains("\n1711846800 7200\n1729990800 3600\n"));
        assert!(rules("-03:30").unwrap().ends_with(" -12600\n"));
        assert_eq!(
            rules("new york").unwrap_err().next.unwrap(),
            "did you mean 'America/New_York'?"
        );
    }
}
