//! Explains the placement of a task: available nodes with their scores, and the reason for each
//! other node.

use crate::{
    JobRecord, Score, Work,
    state::{Readiness, TaskAttempts},
};
use identity::PublicKey;
use protocol::{Factors, Ineligible, JobId, TaskIndex};
use std::cmp::Reverse;

/// Maximum number of nodes in each list.
const MAX_NODES: usize = 64;

/// An available node and its score.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScoredNode {
    pub node: PublicKey,
    pub score: Score,
}

/// The placement of a task as it is, or as it would be now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlacementView {
    /// Whether a score chooses the node of the first replica; otherwise all replicas are drawn.
    pub scored: bool,
    /// The weight of each factor.
    pub weights: Factors,
    /// The node that the score chose for the first replica.
    pub first: Option<PublicKey>,
    /// Available nodes, the best first.
    pub nodes: Vec<ScoredNode>,
    /// All other nodes, sorted by key.
    pub passed: Vec<(PublicKey, Ineligible)>,
    /// The number of nodes that the two lists leave out.
    pub others: usize,
}

impl Work {
    /// Explains the placement of a task; `None` before the job is drawn.
    pub fn placement(&self, job: &JobId, task: TaskIndex) -> Option<PlacementView> {
        let record = self.job(job)?;
        record.draw.as_ref()?;
        let attempts = record.attempts(task);
        let scale = self.scale(record);
        let (mut nodes, mut passed) = (Vec::new(), Vec::new());
        for node in record.drawn_nodes() {
            match self.unavailable(record, attempts, node) {
                Some(why) => passed.push((*node, why)),
                None => {
                    let score = self.score(record, node, &scale);
                    nodes.push(ScoredNode { node: *node, score });
                }
            }
        }
        nodes.sort_by_key(|scored| Reverse((scored.score.total, Reverse(scored.node))));
        let others = nodes.len().saturating_sub(MAX_NODES) + passed.len().saturating_sub(MAX_NODES);
        nodes.truncate(MAX_NODES);
        passed.truncate(MAX_NODES);
        let first =
            attempts.and_then(|attempts| attempts.first).map(|candidate| record.node(candidate));
        let weights = self.config.weights.factors();
        let scored = self.is_scored(record);
        Some(PlacementView { scored, weights, first, nodes, passed, others })
    }

    fn unavailable(
        &self,
        record: &JobRecord,
        attempts: Option<&TaskAttempts>,
        node: &PublicKey,
    ) -> Option<Ineligible> {
        let skipped = attempts
            .zip(record.candidate(node))
            .and_then(|(attempts, candidate)| attempts.skips.get(&candidate));
        match skipped {
            Some(protocol::draw::SkipReason::Unfit) | None => {}
            Some(reason) => return Some(Ineligible::Skipped { reason: *reason }),
        }
        if let Some(why) = self.ineligibility(record, node) {
            return Some(why);
        }
        match self.readiness_of(record, node) {
            Readiness::Free if attempts.is_none() && self.has_its_share(record, node) => {
                Some(Ineligible::Busy)
            }
            Readiness::Free => None,
            Readiness::Wait if self.workers.is_up(node) => Some(Ineligible::Busy),
            Readiness::Wait if self.workers.is_unconnected(node) => {
                self.unmet_by_profile(record, node)
            }
            Readiness::Wait => Some(Ineligible::Returning),
            Readiness::Stalled => Some(Ineligible::Silent),
            Readiness::Offline => Some(Ineligible::Offline),
        }
    }
}
