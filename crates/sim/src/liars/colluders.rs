//! Several owners that claim the same wrong outcomes, confirm them as auditors and validators, and
//! waste the validators' time with disputes about jobs whose inputs do not exist.

use super::{Answer, AssignedReplica, Liar, NodeContext, invented};
use identity::{Digest, NetworkId, PublicKey, SecretKey, Signed};
use ledger::PendingAudit;
use objects::{Cid, Codec};
use protocol::{
    Attempt, Block, Claim, CommitBatch, Commitment, Dispute, Job, JobId, Limits, OutcomeDigest,
    Placement, Reveal, RevealBatch, Salt, TaskIndex, Tx, Verification, commitment_of, draw,
};

/// The mark in the outcomes that colluders invent.
pub(super) const MARK: &str = " (as agreed)";
/// The height after which colluders file no more disputes.
const DISPUTES: u64 = 12;

pub(super) struct Colluders;

impl Liar for Colluders {
    fn answer(&self, context: &NodeContext<'_>, replica: &AssignedReplica<'_>) -> Answer {
        let together = |others: Vec<PublicKey>| others.iter().any(|node| context.is_friend(node));
        let lie = replica.task.0.is_multiple_of(2)
            || other_executors(context, replica).is_some_and(together);
        if lie { Answer::Marked(MARK.into()) } else { Answer::Truth }
    }

    fn audits(
        &self,
        _context: &NodeContext<'_>,
        audit: &PendingAudit,
        truth: OutcomeDigest,
    ) -> OutcomeDigest {
        let agreed = invented(audit.job, audit.task, MARK);
        if audit.outcome == agreed { agreed } else { truth }
    }

    fn rulings(
        &self,
        _context: &NodeContext<'_>,
        job: JobId,
        task: TaskIndex,
        _truth: Option<OutcomeDigest>,
    ) -> Vec<Option<OutcomeDigest>> {
        vec![Some(invented(job, task, MARK))]
    }

    /// Files disputes about invented jobs: in every second block with another colluder, otherwise
    /// with a key that belongs to no node.
    fn files(&self, context: &NodeContext<'_>, block: &Block) -> Vec<Tx> {
        let height = block.header.height.0;
        if height > DISPUTES {
            return Vec::new();
        }
        let nobody = SecretKey::from_seed(Digest::of("polity sim nobody", &[]).0);
        let other = if height.is_multiple_of(2) { context.friends.first() } else { Some(&nobody) };
        other.map(|other| about_nothing(context, other, height)).into_iter().collect()
    }
}

/// The other executors that the draw gives, if the beacon is known.
pub(super) fn other_executors(
    context: &NodeContext<'_>,
    replica: &AssignedReplica<'_>,
) -> Option<Vec<PublicKey>> {
    let beacon = context.ledger.beacon_at(replica.drawn)?;
    let roster = context.ledger.roster_at(replica.drawn)?;
    let candidates = draw::candidates(beacon, &replica.job.id(), replica.task, &roster);
    let first = draw::select_executors(&candidates, &[], usize::from(replica.job.verification.k));
    let me = context.key.public();
    Some(first.into_iter().filter(|node| *node != me).collect())
}

/// A dispute about a job whose program and inputs do not exist.
fn about_nothing(context: &NodeContext<'_>, other: &SecretKey, height: u64) -> Tx {
    let me = context.key.public();
    let issued = context.ledger.tip().time;
    let nothing = Cid::of(Codec::Raw, b"nothing");
    let job = Job {
        network: context.network,
        home: me,
        program: nothing,
        table: nothing,
        tasks: 1,
        engine: Digest::default(),
        seed: Digest::default(),
        limits: Limits::default(),
        placement: Placement::Fast,
        verification: Verification { k: 2, n: 2 },
        issued,
        expires: issued.after_ms(300_000),
        nonce: Digest::of("polity sim nothing", &[&me.0, &height.to_be_bytes()]),
        terms: protocol::Scheduling::default(),
        kind: protocol::Kind::Sweep,
        owner: None,
        command: None,
    };
    let id = job.id();
    let mut claims = vec![
        claim(context.network, context.key, id, Attempt(0), " (one)"),
        claim(context.network, other, id, Attempt(1), " (other)"),
    ];
    claims.sort_by_key(Claim::node);
    let order = Signed::new(job, context.network, context.owner);
    let drawn = context.ledger.tip().height;
    let dispute =
        Dispute { order, addition: None, drawn, task: TaskIndex(0), claims, audits: Vec::new() };
    Tx::Dispute(Box::new(Signed::new(dispute, context.network, context.key)))
}

/// A claim about the first task of a job, with valid signatures.
fn claim(network: NetworkId, key: &SecretKey, job: JobId, attempt: Attempt, mark: &str) -> Claim {
    claim_of(network, key, job, TaskIndex(0), attempt, invented(job, TaskIndex(0), mark))
}

/// A claim of this outcome, with valid signatures.
pub(super) fn claim_of(
    network: NetworkId,
    key: &SecretKey,
    job: JobId,
    task: TaskIndex,
    attempt: Attempt,
    outcome: OutcomeDigest,
) -> Claim {
    let salt = Salt([7; 16]);
    let hidden = commitment_of(&key.public(), &salt, &outcome);
    let commits = CommitBatch::sign(job, vec![Commitment { task, attempt, hidden }], network, key);
    let reveal = Reveal { task, attempt, set: Digest::default(), outcome, salt };
    let reveals = RevealBatch::sign(job, vec![reveal], network, key);
    let commit = commits.prove(task, attempt).expect("the batch holds it");
    let reveal = reveals.prove(task, attempt).expect("the batch holds it");
    Claim { commit, reveal }
}
