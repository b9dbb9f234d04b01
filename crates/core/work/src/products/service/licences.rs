//! The calls and bytes that the machines of a cluster have taken from each licence.

use crate::Work;
use identity::Digest;
use protocol::{DAY_MS, Time};
use serde::{Deserialize, Serialize};

/// A count outlives its licence by a week, so that a wrong clock does not refill the licence.
const COUNT_RETENTION_MS: u64 = 7 * DAY_MS;

/// Changes a count, unless another machine has changed it first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CountInput {
    /// A random number for [`Work::has_applied`].
    pub request: u64,
    pub counter: Digest,
    pub from: u64,
    pub to: u64,
    /// The end of the licence.
    pub until: Time,
    /// The time of the ledger's last block.
    pub block_time: Time,
}

impl Work {
    pub fn licence_count(&self, counter: &Digest) -> u64 {
        self.services.counts.get(counter).map_or(0, |(count, _)| *count)
    }

    pub(crate) fn on_licence_count(&mut self, input: &CountInput) {
        let CountInput { request, counter, from, to, until, block_time } = *input;
        if self.has_applied(request) || self.licence_count(&counter) != from {
            return;
        }
        let counts = &mut self.services.counts;
        if from == 0 {
            counts.retain(|_, (_, until)| block_time.since_ms(*until) < COUNT_RETENTION_MS);
        }
        counts.insert(counter, (to, until));
        self.services.remember(request);
    }
}
