//! Finds departures from a node's own past. Honest traffic comes in bursts, so the measure is the
//! past peak and not the mean.

use crate::{config::DAY_MS, fading::Fading};
use protocol::Time;
use serde::{Deserialize, Serialize};

/// The first samples only teach what is usual.
const LEARNING_SAMPLES: u32 = 30;
/// A departure exceeds the peak by this factor.
const DEPARTURE_FACTOR: u64 = 8;
/// A monthly burst is still usual.
const PEAK_HALF_LIFE_MS: u64 = 14 * DAY_MS;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Baseline {
    samples: u32,
    peak: Fading,
}

impl Baseline {
    /// Learns from a sample, and returns the past peak if the sample departs from it. Values up to
    /// `harmless` never do. A departure only doubles the threshold, so a lasting change counts a
    /// few times and then becomes usual.
    pub(crate) fn sample(&mut self, value: u64, harmless: u64, now: Time) -> Option<u64> {
        let peak = self.peak.at(now, PEAK_HALF_LIFE_MS);
        let threshold = peak.saturating_mul(DEPARTURE_FACTOR).max(harmless);
        let departs = self.samples == LEARNING_SAMPLES && value > threshold;
        self.samples = self.samples.saturating_add(1).min(LEARNING_SAMPLES);
        if value > peak {
            self.peak =
                Fading::new(if departs { threshold / DEPARTURE_FACTOR * 2 } else { value }, now);
        }
        departs.then_some(peak)
    }
}
