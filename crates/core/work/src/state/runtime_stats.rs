//! Measured run times of programs.

use objects::Cid;
use protocol::pairs;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The minimum number of measurements before a run time is used.
const MIN_SAMPLES: u32 = 4;
/// Run times are stored in this fraction of a millisecond, so that short ones have a precise mean.
const UNITS_PER_MS: u64 = 16;
/// The latest run time has the weight `1 / SMOOTHING` in the moving average.
const SMOOTHING: u64 = 8;

/// Nodes with the same processor architecture and about the same speed, as a power of two.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeClass {
    pub(crate) arch: String,
    pub(crate) speed: u32,
}

/// How long one program takes on one class of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Runtime {
    /// Moving average.
    mean: u64,
    /// The longest recent run time.
    most: u64,
    seen: u32,
    /// The value of [`RuntimeStats::count`] at the last measurement.
    used: u64,
}

/// All run times, up to a limit. The least recently measured entry is dropped first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RuntimeStats {
    #[serde(rename = "known", with = "pairs")]
    runtimes: BTreeMap<(Cid, NodeClass), Runtime>,
    count: u64,
}

impl RuntimeStats {
    /// Records the time of a replica from its start to its commitment.
    pub(crate) fn record(&mut self, program: Cid, class: NodeClass, took_ms: u64, most: usize) {
        self.count += 1;
        let took = took_ms.saturating_mul(UNITS_PER_MS);
        let used = self.count;
        let fresh = Runtime { mean: took, most: took, seen: 0, used };
        let runtime = self.runtimes.entry((program, class)).or_insert(fresh);
        runtime.mean = runtime.mean - runtime.mean / SMOOTHING + took / SMOOTHING;
        runtime.most = took.max(runtime.most - runtime.most / (4 * SMOOTHING));
        runtime.seen = runtime.seen.saturating_add(1);
        runtime.used = used;
        if self.runtimes.len() > most.max(1) {
            let oldest = self.runtimes.iter().min_by_key(|(_, runtime)| runtime.used);
            if let Some(key) = oldest.map(|(key, _)| key.clone()) {
                self.runtimes.remove(&key);
            }
        }
    }

    /// The expected run time of a program, if there are enough measurements.
    pub(crate) fn expected_ms(&self, program: &Cid, class: &NodeClass) -> Option<u64> {
        self.runtime(program, class).map(|runtime| runtime.mean.div_ceil(UNITS_PER_MS))
    }

    /// The longest recent run time of a program.
    pub(crate) fn longest_ms(&self, program: &Cid, class: &NodeClass) -> Option<u64> {
        self.runtime(program, class).map(|runtime| runtime.most.div_ceil(UNITS_PER_MS))
    }

    /// The shortest expected run time of a program, of all node classes.
    pub(crate) fn shortest_ms(&self, program: &Cid) -> Option<u64> {
        let first = (*program, NodeClass::default());
        let of_program = self.runtimes.range(first..).take_while(|((cid, _), _)| cid == program);
        let seen = of_program.filter(|(_, runtime)| runtime.seen >= MIN_SAMPLES);
        seen.map(|(_, runtime)| runtime.mean.div_ceil(UNITS_PER_MS)).min()
    }

    fn runtime(&self, program: &Cid, class: &NodeClass) -> Option<&Runtime> {
        self.runtimes.get(&(*program, class.clone())).filter(|runtime| runtime.seen >= MIN_SAMPLES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use objects::Codec;

    fn program(n: u8) -> Cid {
        Cid::of(Codec::Raw, &[n])
    }

    #[test]
    fn the_expected_run_time_needs_four_measurements() {
        let (mut runtime_stats, class) = (RuntimeStats::default(), NodeClass::default());
        for _ in 0..3 {
            runtime_stats.record(program(1), class.clone(), 50, 8);
            assert_eq!(runtime_stats.expected_ms(&program(1), &class), None);
        }
        runtime_stats.record(program(1), class.clone(), 50, 8);
        assert_eq!(runtime_stats.expected_ms(&program(1), &class), Some(50));
        let fast = NodeClass { arch: "x".into(), speed: 20 };
        (0..4).for_each(|_| runtime_stats.record(program(1), fast.clone(), 10, 8));
        assert_eq!(runtime_stats.shortest_ms(&program(1)), Some(10));
        (0..200).for_each(|_| runtime_stats.record(program(1), class.clone(), 90, 8));
        assert!(runtime_stats.expected_ms(&program(1), &class).is_some_and(|ms| ms > 80));
    }

    #[test]
    fn the_least_recently_used_entry_is_evicted() {
        let mut runtime_stats = RuntimeStats::default();
        for n in 0..20 {
            (0..4).for_each(|_| runtime_stats.record(program(n), NodeClass::default(), 5, 4));
        }
        assert_eq!(runtime_stats.runtimes.len(), 4);
        assert_eq!(runtime_stats.expected_ms(&program(19), &NodeClass::default()), Some(5));
        assert_eq!(runtime_stats.expected_ms(&program(0), &NodeClass::default()), None);
    }
}
