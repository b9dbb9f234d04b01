//! Records of all lies, how far each got, and whether the ledger names the liar.
//!
//! No node can read them. The simulation keeps them, because it sees every message.

use super::duties::TaskId;
use identity::{Digest, PublicKey};
use protocol::{
    Attempt, Cause, CommitBatch, Finding, JobId, OutcomeDigest, RevealBatch, TaskIndex,
    commitment_of,
};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lie {
    Outcome,
    Commits,
    Opening,
}

/// How far a lie got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    /// No home received it: the message was lost, or the home was down.
    NotReceived,
    /// The home that received it is a liar too.
    ToLiar,
    /// The task had ended.
    Late,
    /// An honest home received it in time.
    Received,
}

/// All lies of a run.
#[derive(Default)]
pub(super) struct LieRecords {
    lies: BTreeMap<(PublicKey, TaskId, Lie), Reach>,
    /// The first commitment of each node for each replica.
    commits: BTreeMap<(PublicKey, JobId, TaskIndex, Attempt), Digest>,
    /// The first of these commitments that the home received.
    received: BTreeMap<(PublicKey, JobId, TaskIndex, Attempt), Digest>,
    /// Validators that signed two different rulings, as honest ones noticed.
    contradicted: BTreeSet<(PublicKey, TaskId)>,
}

impl LieRecords {
    /// The lies in a batch of commitments, with their tasks.
    pub(super) fn commits(&mut self, batch: &CommitBatch) -> Vec<(TaskId, Lie)> {
        contradictions(&mut self.commits, batch)
    }

    /// The lies that a home can notice in a batch of commitments. It may not have received the
    /// first one.
    pub(super) fn commits_received(&mut self, batch: &CommitBatch) -> Vec<(TaskId, Lie)> {
        contradictions(&mut self.received, batch)
    }

    /// The lies in a batch of reveals, with their tasks. A reveal that does not open its commitment
    /// counts as one lie, because no home accepts its outcome.
    pub(super) fn reveals(
        &self,
        batch: &RevealBatch,
        right: impl Fn(TaskId) -> OutcomeDigest,
    ) -> Vec<(TaskId, Lie)> {
        let (by, job) = (batch.statement.by, batch.statement.payload.job);
        let mut lies = Vec::new();
        for leaf in &batch.leaves {
            let at = (job, leaf.task);
            let hidden = self.commits.get(&(by, job, leaf.task, leaf.attempt));
            if hidden != Some(&commitment_of(&by, &leaf.salt, &leaf.outcome)) {
                lies.push((at, Lie::Opening));
            } else if leaf.outcome != right(at) {
                lies.push((at, Lie::Outcome));
            }
        }
        lies
    }

    /// Records how far a lie got, unless it got further before.
    pub(super) fn record(&mut self, by: PublicKey, at: TaskId, lie: Lie, reach: Reach) {
        let known = self.lies.entry((by, at, lie)).or_insert(reach);
        *known = (*known).max(reach);
    }

    /// Records that an honest validator noticed two different rulings of this one.
    pub(super) fn contradicted(&mut self, ruling: (PublicKey, TaskId)) {
        self.contradicted.insert(ruling);
    }

    pub(super) fn lies(&self) -> impl Iterator<Item = (PublicKey, TaskId, Lie, Reach)> + '_ {
        self.lies.iter().map(|((by, at, lie), reach)| (*by, *at, *lie, *reach))
    }

    pub(super) fn rulers(&self) -> impl Iterator<Item = &(PublicKey, TaskId)> {
        self.contradicted.iter()
    }
}

fn contradictions(
    known: &mut BTreeMap<(PublicKey, JobId, TaskIndex, Attempt), Digest>,
    batch: &CommitBatch,
) -> Vec<(TaskId, Lie)> {
    let (by, job) = (batch.statement.by, batch.statement.payload.job);
    let mut lies = Vec::new();
    for leaf in &batch.leaves {
        let first = known.entry((by, job, leaf.task, leaf.attempt)).or_insert(leaf.hidden);
        if *first != leaf.hidden {
            lies.push(((job, leaf.task), Lie::Commits));
        }
    }
    lies
}

/// Whether a finding is about this lie. A home accuses a node once for each job, for the first
/// contradiction that it received: if the second of two commitments arrives first, no reveal opens
/// it.
pub(super) fn names(finding: &Finding, by: &PublicKey, (job, task): TaskId, lie: Lie) -> bool {
    finding.node == *by
        && match &finding.cause {
            Cause::Refuted { job: of, task: at } => {
                lie == Lie::Outcome && (*of, *at) == (job, task)
            }
            Cause::Commits { job: of, .. }
            | Cause::Reveals { job: of, .. }
            | Cause::Opening { job: of, .. } => lie != Lie::Outcome && *of == job,
            _ => false,
        }
}
