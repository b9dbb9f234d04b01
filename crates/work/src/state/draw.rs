//! The draw that decides which nodes run a job.

use identity::{Digest, PublicKey};
use protocol::{Height, Roster};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The index of a node in the list of nodes from which a job was drawn, sorted by key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct CandidateIndex(pub(crate) u32);

/// A beacon and the nodes from which it draws.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Draw {
    /// Height of the block that has the beacon.
    pub(crate) height: Height,
    pub(crate) beacon: Digest,
    pub(crate) roster: Digest,
    /// Node and party of every candidate, sorted. A [`CandidateIndex`] is an index into this list.
    pub(crate) nodes: Vec<(PublicKey, PublicKey)>,
    /// Candidates whose party was sanctioned at the time of the draw. `None` if all replicas are
    /// drawn, because the order of candidates then excludes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) barred: Option<BTreeSet<CandidateIndex>>,
}

impl Draw {
    pub(crate) fn new(
        height: Height,
        beacon: Digest,
        root: Digest,
        roster: &Roster,
        scored: bool,
    ) -> Self {
        let nodes: Vec<_> = roster
            .nodes()
            .filter_map(|(node, _)| Some((*node, roster.party_of_node(node)?)))
            .collect();
        let parties = roster.barred_parties();
        let barred =
            (0..).map(CandidateIndex).zip(&nodes).filter(|(_, (_, party))| parties.contains(party));
        let barred = scored.then(|| barred.map(|(candidate, _)| candidate).collect());
        Self { height, beacon, roster: root, nodes, barred }
    }
}
