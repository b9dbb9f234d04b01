//! Amounts that running questions hold: parts of a budget, or a party's slots.

use concurrency::lock;
use std::{collections::BTreeMap, sync::Mutex};

pub(crate) struct Reservations<K>(Mutex<BTreeMap<K, i64>>);

/// Dropping it frees the amount.
pub(crate) struct Reservation<'a, K: Ord> {
    all: &'a Reservations<K>,
    key: K,
    amount: i64,
}

impl<K: Ord + Clone> Reservations<K> {
    pub(crate) fn new() -> Self {
        Self(Mutex::default())
    }

    /// `None` if the total for `key` would exceed the limit. No reservation ends while `limit` runs,
    /// so an amount that was spent in the meantime is never missed.
    pub(crate) fn take(
        &self,
        key: K,
        amount: i64,
        limit: impl FnOnce() -> i64,
    ) -> Option<Reservation<'_, K>> {
        let mut held = lock(&self.0);
        let total = held.entry(key.clone()).or_default();
        if amount > 0 && *total + amount > limit() {
            return None;
        }
        *total += amount;
        Some(Reservation { all: self, key, amount })
    }

    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.0).values().all(|total| *total == 0)
    }
}

impl<K: Ord> Drop for Reservation<'_, K> {
    fn drop(&mut self) {
        if let Some(total) = lock(&self.all.0).get_mut(&self.key) {
            *total -= self.amount;
        }
    }
}
