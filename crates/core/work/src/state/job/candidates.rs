//! The nodes from which a job was drawn.

use super::JobRecord;
use crate::state::CandidateIndex;
use identity::{Digest, PublicKey};
use protocol::{Height, TaskIndex};

impl JobRecord {
    /// Height of the block whose beacon first drew the nodes; `None` while the job waits for its
    /// draw.
    pub fn drawn(&self) -> Option<Height> {
        self.draw.as_ref().map(|draw| draw.height)
    }

    /// Height of the latest draw, if the job was drawn again.
    pub(crate) fn redrawn(&self) -> Option<Height> {
        Some(self.draw.as_ref()?.redraws.as_ref()?.height)
    }

    /// The draw against which the ledger must check a running task; `None` for the first one.
    pub(crate) fn redrawn_for(&self, task: TaskIndex) -> Option<Height> {
        let (draw, attempts) = (self.draw.as_ref()?, self.attempts(task)?);
        let latest = self.redrawn()?;
        if !attempts.candidate_order.is_empty() {
            return attempts.redrawn;
        }
        // A score chose the node, so any draw that has it will do.
        let live = self.live_candidates(task).into_iter();
        Some(live.filter_map(|candidate| draw.left_after(candidate)).min().unwrap_or(latest))
    }

    /// The beacon that draws the nodes.
    pub fn beacon(&self) -> Option<Digest> {
        self.draw.as_ref().map(|draw| draw.beacon)
    }

    /// Root of the roster from which the job was drawn.
    pub(crate) fn roster(&self) -> Option<Digest> {
        self.draw.as_ref().map(|draw| draw.roster)
    }

    pub(crate) fn candidate(&self, node: &PublicKey) -> Option<CandidateIndex> {
        self.draw.as_ref()?.candidate(node)
    }

    pub(crate) fn node(&self, candidate: CandidateIndex) -> PublicKey {
        self.nodes()[candidate.0 as usize].0
    }

    pub(crate) fn party(&self, candidate: CandidateIndex) -> PublicKey {
        self.nodes()[candidate.0 as usize].1
    }

    /// Node and party of every candidate; empty before the draw.
    fn nodes(&self) -> &[(PublicKey, PublicKey)] {
        self.draw.as_ref().map_or(&[], |draw| &draw.nodes)
    }

    /// The nodes that were admitted when the job was last drawn.
    pub(crate) fn drawn_nodes(&self) -> impl Iterator<Item = &PublicKey> {
        let all = (0..).map(CandidateIndex).zip(self.nodes());
        all.filter(|(candidate, _)| !self.has_left(*candidate)).map(|(_, (node, _))| node)
    }

    fn has_left(&self, candidate: CandidateIndex) -> bool {
        self.draw.as_ref().is_some_and(|draw| draw.left_after(candidate).is_some())
    }

    /// All candidates that the draw could choose.
    pub(crate) fn candidates(&self) -> Vec<CandidateIndex> {
        let all = (0..).map(CandidateIndex).take(self.nodes().len());
        all.filter(|candidate| self.is_candidate(*candidate)).collect()
    }

    /// Whether the draw could choose this node.
    pub(crate) fn is_candidate(&self, candidate: CandidateIndex) -> bool {
        let barred = self.draw.as_ref().and_then(|draw| draw.barred.as_ref());
        barred.is_none_or(|barred| !barred.contains(&candidate)) && !self.has_left(candidate)
    }
}
