//! Limits what an asker learns from refusals of extreme coefficients.
//!
//! Each refusal compares one of this site's sums with a limit. So the limits are secret, they
//! change after each refusal, and an asker gets few refusals.

use concurrency::lock;
use identity::PublicKey;
use protocol::Time;
use statistics::training::Error;
use std::{collections::BTreeMap, sync::Mutex};

/// A fit that cannot converge causes six.
const MAX_REFUSALS_PER_DAY: usize = 30;
const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// A dataset, and an owner for whom its operator has approved a regression.
type Key = (String, PublicKey);

#[derive(Default)]
pub(super) struct Probes(Mutex<BTreeMap<Key, History>>);

#[derive(Default)]
struct History {
    leniency: Option<f64>,
    refusals: Vec<Time>,
}

impl Probes {
    /// Calls `tally` with the secret leniency.
    pub(super) fn watch<T>(
        &self,
        key: Key,
        now: Time,
        tally: impl FnOnce(f64) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut histories = lock(&self.0);
        let history = histories.entry(key).or_default();
        history.refusals.retain(|time| now.0.saturating_sub(time.0) < DAY_MS);
        if history.refusals.len() >= MAX_REFUSALS_PER_DAY {
            return Err(Error::Refused(format!(
                "it has refused {MAX_REFUSALS_PER_DAY} of your rounds for extreme coefficients; \
                 wait a day, or ask its operator to restart the node"
            )));
        }
        let result = tally(*history.leniency.get_or_insert_with(rand::random));
        if matches!(result, Err(Error::Extreme)) {
            history.leniency = None;
            history.refusals.push(now);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::SecretKey;

    #[test]
    fn each_refusal_changes_the_limits_and_too_many_stop_that_asker_for_a_day() {
        let probes = Probes::default();
        let key = |seed| ("patients".to_string(), SecretKey::from_seed([seed; 32]).public());
        let leniency = |asker, now| probes.watch(key(asker), Time(now), Ok).ok();
        for _ in 0..MAX_REFUSALS_PER_DAY {
            let before = leniency(1, 0);
            assert_eq!(leniency(1, 0), before);
            assert!(probes.watch::<()>(key(1), Time(0), |_| Err(Error::Extreme)).is_err());
            assert_ne!(leniency(1, 0), before);
        }
        assert_eq!(leniency(1, DAY_MS - 1), None);
        assert!(leniency(2, 0).is_some() && leniency(1, DAY_MS).is_some());
    }
}
