//! The draw that decides which nodes run a job.

use identity::{Digest, PublicKey};
use protocol::{Height, Roster, pairs};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The index of a node in the list of nodes from which a job was drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct CandidateIndex(pub(crate) u32);

/// A beacon and the nodes from which it draws.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Draw {
    /// Height of the block with the beacon of the first draw.
    pub(crate) height: Height,
    /// The beacon and the root of the roster of the latest draw.
    pub(crate) beacon: Digest,
    pub(crate) roster: Digest,
    /// Node and party of every candidate: those of the first draw, sorted, and then those that
    /// later draws added. A [`CandidateIndex`] is an index into this list.
    pub(crate) nodes: Vec<(PublicKey, PublicKey)>,
    /// Candidates that were barred at the time of the draw. `None` if all replicas are
    /// drawn, because the order of candidates then excludes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) barred: Option<BTreeSet<CandidateIndex>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) redraws: Option<Redraws>,
}

/// What has changed since the first draw of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Redraws {
    /// Height of the latest draw.
    pub(crate) height: Height,
    #[serde(with = "pairs")]
    pub(crate) added: BTreeMap<PublicKey, CandidateIndex>,
    /// The nodes that the latest draw cannot choose, each with the last draw that could.
    #[serde(with = "pairs")]
    pub(crate) left: BTreeMap<CandidateIndex, Height>,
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
        let barred_nodes = roster.barred_nodes();
        let barred = (0..)
            .map(CandidateIndex)
            .zip(&nodes)
            .filter(|(_, (node, _))| barred_nodes.contains(node));
        let barred = scored.then(|| barred.map(|(candidate, _)| candidate).collect());
        Self { height, beacon, roster: root, nodes, barred, redraws: None }
    }

    pub(crate) fn latest_height(&self) -> Height {
        self.redraws.as_ref().map_or(self.height, |redraws| redraws.height)
    }

    pub(crate) fn candidate(&self, node: &PublicKey) -> Option<CandidateIndex> {
        let added = self.redraws.as_ref().map(|redraws| &redraws.added);
        let sorted = &self.nodes[..self.nodes.len() - added.map_or(0, BTreeMap::len)];
        match sorted.binary_search_by_key(node, |(node, _)| *node) {
            Ok(index) => u32::try_from(index).ok().map(CandidateIndex),
            Err(_) => added?.get(node).copied(),
        }
    }

    /// The last draw that could choose a node, unless the latest one can.
    pub(crate) fn left_after(&self, candidate: CandidateIndex) -> Option<Height> {
        self.redraws.as_ref()?.left.get(&candidate).copied()
    }

    /// Whether a roster has the candidates in the same parties. Tasks of all draws share these.
    pub(crate) fn has_parties_of(&self, roster: &Roster) -> bool {
        self.nodes
            .iter()
            .all(|(node, party)| roster.party_of_node(node).is_none_or(|now| now == *party))
    }

    /// Continues with a later beacon and its roster. Every candidate keeps its index.
    pub(crate) fn redraw(&mut self, height: Height, beacon: Digest, root: Digest, roster: &Roster) {
        let previous = self.latest_height();
        let new = roster.nodes().filter(|(node, _)| self.candidate(node).is_none());
        let new: Vec<_> =
            new.filter_map(|(node, _)| Some((*node, roster.party_of_node(node)?))).collect();
        let redraws = self.redraws.get_or_insert_default();
        for (node, party) in new {
            redraws.added.insert(node, CandidateIndex(self.nodes.len() as u32));
            self.nodes.push((node, party));
        }
        let barred_nodes = roster.barred_nodes();
        for (candidate, (node, _)) in (0..).map(CandidateIndex).zip(&self.nodes) {
            if roster.node(node).is_none() || barred_nodes.contains(node) {
                redraws.left.entry(candidate).or_insert(previous);
            } else {
                redraws.left.remove(&candidate);
                if let Some(barred) = &mut self.barred {
                    barred.remove(&candidate);
                }
            }
        }
        redraws.height = height;
        (self.beacon, self.roster) = (beacon, root);
    }
}
