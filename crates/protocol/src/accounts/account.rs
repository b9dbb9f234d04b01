//! The totals of an account, as one of its two owners sees them.

use super::{Amount, Posting, Subject, Sum};
use identity::PublicKey;
use serde::{Deserialize, Serialize};

/// This owner's account with another owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Account {
    /// The other owner.
    pub owner: PublicKey,
    /// What the other owner owes; negative if this owner is in debt.
    pub balance: Sum,
    /// What this owner's machines did for the other owner.
    pub provided: Turnover,
    /// What the other owner's machines did for this owner.
    pub used: Turnover,
    pub credit_given: Option<Amount>,
    pub credit_received: Option<Amount>,
    /// Work that this machine delivered and no entry bills. It counts against the credit.
    pub unacknowledged: Sum,
}

/// What one owner provided to another, and was paid for it. Counts stop at 2⁶⁴ − 1; sums are exact.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Turnover {
    pub tasks: u64,
    pub fuel: u64,
    pub calls: u64,
    pub bytes: u64,
    pub minutes: u64,
    pub charged: Sum,
    pub paid: Sum,
}

impl Account {
    /// An account with `owner` that has no entries.
    pub fn new(owner: PublicKey) -> Self {
        Self {
            owner,
            balance: Sum::ZERO,
            provided: Turnover::default(),
            used: Turnover::default(),
            credit_given: None,
            credit_received: None,
            unacknowledged: Sum::ZERO,
        }
    }

    /// Adds a posting. The caller has removed the lines that were counted before.
    pub fn add(&mut self, posting: &Posting) {
        if posting.lines.is_empty() {
            return;
        }
        self.balance += -posting.change_for(self.owner);
        let side = if posting.debtor == self.owner { &mut self.provided } else { &mut self.used };
        match posting.subject {
            Subject::Work { .. } => {
                side.tasks = side.tasks.saturating_add(posting.lines.len() as u64);
                side.fuel = side.fuel.saturating_add(posting.fuel());
                side.charged += posting.amount();
            }
            Subject::Service { calls, bytes, minutes, .. } => {
                side.calls = side.calls.saturating_add(calls);
                side.bytes = side.bytes.saturating_add(bytes);
                side.minutes = side.minutes.saturating_add(minutes);
                side.charged += posting.amount();
            }
            Subject::Settlement { .. } => side.paid += posting.amount(),
        }
    }
}
