//! The time that a witness gets for one task. It is not part of a task's key.

use crate::text;
use protocol::{Limits, limits};
use std::time::Duration;

/// The speed of one slow core.
pub(super) const FUEL_PER_MS: u64 = 1_000_000;

pub(super) struct WallTime {
    pub(super) original: Limits,
    /// The fuel that the longest task used.
    pub(super) max_fuel: u64,
    /// From `--wall`.
    pub(super) chosen_ms: Option<u64>,
    /// The most that the witness's nodes and the lifetime of a job allow.
    pub(super) ceiling_ms: u64,
}

impl WallTime {
    pub(super) fn ms(&self) -> u64 {
        self.chosen_ms.unwrap_or_else(|| self.default_ms()).min(self.ceiling_ms)
    }

    /// A witness may have slower machines. Without a limit in the original, the fuel decides.
    fn default_ms(&self) -> u64 {
        let min_ms = Limits::default().wall_ms;
        let wall_ms = match self.original.wall_ms == Limits::UNLIMITED.wall_ms {
            true => min_ms + self.max_fuel / FUEL_PER_MS,
            false => self.original.wall_ms,
        };
        // More than a day needs rules that only a longer original proves.
        (2 * wall_ms).clamp(min_ms, self.original.wall_ms.max(limits::TASK_WALL_MS))
    }

    /// What to tell the author if the ceiling may cut a task off.
    pub(super) fn warning(&self, owner: &str) -> Option<String> {
        let slow_ms = self.default_ms().min(self.max_fuel / FUEL_PER_MS);
        let needed_ms = slow_ms.max(self.chosen_ms.unwrap_or(0));
        let [allowed, needed] =
            [self.ceiling_ms, needed_ms].map(|ms| text::format_duration(Duration::from_millis(ms)));
        (needed_ms > self.ceiling_ms).then(|| {
            format!(
                "{owner} stops a task after {allowed}, but these tasks may need {needed}. Ask that \
                 owner for a higher max_task_ms, or add checkpoints and run the job with --segments."
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A slow core needs 100 minutes for it.
    const LONG_TASK: WallTime = WallTime {
        original: Limits::UNLIMITED,
        max_fuel: 6_000_000_000_000,
        chosen_ms: None,
        ceiling_ms: u64::MAX,
    };

    #[test]
    fn a_witness_of_an_unlimited_job_gets_time_for_the_fuel_that_was_used() {
        let minutes = |time: WallTime| time.ms() / 60_000;
        assert_eq!(minutes(WallTime { max_fuel: 1, ..LONG_TASK }), 20);
        assert_eq!(minutes(LONG_TASK), 220);
        let original = Limits::default().with_time(limits::TASK_WALL_MS);
        assert_eq!(minutes(WallTime { original, max_fuel: 1, ..LONG_TASK }), 24 * 60);
        assert_eq!(minutes(WallTime { chosen_ms: Some(60_000_000), ..LONG_TASK }), 1_000);
    }

    #[test]
    fn the_author_hears_of_a_ceiling_only_if_a_task_may_reach_it() {
        let cut = WallTime { ceiling_ms: 600_000, ..LONG_TASK };
        assert_eq!(cut.ms(), 600_000);
        let warning = cut.warning("Lab B").unwrap();
        assert!(warning.contains("after 10 min, but these tasks may need 100 min"), "{warning}");
        assert_eq!(WallTime { max_fuel: 1, ..cut }.warning("Lab B"), None);
    }
}
