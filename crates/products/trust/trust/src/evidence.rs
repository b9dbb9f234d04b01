//! The points and incidents of the parts of suspicion, for one owner or one node.

use crate::{Config, fading::Fading};
use protocol::{
    Time, pairs,
    trust::{Incident, SuspicionPart},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Incidents that are kept for each part.
const MAX_INCIDENTS: usize = 8;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Evidence {
    #[serde(with = "pairs")]
    parts: BTreeMap<SuspicionPart, (Fading, Vec<Incident>)>,
}

impl Evidence {
    pub(crate) fn add(
        &mut self,
        part: SuspicionPart,
        points: u32,
        incident: Incident,
        config: &Config,
    ) {
        let (sum, incidents) = self.parts.entry(part).or_default();
        sum.add(points.into(), part.weight().into(), incident.time, half_life_ms(part, config));
        if incidents.len() >= MAX_INCIDENTS {
            incidents.remove(0);
        }
        incidents.push(incident);
    }

    pub(crate) fn points(&self, part: SuspicionPart, now: Time, config: &Config) -> u32 {
        self.parts.get(&part).map_or(0, |(sum, _)| sum.at(now, half_life_ms(part, config)) as u32)
    }

    pub(crate) fn total(&self, now: Time, config: &Config) -> u32 {
        self.parts.keys().map(|part| self.points(*part, now, config)).sum()
    }

    pub(crate) fn incidents(&self, part: SuspicionPart) -> &[Incident] {
        self.parts.get(&part).map_or(&[], |(_, incidents)| incidents)
    }

    /// Clears the points of all parts without an incident after `until`. The incidents stay.
    pub(crate) fn forgive(&mut self, until: Time) {
        for (sum, incidents) in self.parts.values_mut() {
            if incidents.iter().all(|incident| incident.time <= until) {
                *sum = Fading::default();
            }
        }
    }
}

fn half_life_ms(part: SuspicionPart, config: &Config) -> u64 {
    if part.is_proven() { config.half_life_ms } else { config.recent_half_life_ms }
}
