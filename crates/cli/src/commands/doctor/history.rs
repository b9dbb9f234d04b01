//! Compares a node with its own past: slow decline, sudden departures, and its usual busy hours.

use super::Check;
use api::{
    Code, HourlyLoad, NodeApi,
    request::{call, list::GetLoadHistory},
};
use client::text;
use protocol::{Speed, Time};

const DAY_MS: u64 = 24 * HourlyLoad::HOUR_MS;
/// The hours that count as the present.
const RECENT_MS: u64 = 6 * HourlyLoad::HOUR_MS;
/// Fewer recorded hours do not show what is usual.
const MIN_HOURS: usize = 48;
/// Less traffic in an hour is never worth a warning.
const MIN_UNUSUAL_BYTES: u64 = 100 << 20;
const MIN_UNUSUAL_CPU_PERMILLE: u64 = 750;
const SEE_HOURS: &str = "see each hour with: polity node history";

/// A part of the machine whose speed the node measures.
struct MachinePart {
    name: &'static str,
    speed: fn(&Speed) -> u64,
    /// The loss that is more than the measurement's own scatter.
    decline_percent: u64,
    advice: &'static str,
}

const PARTS: [MachinePart; 3] = [
    MachinePart {
        name: "processor",
        speed: |it| it.fuel_ms,
        decline_percent: 15,
        advice: "check its cooling and power settings",
    },
    MachinePart {
        name: "memory",
        speed: |it| it.memory_mib_s,
        decline_percent: 25,
        advice: "check for swapping and memory errors",
    },
    MachinePart {
        name: "disk",
        speed: |it| it.disk_mib_s,
        decline_percent: 35,
        advice: "check its health and free space",
    },
];

/// Nothing while the history is short, or the node is too old to keep one.
pub(super) async fn checks(node: &impl NodeApi, now: Time) -> Vec<Check> {
    match call(node, GetLoadHistory {}).await {
        Ok(hours) => compare(&hours, now),
        Err(error) if matches!(error.code, Code::Unsupported | Code::NotFound) => Vec::new(),
        Err(error) => {
            vec![Check::warn(
                "history",
                format!("The load history cannot be read: {}.", error.message),
            )]
        }
    }
}

fn compare(hours: &[HourlyLoad], now: Time) -> Vec<Check> {
    let (past, recent) =
        hours.split_at(hours.partition_point(|it| now.since_ms(it.start) >= RECENT_MS));
    if past.len() < MIN_HOURS {
        return Vec::new();
    }
    let slower = |part| sudden_drop(part, past, recent).or_else(|| decline(part, hours));
    let mut checks: Vec<_> = PARTS.iter().filter_map(slower).collect();
    if let Some((now, usual)) = surge(past, recent, |it| it.received_bytes, MIN_UNUSUAL_BYTES) {
        let (now, usual) = (text::format_size(now), text::format_size(usual));
        let message =
            format!("This node has recently received {now} an hour; it usually receives {usual}.");
        checks.push(Check::warn("history", message).next(SEE_HOURS));
    }
    if let Some((now, usual)) = surge(past, recent, |it| it.cpu_permille, MIN_UNUSUAL_CPU_PERMILLE)
    {
        let (now, usual) = (now / 10, usual / 10);
        let message = format!("The processors have recently been {now}% busy; {usual}% is usual.");
        checks.push(Check::warn("history", message).next(SEE_HOURS));
    }
    if checks.is_empty() {
        checks.push(Check::good("history", "Load, speed and traffic are as usual."));
    }
    checks.extend(busy_hours(hours));
    checks
}

/// `None` for fewer than three values, because one outlier would decide.
fn percentile(values: impl Iterator<Item = u64>, percent: usize) -> Option<u64> {
    let mut values: Vec<_> = values.collect();
    values.sort_unstable();
    (values.len() >= 3).then(|| values[values.len() * percent / 100])
}

fn median_speed(part: &MachinePart, hours: &[HourlyLoad]) -> Option<u64> {
    let speeds = hours.iter().filter_map(|hour| hour.speed.as_ref().map(part.speed));
    percentile(speeds.filter(|speed| *speed > 0), 50)
}

fn loss_percent(part: &MachinePart, before: &[HourlyLoad], after: &[HourlyLoad]) -> Option<u64> {
    let (before, after) = (median_speed(part, before)?, median_speed(part, after)?);
    Some(before.saturating_sub(after).saturating_mul(100) / before)
}

