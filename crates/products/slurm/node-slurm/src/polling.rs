//! When to call `squeue`. Each call locks the controller's jobs, so squeue(1) asks for few of them.

use crate::allocation::Allocation;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;

/// The pause doubles this often while no allocation changes.
const MAX_DOUBLINGS: u32 = 2;
/// The shortest pause while a user waits for `polity slurm remove`.
const REMOVAL_PAUSE: Duration = Duration::from_secs(3);

/// The section `[slurm]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The shortest time between two calls of `squeue`.
    pub squeue_interval_ms: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self { squeue_interval_ms: 15_000 }
    }
}

pub(crate) struct Polling {
    interval: Duration,
    last: Option<Instant>,
    doublings: u32,
    /// The allocations that were active in the last round.
    seen: Vec<Allocation>,
    /// Why the last call failed.
    pub(crate) error: Option<String>,
}

impl Polling {
    pub(crate) fn new(config: &Config) -> Self {
        let interval = Duration::from_millis(config.squeue_interval_ms);
        Self { interval, last: None, doublings: 0, seen: Vec::new(), error: None }
    }

    /// Returns whether to call `squeue` now, and counts that call.
    pub(crate) fn start_if_due(
        &mut self,
        now: Instant,
        active: Vec<Allocation>,
        is_removing: bool,
    ) -> bool {
        if active != self.seen {
            self.seen = active;
            self.doublings = 0;
        }
        if self.seen.is_empty() {
            self.error = None;
            return false;
        }
        let interval = if is_removing { self.interval.min(REMOVAL_PAUSE) } else { self.interval };
        if self.last.is_some_and(|last| now - last < interval.saturating_mul(1 << self.doublings)) {
            return false;
        }
        self.last = Some(now);
        self.doublings = MAX_DOUBLINGS.min(self.doublings + 1);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::PublicKey;
    use protocol::Time;

    #[test]
    fn changes_never_shorten_the_interval_and_silence_lengthens_it() {
        let start = Instant::now();
        let mut polling = Polling::new(&Config::default());
        let is_due = |second: &u64| {
            // The allocation changes in each second of the first minute.
            let node = PublicKey([1; 32]);
            let active = vec![Allocation::new(node, node, Time((*second).min(60)))];
            polling.start_if_due(start + Duration::from_secs(*second), active, false)
        };
        let calls: Vec<u64> = (0..240).filter(is_due).collect();
        assert_eq!(calls, [0, 15, 30, 45, 60, 90, 150, 210]);
    }
}
