//! Counters of ignored messages by reason.

use serde::{Deserialize, Serialize};

/// Counters since the home first started: ignored messages by reason, and copies of slow replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Counts {
    /// Messages about a job, a task or a replica that the sender does not have.
    pub foreign: u64,
    /// Repeated messages.
    pub repeated: u64,
    /// Messages about a task that needs nothing more.
    pub late: u64,
    /// Invalid leaves: an unknown set, no commitment, or another outcome.
    pub malformed: u64,
    /// Leaves that contradict an earlier statement of the same node.
    pub contradictory: u64,
    /// Copies of slow replicas.
    #[serde(default)]
    pub copies: u64,
    /// Copies that committed before the original.
    #[serde(default)]
    pub copies_paid: u64,
    /// Messages over a limit: of useless leaves, outcome sizes, nodes, quotas or reservations.
    pub over_bounds: u64,
}
