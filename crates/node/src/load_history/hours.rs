//! Four weeks of hourly records, and the wait that they predict.

use api::HourlyLoad;
use protocol::{Speed, Time};
use serde::{Deserialize, Serialize};

pub(super) const MINUTE_MS: u64 = 60_000;
const KEPT_HOURS: usize = 4 * 7 * 24;
/// An estimate uses the latest hours that together have this many minutes of backlog.
const ESTIMATE_MINUTES: u64 = 30;

/// What happened in one minute.
#[derive(Clone, Copy, Default)]
pub(super) struct Minute {
    pub(super) cpu_permille: u64,
    pub(super) received_bytes: u64,
    pub(super) tasks: u64,
    pub(super) has_backlog: bool,
    pub(super) speed: Option<Speed>,
}

/// The hours in which the node ran, the oldest first.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Hours {
    hours: Vec<HourlyLoad>,
}

fn hour_of(time: Time) -> Time {
    Time(time.0 - time.0 % HourlyLoad::HOUR_MS)
}

impl Hours {
    pub(super) fn record(&mut self, now: Time, minute: Minute) {
        let start = hour_of(now);
        let at = self.hours.binary_search_by_key(&start, |hour| hour.start).unwrap_or_else(|at| {
            self.hours.insert(at, HourlyLoad { start, ..HourlyLoad::default() });
            at
        });
        let hour = &mut self.hours[at];
        let cpu_sum = hour.cpu_permille * hour.minutes + minute.cpu_permille;
        hour.minutes += 1;
        hour.cpu_permille = (cpu_sum + hour.minutes / 2) / hour.minutes;
        hour.received_bytes += minute.received_bytes;
        hour.tasks += minute.tasks;
        hour.speed = hour.speed.or(minute.speed);
        if minute.has_backlog {
            hour.backlog_minutes += 1;
            hour.backlog_tasks += minute.tasks;
        }
        // Records go one at a time, so that a wrong clock cannot wipe them all.
        if let [first, .., last] = &self.hours[..]
            && self.hours.len() > KEPT_HOURS
        {
            let is_last_further = last.start.since_ms(now) > now.since_ms(first.start);
            self.hours.remove(if is_last_further { self.hours.len() - 1 } else { 0 });
        }
    }

    /// The records of the four weeks until `now`.
    pub(super) fn until(&self, now: Time) -> impl DoubleEndedIterator<Item = &HourlyLoad> {
        let kept_ms = KEPT_HOURS as u64 * HourlyLoad::HOUR_MS;
        self.hours
            .iter()
            .filter(move |hour| hour.start <= now && now.since_ms(hour.start) < kept_ms)
    }

    pub(super) fn has_speed(&self, now: Time) -> bool {
        self.hours.iter().any(|hour| hour.start == hour_of(now) && hour.speed.is_some())
    }

    /// How long the queue took for that many tasks when it last had a backlog, at most `max_age_ms`
    /// ago.
    pub(super) fn wait_ms(&self, now: Time, tasks_ahead: u64, max_age_ms: u64) -> Option<u64> {
        let (mut minutes, mut tasks) = (0, 0);
        for hour in self.until(now).rev().take_while(|it| now.since_ms(it.start) <= max_age_ms) {
            minutes += hour.backlog_minutes;
            tasks += hour.backlog_tasks;
            if minutes >= ESTIMATE_MINUTES && tasks > 0 {
                break;
            }
        }
        tasks_ahead.saturating_mul(minutes * MINUTE_MS).checked_div(tasks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(hour: u64, minute: u64) -> Time {
        Time((hour * 60 + minute) * MINUTE_MS)
    }

    #[test]
    fn minutes_add_up_to_their_hour() {
        let mut hours = Hours::default();
        for (minute, cpu_permille) in [(58, 200), (59, 600), (60, 50)] {
            let sample = Minute { cpu_permille, received_bytes: 7, ..Minute::default() };
            hours.record(at(9, minute), sample);
        }
        let sums = |it: &HourlyLoad| (it.start, it.minutes, it.cpu_permille, it.received_bytes);
        let recorded: Vec<_> = hours.until(at(10, 0)).map(sums).collect();
        assert_eq!(recorded, [(at(9, 0), 2, 400, 14), (at(10, 0), 1, 50, 7)]);
    }

    #[test]
    fn four_weeks_stay_even_if_the_clock_jumps() {
        let mut hours = Hours::default();
        for hour in (1_000..3_000).chain([90_000, 3_000, 3_001]) {
            hours.record(at(hour, 0), Minute::default());
        }
        assert_eq!(hours.hours.len(), KEPT_HOURS);
        assert_eq!(hours.until(at(3_001, 0)).count(), KEPT_HOURS);
        assert_eq!(hours.until(at(4_000, 0)).count(), 0);
    }

    #[test]
    fn the_latest_backlog_predicts_the_wait() {
        let mut hours = Hours::default();
        for (hour, tasks, has_backlog) in [(1, 500, true), (5, 10, true), (6, 1, false)] {
            for minute in 0..40 {
                hours.record(at(hour, minute), Minute { tasks, has_backlog, ..Minute::default() });
            }
        }
        assert_eq!(hours.wait_ms(at(7, 0), 200, u64::MAX), Some(20 * MINUTE_MS));
        assert_eq!(hours.wait_ms(at(7, 0), 200, HourlyLoad::HOUR_MS), None);
    }
}
