//! Statistics of a run: counts of faults and their consequences.

use std::{collections::BTreeMap, fmt};

/// The counts of one or several runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Virtual time of the runs.
    pub virtual_ms: u64,
    counts: BTreeMap<String, u64>,
    maxima: BTreeMap<String, u64>,
}

impl Statistics {
    /// Increments a counter.
    pub(super) fn count(&mut self, what: impl Into<String>) {
        *self.counts.entry(what.into()).or_default() += 1;
    }

    /// Records a value of which the maximum is kept.
    pub(super) fn record_maximum(&mut self, what: &str, value: u64) {
        let known = self.maxima.entry(what.into()).or_default();
        *known = value.max(*known);
    }

    /// The value of a counter.
    pub fn of(&self, what: &str) -> u64 {
        self.counts.get(what).copied().unwrap_or(0)
    }

    /// The maximum of a recorded value.
    pub fn maximum_of(&self, what: &str) -> u64 {
        self.maxima.get(what).copied().unwrap_or(0)
    }

    /// Adds the statistics of another run.
    pub fn add(&mut self, other: &Self) {
        self.virtual_ms += other.virtual_ms;
        for (what, count) in &other.counts {
            *self.counts.entry(what.clone()).or_default() += count;
        }
        for (what, value) in &other.maxima {
            self.record_maximum(what, *value);
        }
    }
}

impl fmt::Display for Statistics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hours = self.virtual_ms / 3_600_000;
        let tenths = self.virtual_ms % 3_600_000 / 360_000;
        writeln!(f, "{hours:>9}.{tenths} simulated hours")?;
        let all = self.counts.iter().chain(&self.maxima);
        all.into_iter().try_for_each(|(what, count)| writeln!(f, "{count:>11} {what}"))
    }
}
