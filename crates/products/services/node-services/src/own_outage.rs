//! Tells an outage of the home's own link from the loss of a host.
//!
//! If all other owners fall silent together, their hosts probably still have what was written since
//! the last snapshots. The silence of a single owner shows nothing about this node's link.

use identity::PublicKey;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// Longer than the pause between two reports, and shorter than the default failover.
const SILENCE: Duration = Duration::from_secs(3);
/// The time that hosts get to reconnect after the first one has.
const GRACE: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(crate) struct OwnOutage {
    /// By owner. An entry outlasts the polling of its hosts, which ends when they are offline.
    last_reports: BTreeMap<PublicKey, Instant>,
    /// When the home last found itself cut off, until the grace has passed.
    cut_off: Option<Instant>,
}

impl OwnOutage {
    /// Takes the owner and the time of the last report of each host of another owner.
    pub(crate) fn observe(
        &mut self,
        now: Instant,
        reports: impl IntoIterator<Item = (PublicKey, Instant)>,
    ) {
        for (owner, time) in reports {
            let last = self.last_reports.entry(owner).or_insert(time);
            *last = time.max(*last);
        }
        let Some(&newest) = self.last_reports.values().max() else { return };
        self.last_reports.retain(|_, time| newest - *time < SILENCE);
        // A link that flaps may fail again before a second owner has answered.
        if now - newest >= SILENCE && (self.last_reports.len() > 1 || self.cut_off.is_some()) {
            self.cut_off = Some(now);
        }
        self.cut_off = self.cut_off.filter(|time| now - *time < GRACE);
    }

    /// Whether an outage explains the silence of a host of another owner.
    pub(crate) fn excuses(&self, silent_since: Instant) -> bool {
        self.cut_off.is_some_and(|time| silent_since < time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each step has its second, the owners that report then, and whether a host is excused that
    /// has been silent from the start.
    fn check(steps: &[(u64, &[u8], bool)]) {
        let start = Instant::now();
        let mut outage = OwnOutage::default();
        for (second, owners, is_excused) in steps {
            let now = start + Duration::from_secs(*second);
            outage.observe(now, owners.iter().map(|owner| (PublicKey([*owner; 32]), now)));
            assert_eq!(outage.excuses(start), *is_excused, "second {second}");
        }
    }

    #[test]
    fn hosts_are_excused_until_they_had_time_to_reconnect_after_the_last_outage() {
        check(&[
            (0, &[1, 2], false),
            (4, &[], true),
            (3_600, &[], true),
            (3_601, &[2], true),
            (3_700, &[], true),
            (3_701, &[2], true),
            (3_716, &[2], false),
        ]);
    }

    #[test]
    fn owners_that_fall_silent_one_by_one_are_not_excused() {
        check(&[(0, &[1, 1], false), (5, &[], false)]);
        check(&[(0, &[1, 2], false), (5, &[2], false), (10, &[], false)]);
    }
}
