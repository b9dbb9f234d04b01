//! Backs off from repeating large transactions, which would slow down a ledger that is only busy.
//!
//! `work` repeats them at a fixed interval, because all versions in a cluster must set the same
//! timers.

use protocol::{Agreements, JobId, TaskIndex};
use std::collections::VecDeque;

/// A transaction with fewer tasks is cheap to repeat.
const MIN_TASKS: usize = 128;
/// The longest pause, in intervals.
const MAX_PAUSE: u64 = 4;
/// A forgotten transaction counts as new.
const MAX_REMEMBERED: usize = 1_024;

/// A job, the first task, and the number of tasks. A digest would cost much of what a pause saves,
/// and a transaction that replaces a similar one only inherits its pause.
type TxKey = (JobId, TaskIndex, usize);

/// How often `work` has asked to submit each recent transaction, the newest first.
#[derive(Default)]
pub(super) struct Resubmissions(VecDeque<(TxKey, u64)>);

impl Resubmissions {
    /// Counts a request to submit the agreements, and returns whether to carry it out.
    pub(super) fn admit(&mut self, Agreements { order, tasks, .. }: &Agreements) -> bool {
        tasks.first().is_none_or(|first| self.count((order.payload.id(), first.task, tasks.len())))
    }

    fn count(&mut self, key @ (_, _, tasks): TxKey) -> bool {
        if tasks < MIN_TASKS {
            return true;
        }
        if let Some((_, requests)) = self.0.iter_mut().find(|(known, _)| *known == key) {
            *requests += 1;
            return requests.is_power_of_two() || requests.is_multiple_of(MAX_PAUSE);
        }
        self.0.push_front((key, 1));
        self.0.truncate(MAX_REMEMBERED);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::worker::sample_order;

    #[test]
    fn pauses_double_up_to_a_limit_for_each_large_transaction() {
        let job = sample_order().id();
        let mut resubmissions = Resubmissions::default();
        let mut admitted = |first, tasks| -> Vec<u32> {
            (0..13).filter(|_| resubmissions.count((job, TaskIndex(first), tasks))).collect()
        };
        assert_eq!(admitted(0, MIN_TASKS), [0, 1, 3, 7, 11]);
        assert_eq!(admitted(500, MIN_TASKS), [0, 1, 3, 7, 11]);
        assert_eq!(admitted(0, MIN_TASKS - 1).len(), 13);
    }
}
