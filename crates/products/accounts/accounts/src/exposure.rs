//! Work that a machine has handed to a home, and that no entry bills yet.
//!
//! A home sees outcomes before the ledger does, and can keep them without an agreement. Such work
//! is not a debt, because nothing proves it, but it uses up the credit.

use identity::PublicKey;
use protocol::{
    Time,
    accounts::{Amount, LineKey, Replica, Sum},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Bounds the memory for a debtor that orders very cheap tasks and acknowledges none.
const MAX_DELIVERIES: usize = 100_000;

/// A finished replica, with its cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Delivery {
    pub debtor: PublicKey,
    pub replica: Replica,
    pub amount: Amount,
    pub time: Time,
}

impl Delivery {
    pub(crate) fn key(&self) -> LineKey {
        self.replica.key(self.debtor)
    }
}

/// The unacknowledged deliveries to one debtor.
#[derive(Clone, Debug, Default)]
pub(crate) struct Exposure {
    deliveries: BTreeMap<LineKey, Delivery>,
    total: Sum,
    /// The cost of the last replica that did not fit. Without it, a little remaining credit would
    /// start task after task that can never be delivered. A payment or a new credit clears it.
    pub(crate) declined: Amount,
}

impl Exposure {
    pub(crate) fn total(&self) -> Sum {
        self.total
    }

    pub(crate) fn is_full(&self) -> bool {
        self.deliveries.len() >= MAX_DELIVERIES
    }

    pub(crate) fn contains(&self, key: LineKey) -> bool {
        self.deliveries.contains_key(&key)
    }

    pub(crate) fn deliveries(&self) -> impl Iterator<Item = &Delivery> {
        self.deliveries.values()
    }

    pub(crate) fn insert(&mut self, delivery: Delivery) {
        let replaced = self.deliveries.insert(delivery.key(), delivery);
        self.total = self.total + delivery.amount - replaced.map_or(Amount::ZERO, |it| it.amount);
    }

    pub(crate) fn remove(&mut self, key: LineKey) {
        if let Some(delivery) = self.deliveries.remove(&key) {
            self.total = self.total - delivery.amount;
        }
    }
}
