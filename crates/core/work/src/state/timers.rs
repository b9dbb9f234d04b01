//! Deadlines at which the state machine must run again, and how clock jumps shift them.

use identity::{Digest, PublicKey};
use protocol::{Attempt, JobId, TaskIndex, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// By how much the clock jumped.
#[derive(Clone, Copy)]
pub(crate) enum Jump {
    Ahead(u64),
    Back(u64),
}

impl Jump {
    pub(crate) fn shift(self, at: &mut Time) {
        *at = match self {
            Self::Ahead(ms) => at.after_ms(ms),
            Self::Back(ms) => Time(at.0.saturating_sub(ms)),
        };
    }
}

/// What happens at a deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Timer {
    /// The home stops waiting for a disconnected node.
    Away(PublicKey),
    /// The lease of a replica ends.
    Lease(JobId, TaskIndex, Attempt),
    /// The next retry round of a task begins.
    Retry(JobId, TaskIndex),
    /// A job expires.
    Expiry(JobId),
    /// The home submits a transaction again.
    Publish(JobId, Digest),
    /// The agreed tasks of a job stop waiting for more.
    Gather(JobId),
    /// The home requests a receipt again.
    Store(JobId),
    /// The home requests the draw of an order again.
    Order(JobId),
    /// The home files a dispute again.
    Dispute(JobId, TaskIndex),
    /// A maintenance window of a node begins or ends.
    Window(PublicKey),
    /// The only replica of a task may be slow.
    Straggler(JobId, TaskIndex),
    Reservation,
}

impl Timer {
    /// Whether the deadline is a fixed time instead of the end of a delay, so that clock jumps do
    /// not move it.
    fn is_absolute(&self) -> bool {
        matches!(self, Self::Expiry(_) | Self::Window(_) | Self::Reservation)
    }
}

/// All timers, sorted by time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Timers(BTreeSet<(Time, Timer)>);

impl Timers {
    pub(crate) fn set(&mut self, at: Time, timer: Timer) {
        self.0.insert((at, timer));
    }

    pub(crate) fn remove(&mut self, at: Time, timer: Timer) {
        self.0.remove(&(at, timer));
    }

    pub(crate) fn next(&self) -> Option<Time> {
        self.0.first().map(|(at, _)| *at)
    }

    /// The first deadline that is the end of a delay.
    pub(crate) fn next_wait(&self) -> Option<Time> {
        self.0.iter().find(|(_, timer)| !timer.is_absolute()).map(|(at, _)| *at)
    }

    /// Shifts all delays after the clock jumped.
    pub(crate) fn shift(&mut self, jump: Jump) {
        let shifted = std::mem::take(&mut self.0).into_iter().map(|(mut at, timer)| {
            if !timer.is_absolute() {
                jump.shift(&mut at);
            }
            (at, timer)
        });
        self.0 = shifted.collect();
    }

    /// Removes the first timer that is due.
    pub(crate) fn take_due(&mut self, now: Time) -> Option<(Time, Timer)> {
        if self.next()? <= now { self.0.pop_first() } else { None }
    }
}
