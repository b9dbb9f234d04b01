//! The reliability of a node, from its answers to this home.

use serde::{Deserialize, Serialize};

/// Once the weights reach this sum they are halved, so that recent events count more.
const DECAY_THRESHOLD: u32 = 256;

/// What a node did since the home first met it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeHistory {
    /// Tasks that were agreed on with the outcome of this node.
    pub completed: u64,
    /// Replicas that were lost on this node.
    pub lost: u64,
    /// Replicas for which this node had no result.
    pub no_result: u64,
    /// Leases that expired without an answer.
    pub silent: u64,
    /// Answers that contradicted an earlier one.
    pub contradicted: u64,
    /// Identical answers that came twice. The home may have asked twice.
    pub repeated: u64,
    /// Answers about replicas that the node never had.
    pub foreign: u64,
    /// Answers that came sooner than any machine could compute them.
    pub impossible: u64,
    /// Recent weight of successes.
    good: u32,
    /// Recent weight of faults.
    bad: u32,
}

impl NodeHistory {
    /// 1,000 for a node without faults, less for others.
    pub(crate) fn factor(&self) -> u32 {
        // Every node starts as if it had completed four tasks.
        let good = self.good.saturating_add(4);
        let all = good.saturating_add(self.bad);
        u32::try_from(u64::from(good) * 1_000 / u64::from(all.max(1))).unwrap_or(1_000)
    }

    pub(crate) fn add_success(&mut self) {
        self.completed += 1;
        self.good += 1;
        self.decay();
    }

    pub(crate) fn add_fault(&mut self, weight: u32) {
        self.bad += weight;
        self.decay();
    }

    pub(crate) fn halve(&mut self, times: u64) {
        let bits = times.min(31);
        (self.good, self.bad) = (self.good >> bits, self.bad >> bits);
    }

    fn decay(&mut self) {
        if self.good + self.bad >= DECAY_THRESHOLD {
            self.halve(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn successes_outweigh_an_earlier_fault() {
        let mut history = NodeHistory::default();
        assert_eq!(history.factor(), 1_000);
        history.add_fault(4);
        assert_eq!(history.factor(), 500);
        (0..1_000).for_each(|_| history.add_success());
        assert!(history.factor() > 980, "{}", history.factor());
        (0..10_000).for_each(|_| history.add_fault(8));
        assert!(history.factor() < 50 && history.bad < DECAY_THRESHOLD);
    }
}
