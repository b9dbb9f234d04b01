//! Block times, which may only go back in a polity with a single owner.
//!
//! Expiry, sanctions and deadlines are based on block time, which normally only grows. Otherwise a
//! proposer could revive what has expired. In a polity with one owner and one validator, no other
//! party relies on this. There, block times follow the validator's clock back. Otherwise a clock
//! that was ahead for a while would make the owner wait until the real time has caught up.

use crate::{Effect, Ledger};
use protocol::{Height, Time};

impl Ledger {
    /// Whether the polity has one owner and one validator.
    pub fn has_one_owner(&self) -> bool {
        self.validators.len() == 1 && self.roster.owners().nth(1).is_none()
    }

    /// The time of the next block if its proposer's clock says `now`.
    pub fn next_time(&self, now: Time) -> Time {
        if self.may_go_back(now) { now } else { now.max(self.tip.time.after_ms(1)) }
    }

    /// Whether the next block may have this time although the last one is later. A difference
    /// within the allowed clock drift does not count.
    pub(crate) fn may_go_back(&self, time: Time) -> bool {
        time.after_ms(self.params.clock_drift_ms) < self.tip.time && self.has_one_owner()
    }

    /// Adjusts the state for a block at `height` whose time goes back by `back_ms`: open disputes
    /// and leases keep their remaining time, and all sanctions and open writes of keys end.
    pub(crate) fn go_back(&mut self, height: Height, back_ms: u64, effects: &mut Vec<Effect>) {
        if self.disputes.open().next().is_some() {
            self.disputes.go_back(back_ms);
        }
        self.rewind_keys(back_ms);
        let end = Time(u64::MAX);
        if self.standing.is_over(end) {
            self.release(height, end, effects);
        }
    }
}