fn sudden_drop(part: &MachinePart, past: &[HourlyLoad], recent: &[HourlyLoad]) -> Option<Check> {
    let loss = loss_percent(part, past, recent).filter(|loss| *loss >= 2 * part.decline_percent)?;
    let message =
        format!("The {} has been {loss}% slower than usual for several hours.", part.name);
    Some(Check::warn("history", message).next(part.advice))
}

/// Compares the last quarter of the history with the first, once it spans a week.
fn decline(part: &MachinePart, hours: &[HourlyLoad]) -> Option<Check> {
    let days = hours.last()?.start.since_ms(hours.first()?.start).div_ceil(DAY_MS);
    let quarter = hours.len() / 4;
    let loss = loss_percent(part, &hours[..quarter], &hours[hours.len() - quarter..])?;
    (days >= 7 && loss >= part.decline_percent).then(|| {
        let message = format!("The {} has become {loss}% slower over {days} days.", part.name);
        Check::warn("history", message).next(part.advice)
    })
}

/// The recent and the usual median, if the recent one is twice that of even a busy hour. So a
/// nightly job is not a surge.
fn surge(
    past: &[HourlyLoad],
    recent: &[HourlyLoad],
    value: fn(&HourlyLoad) -> u64,
    minimum: u64,
) -> Option<(u64, u64)> {
    let now = percentile(recent.iter().map(value), 50)?;
    let (usual, busy) =
        (percentile(past.iter().map(value), 50)?, percentile(past.iter().map(value), 95)?);
    (now >= minimum && now / 2 >= busy).then_some((now, usual))
}

/// The hours of the day in which tasks wait for a quarter of an hour or more on most days.
fn busy_hours(hours: &[HourlyLoad]) -> Option<Check> {
    let is_busy = |of_day: &u64| {
        let same = hours.iter().filter(|it| it.start.0 % DAY_MS / HourlyLoad::HOUR_MS == *of_day);
        percentile(same.map(|it| it.backlog_minutes), 50).is_some_and(|minutes| minutes >= 15)
    };
    let busy: Vec<_> = (0..24).filter(is_busy).collect();
    let spans = busy.chunk_by(|a, b| a + 1 == *b);
    let spans: Vec<_> =
        spans.map(|it| format!("from {}:00 to {}:00", it[0], it[it.len() - 1] + 1)).collect();
    let message = format!("Your tasks usually wait for free nodes {} UTC.", spans.join(" and "));
    (!spans.is_empty()).then(|| Check::good("history", message))
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL: &str = "Load, speed and traffic are as usual.";

    /// The advice on four weeks of a scattering machine, after `change` has edited each hour.
    fn advice(change: impl Fn(u64, &mut HourlyLoad, &mut Speed)) -> Vec<String> {
        let hour = |n: u64| {
            let value = 950 + n * 37 % 101;
            let mut speed = Speed { fuel_ms: value, disk_mib_s: value, ..Speed::default() };
            let start = Time(n * HourlyLoad::HOUR_MS);
            let mut hour = HourlyLoad { start, cpu_permille: 50, ..HourlyLoad::default() };
            change(n, &mut hour, &mut speed);
            HourlyLoad { speed: Some(speed), ..hour }
        };
        let hours: Vec<_> = (0..672).map(hour).collect();
        compare(&hours, hours[671].start).into_iter().map(|check| check.text).collect()
    }

    #[test]
    fn one_bad_hour_and_a_nightly_job_are_usual() {
        assert_eq!(advice(|n, _, speed| speed.fuel_ms /= if n == 671 { 9 } else { 1 }), [USUAL]);
        let nightly = advice(|n, hour, _| {
            if n % 24 >= 20 {
                (hour.cpu_permille, hour.received_bytes, hour.backlog_minutes) = (990, 1 << 32, 50);
            }
        });
        assert_eq!(
            nightly,
            [USUAL, "Your tasks usually wait for free nodes from 20:00 to 24:00 UTC."]
        );
    }

    #[test]
    fn slow_decline_and_sudden_departures_are_named() {
        let declining = advice(|n, _, speed| speed.fuel_ms = 2_604 - n);
        assert_eq!(declining, ["The processor has become 19% slower over 28 days."]);
        let departing = advice(|n, hour, speed| {
            speed.disk_mib_s = 1_000;
            if n >= 668 {
                (speed.disk_mib_s, hour.cpu_permille, hour.received_bytes) = (100, 900, 1 << 32);
            }
        });
        assert_eq!(departing[0], "The disk has been 90% slower than usual for several hours.");
        assert!(departing[1].starts_with("This node has recently received 4"), "{departing:?}");
        assert_eq!(departing[2], "The processors have recently been 90% busy; 5% is usual.");
    }
}
