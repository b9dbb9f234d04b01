//! Jumps of the leader's clock, after a person set it or the machine slept. Leases and delays keep
//! their length. Orders expire, and maintenance windows begin, at the times that they name.

use crate::{Work, state::Jump};
use protocol::Time;

/// How late the earliest timer may be when an input arrives, in milliseconds. The leader requests a
/// tick for each deadline, so a later one means that the leader was away or that its clock jumped.
const LATE_MS: u64 = 5_000;

impl Work {
    /// Updates the time to that of an input.
    pub(crate) fn follow(&mut self, now: Time) {
        let before = self.now;
        // Until every member supports jumps, all members must compute the same state as earlier
        // versions do.
        if !self.heartbeats {
            self.now = before.max(now);
            return;
        }
        self.now = before.follow(now);
        if let Some(jump) = self.jump_since(before) {
            self.timers.shift(jump);
            self.workers.shift(jump);
            self.discard_timings();
            self.jobs.values_mut().for_each(|record| record.shift(jump));
        }
    }

    fn jump_since(&self, before: Time) -> Option<Jump> {
        if self.now < before {
            return Some(Jump::Back(before.since_ms(self.now)));
        }
        // Only the part of the jump beyond `LATE_MS` is compensated, so time advances even if every
        // input is late.
        let ahead_ms = self.now.since_ms(before).checked_sub(LATE_MS).filter(|ms| *ms > 0)?;
        let first = self.timers.next_wait()?;
        (self.now.since_ms(first) > LATE_MS).then_some(Jump::Ahead(ahead_ms))
    }
}
