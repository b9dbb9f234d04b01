//! The compact encoding of receipt files, which leaves out every value that a reader can compute.
//!
//! A receipt repeats much of its content: a reveal contains the digest of an outcome that is in the
//! file too, a commitment is a digest of that, a set is a digest of commitments, and transactions
//! share batches. The reader computes all of these, so a task takes some 200 bytes. A value that
//! differs from the computed one is written to the file. So every receipt can be encoded, even an
//! invalid one.
//!
//! The long lists of a file are read and written item by item (decision 95).

mod computed;
mod pack;
#[cfg(test)]
mod tests;
mod unpack;

pub(crate) use pack::{Packer, PartIndex, pack};
pub(crate) use unpack::{unpack, unpack_abridged, unpack_without_parts};

use crate::{
    Addition, Admission, Attempt, Axis, Common, Contest, End, Finality, Genesis, HandOver, Header,
    Height, HomeSignature, Job, JobId, JobTables, KeyChange, MembershipProof, NotAgreed,
    OutcomeDigest, RevealBatch, Ruled, Salt, Seal, StatementIds, TaskIndex, TaskTable,
    UnrecordedPart, Verdicts, draw::Skip, merkle::Inclusion,
};
use identity::{Digest, PublicKey, Signature, Signed};
use objects::Cid;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The fields of [`Packed`] that grow with the tasks, in the order of their encoding.
const LONG_LISTS: [&str; 4] = ["parts", "commits", "reveals", "outcomes"];

/// A receipt as it is stored in its file.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Packed {
    genesis: Genesis,
    order: Signed<Job>,
    /// Every CID in the receipt except for those in `common`, in the order of its first use.
    cids: Vec<Cid>,
    args: Vec<String>,
    tasks: Vec<PackedTask>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    axes: Vec<Axis>,
    #[serde(default, skip_serializing_if = "Common::is_empty")]
    common: Common,
    /// The tables that were added to a standing order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    added: Vec<TaskTable>,
    vouchers: Vec<Signed<Admission>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    membership: Option<MembershipProof>,
    outcomes: Vec<PackedOutcome>,
    /// Every batch, in the order of its first use.
    commits: Vec<PackedBatch<PackedCommitment>>,
    reveals: Vec<PackedBatch<PackedReveal>>,
    parts: Vec<PackedPart>,
    unsettled: Vec<(TaskIndex, NotAgreed)>,
    dissent: Vec<RevealBatch>,
    ruled: Vec<Ruled>,
    verdicts: Vec<Signed<Verdicts>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    hand_overs: Vec<HandOver>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    key_changes: Vec<Signed<KeyChange>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unrecorded: Vec<UnrecordedPart>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    contests: Vec<Contest>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    colocated: Vec<[PublicKey; 2]>,
    seal: Signed<Seal>,
}

/// An index into [`Packed::cids`].
type CidIndex = u32;

/// A file: its name (none if it is the task's), its content, its size.
type PackedFile = (Option<String>, CidIndex, u64);

/// Name, inputs, stdin, parameters.
#[derive(Serialize, Deserialize)]
struct PackedTask(String, Vec<PackedFile>, Option<CidIndex>, Vec<(String, String)>);

#[derive(Serialize, Deserialize)]
struct PackedOutcome {
    /// None if it is that of the receipt, or of the addition that the task belongs to.
    #[serde(rename = "j", default, skip_serializing_if = "Option::is_none")]
    job: Option<JobId>,
    /// None if it is the engine that the job names.
    #[serde(rename = "f", default, skip_serializing_if = "Option::is_none")]
    fingerprint: Option<Digest>,
    /// Task, end, fuel, outputs, stdout, stderr.
    #[serde(rename = "o")]
    content: (TaskIndex, End, u64, Vec<PackedFile>, CidIndex, CidIndex),
    #[serde(rename = "l", default, skip_serializing_if = "Option::is_none")]
    logs: Option<Vec<String>>,
}

/// Job, leaf count and root (each none if the reader can compute it); signer; signature; leaves.
#[derive(Serialize, Deserialize)]
struct PackedBatch<L>(Option<JobId>, Option<u32>, Option<Digest>, PublicKey, Signature, Vec<L>);

/// Task, attempt and digest of a commitment. The digest is none if a reveal opens the commitment.
type PackedCommitment = (TaskIndex, Attempt, Option<Digest>);
/// Task, attempt, salt, outcome and set of a reveal. Outcome and set are none if they are those of
/// the task.
type PackedReveal = (TaskIndex, Attempt, Salt, Option<OutcomeDigest>, Option<Digest>);

#[derive(Serialize, Deserialize)]
struct PackedPart {
    /// None if it is that of the receipt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    order: Option<Signed<Job>>,
    /// None if they are those that its tasks belong to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    additions: Option<Vec<Addition>>,
    drawn: Height,
    commits: Vec<u32>,
    reveals: Vec<u32>,
    tasks: Vec<PackedAgreed>,
    /// The executors that the home chose by score, each with the indexes of its entries in `tasks`;
    /// sorted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    firsts: Vec<(PublicKey, Vec<u32>)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    home: Option<HomeSignature>,
    header: Header,
    inclusion: Inclusion,
    finality: Finality,
}

/// Task; outcome (none if it is the one in the file); sets; skips; whether it rests on a verdict.
#[derive(Serialize, Deserialize)]
struct PackedAgreed(TaskIndex, Option<OutcomeDigest>, Vec<Vec<Attempt>>, Vec<Skip>, bool);

/// What the order and the tables of a receipt say about the statements in it.
struct JobIds {
    job: JobId,
    additions: Vec<Addition>,
    /// None if the tables are not those of a valid receipt.
    statements: Option<StatementIds>,
}

impl JobIds {
    fn new(order: &Job, tables: &JobTables<'_>) -> Self {
        let job = order.id();
        let additions = tables.additions(order);
        let statements = StatementIds::new(order, &job, &additions);
        Self { job, additions, statements }
    }

    /// The id in statements about a task.
    fn of_task(&self, task: TaskIndex) -> JobId {
        self.statements.as_ref().and_then(|ids| ids.get(task)).unwrap_or(self.job)
    }

    /// The id in a statement about these tasks.
    fn of_tasks(&self, mut tasks: impl Iterator<Item = TaskIndex>) -> JobId {
        tasks.next().map_or(self.job, |task| self.of_task(task))
    }

    /// The additions that these tasks belong to.
    fn additions_of(&self, tasks: impl Iterator<Item = TaskIndex>) -> Vec<Addition> {
        let after = |task| self.additions.partition_point(|addition| addition.first <= task);
        let used: BTreeSet<_> = tasks.filter_map(|task| after(task).checked_sub(1)).collect();
        used.into_iter().map(|at| self.additions[at]).collect()
    }
}
