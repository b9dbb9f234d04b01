//! Commitments and reveals: executors sign the outcomes of many tasks with one signature.
//!
//! An executor signs the root of an RFC 9162 tree over its leaves. First it commits: each leaf
//! hides an outcome with a salt. The home then shows it the complete set of commitments of a task,
//! with its own among them. Only then does it reveal: each leaf opens one commitment and names that
//! set.

use crate::{
    Attempt, CommitBatch, JobId, OutcomeDigest, RevealBatch, TaskIndex, results::agreement::root_of,
};
use identity::{Digest, NetworkId, PublicKey, SecretKey, Sign, Signed};
use serde::{Deserialize, Serialize};

/// Hides an outcome until it is revealed: 16 bytes, derived from the node's secret key, the job,
/// the task and the attempt, so that a restarted node repeats its commitment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Salt(#[serde(with = "serde_bytes")] pub [u8; 16]);

/// The commitment of a node to an outcome: `H(node ‖ salt ‖ outcome digest)`. It contains the
/// node's key, so that no node can copy the commitment of another one and later open it with that
/// node's salt.
pub fn commitment_of(node: &PublicKey, salt: &Salt, outcome: &OutcomeDigest) -> Digest {
    Digest::of("polity commitment", &[&node.0, &salt.0, outcome.0.as_bytes()])
}

/// A leaf of [`Commits`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "(TaskIndex, Attempt, Digest)", into = "(TaskIndex, Attempt, Digest)")]
pub struct Commitment {
    pub task: TaskIndex,
    pub attempt: Attempt,
    /// [`commitment_of`] the outcome.
    pub hidden: Digest,
}

impl From<(TaskIndex, Attempt, Digest)> for Commitment {
    fn from((task, attempt, hidden): (TaskIndex, Attempt, Digest)) -> Self {
        Self { task, attempt, hidden }
    }
}

impl From<Commitment> for (TaskIndex, Attempt, Digest) {
    fn from(c: Commitment) -> Self {
        (c.task, c.attempt, c.hidden)
    }
}

/// The signed commitment of a node to outcomes of some tasks of a job, which it does not show yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Commits {
    pub job: JobId,
    pub count: u32,
    /// Root of the tree over the canonical bytes of the [`Commitment`]s.
    pub root: Digest,
}

impl Sign for Commits {
    const DOMAIN: &'static str = "commits";
}

impl CommitBatch {
    /// Sorts and signs commitments of one job.
    pub fn sign(
        job: JobId,
        mut leaves: Vec<Commitment>,
        network: NetworkId,
        key: &SecretKey,
    ) -> Self {
        leaves.sort_by_key(|leaf| (leaf.task, leaf.attempt));
        let count =
            u32::try_from(leaves.len()).expect("a batch has at most `limits::BATCH_LEAVES` leaves");
        let statement = Commits { job, count, root: root_of(&leaves) };
        Self { statement: Signed::new(statement, network, key), leaves }
    }
}

impl RevealBatch {
    /// Sorts and signs reveals of one job.
    pub fn sign(job: JobId, mut leaves: Vec<Reveal>, network: NetworkId, key: &SecretKey) -> Self {
        leaves.sort_by_key(|leaf| (leaf.task, leaf.attempt));
        let count =
            u32::try_from(leaves.len()).expect("a batch has at most `limits::BATCH_LEAVES` leaves");
        let statement = Reveals { job, count, root: root_of(&leaves) };
        Self { statement: Signed::new(statement, network, key), leaves }
    }
}

/// A leaf of [`Reveals`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "RevealTuple", into = "RevealTuple")]
pub struct Reveal {
    pub task: TaskIndex,
    pub attempt: Attempt,
    /// [`set_digest`] of the commitments that the home showed the node.
    pub set: Digest,
    pub outcome: OutcomeDigest,
    /// Opens the commitment.
    pub salt: Salt,
}

type RevealTuple = (TaskIndex, Attempt, Digest, OutcomeDigest, Salt);

impl From<RevealTuple> for Reveal {
    fn from((task, attempt, set, outcome, salt): RevealTuple) -> Self {
        Self { task, attempt, set, outcome, salt }
    }
}

impl From<Reveal> for RevealTuple {
    fn from(r: Reveal) -> Self {
        (r.task, r.attempt, r.set, r.outcome, r.salt)
    }
}

/// The signed reveal of a node's outcomes of some tasks of a job.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reveals {
    pub job: JobId,
    pub count: u32,
    /// Root of the tree over the canonical bytes of the [`Reveal`]s.
    pub root: Digest,
}

impl Sign for Reveals {
    const DOMAIN: &'static str = "reveals";
}

/// One commitment in the set of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// The node that committed.
    pub node: PublicKey,
    pub attempt: Attempt,
    /// Its commitment.
    pub hidden: Digest,
}

/// The digest of the set of commitments of one task. `members` must be in the order of their
/// attempts.
pub fn set_digest(job: &JobId, task: TaskIndex, members: &[Member]) -> Digest {
    let mut hasher = identity::Hasher::new("polity set");
    hasher.part(&job.0.to_bytes());
    hasher.part(&task.0.to_be_bytes());
    for member in members {
        hasher.part(&member.node.0);
        hasher.part(&member.attempt.0.to_be_bytes());
        hasher.part(member.hidden.as_bytes());
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commitments_of_two_nodes_to_one_outcome_differ() {
        let (one, other) = (PublicKey([1; 32]), PublicKey([2; 32]));
        let (salt, outcome) = (Salt([3; 16]), OutcomeDigest(Digest([4; 32])));
        assert_ne!(commitment_of(&one, &salt, &outcome), commitment_of(&other, &salt, &outcome));
    }
}
