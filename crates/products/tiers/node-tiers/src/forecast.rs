//! Predicts which inputs a job will want again, from the times at which jobs have named them.

use objects::Cid;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Uses that are closer together count as one.
const MIN_PERIOD_MS: u64 = 10_000;
/// Files are recalled a quarter of their period early, but no more than this.
const MAX_LEAD_MS: u64 = 3_600_000;
pub(crate) const MAX_FILES: usize = 16_384;

/// The times of the last three uses of each file, the latest last; 0 for none.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Forecast(BTreeMap<Cid, [u64; 3]>);

impl Forecast {
    /// Returns whether anything changed.
    pub(crate) fn note(&mut self, files: &[Cid], at_ms: u64) -> bool {
        let mut has_changed = false;
        for file in files {
            let times = self.0.entry(*file).or_default();
            if at_ms >= times[2] + MIN_PERIOD_MS {
                (*times, has_changed) = ([times[1], times[2], at_ms], true);
            }
        }
        if self.0.len() > MAX_FILES {
            // Files that were used only once go first.
            let mut all = Vec::from_iter(std::mem::take(&mut self.0));
            all.sort_unstable_by_key(|(_, times)| (times[1], times[2]));
            self.0 = all.into_iter().rev().take(MAX_FILES).collect();
        }
        has_changed
    }

    /// The files whose next use is near.
    pub(crate) fn due(&self, now_ms: u64) -> Vec<Cid> {
        let is_due = |times| window(times).is_some_and(|window| window.contains(&now_ms));
        self.0.iter().filter(|(_, times)| is_due(times)).map(|(file, _)| *file).collect()
    }

    /// The time until further files are due.
    pub(crate) fn wait_ms(&self, now_ms: u64) -> Option<u64> {
        let starts = self.0.values().filter_map(window).map(|window| window.start);
        starts.filter(|start| *start > now_ms).min().map(|start| start - now_ms)
    }
}

/// The time around the next use, if the last two intervals differ by at most a quarter.
fn window(&[first, second, third]: &[u64; 3]) -> Option<std::ops::Range<u64>> {
    let (before, period) = (second.checked_sub(first)?, third.checked_sub(second)?);
    let lead_ms = (period / 4).min(MAX_LEAD_MS);
    let is_regular = first > 0 && before.abs_diff(period) <= period / 4;
    is_regular.then(|| third + period.min(before) - lead_ms..third + period.max(before) + lead_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    #[test]
    fn a_daily_input_is_due_an_hour_early_and_only_once() {
        let [daily, irregular] = [b"a", b"b"].map(|bytes| Cid::of(objects::Codec::Raw, bytes));
        let mut forecast = Forecast::default();
        for (file, hours) in [(daily, [24, 48, 72]), (irregular, [40, 48, 72])] {
            hours.iter().for_each(|hour| assert!(forecast.note(&[file], hour * HOUR)));
        }
        assert!(!forecast.note(&[daily], 72 * HOUR + 5));
        let forecast: Forecast =
            serde_json::from_slice(&serde_json::to_vec(&forecast).unwrap()).unwrap();
        assert_eq!(forecast.wait_ms(73 * HOUR), Some(22 * HOUR));
        assert_eq!(
            [94, 95, 97].map(|hour| forecast.due(hour * HOUR)),
            [vec![], vec![daily], vec![]]
        );
        assert_eq!(forecast.wait_ms(97 * HOUR), None);
    }
}
