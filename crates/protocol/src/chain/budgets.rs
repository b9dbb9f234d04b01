//! Token buckets that limit how much work each peer can cause.

use std::collections::BTreeMap;

/// The number of accounts above which those without debt are dropped.
const KEPT_ACCOUNTS: usize = 1_024;

/// One budget for each key. A charge may overdraw it; the peer then waits until it has refilled.
/// Times are milliseconds on any steady clock.
pub struct Budgets<K> {
    units_per_ms: u64,
    burst_units: u64,
    /// When each budget is full again, as the time multiplied by the rate.
    full_at: BTreeMap<K, u64>,
}

impl<K: Ord> Budgets<K> {
    pub fn new(units_per_ms: u64, burst_units: u64) -> Self {
        Self { units_per_ms, burst_units, full_at: BTreeMap::new() }
    }

    pub fn is_spent(&self, key: &K, now_ms: u64) -> bool {
        let limit = now_ms * self.units_per_ms + self.burst_units;
        self.full_at.get(key).is_some_and(|full_at| *full_at >= limit)
    }

    pub fn charge(&mut self, key: K, units: u64, now_ms: u64) {
        let now = now_ms * self.units_per_ms;
        if self.full_at.len() >= KEPT_ACCOUNTS && !self.full_at.contains_key(&key) {
            self.full_at.retain(|_, full_at| *full_at > now);
        }
        let full_at = self.full_at.entry(key).or_default();
        *full_at = now.max(*full_at).saturating_add(units);
    }

    pub fn refund(&mut self, key: &K, units: u64) {
        if let Some(full_at) = self.full_at.get_mut(key) {
            *full_at = full_at.saturating_sub(units);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_refills_with_time_and_refunds_but_never_above_its_burst() {
        let mut budgets = Budgets::new(2, 100);
        budgets.charge('a', 120, 1_000);
        assert!(budgets.is_spent(&'a', 1_010) && !budgets.is_spent(&'a', 1_011));
        assert!(!budgets.is_spent(&'b', 1_000));
        budgets.refund(&'a', 500);
        assert!(!budgets.is_spent(&'a', 1_000));
        budgets.charge('a', 100, 1_000);
        assert!(budgets.is_spent(&'a', 1_000));
    }
}
