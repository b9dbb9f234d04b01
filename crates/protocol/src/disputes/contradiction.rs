//! Contradictions: two signed statements that prove by themselves that their signer lied.

use crate::{
    Addition, Attempt, Batched, Cause, Error, Job, JobId, ProvenCommitment, ProvenLeaf,
    ProvenReveal, TaskIndex, Time, Verdicts, VotePair, commitment_of,
};
use identity::{NetworkId, PublicKey, Sign, Signed};
use serde::{Deserialize, Serialize};

/// The first rules of the ledger under which an accusation about a replica shows its job.
pub const ACCUSED_JOB_RULES: u32 = 8;

/// Two statements of one key that contradict each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Contradiction {
    /// Two commitments for one replica.
    Commits { first: ProvenCommitment, second: ProvenCommitment },
    /// Two different reveals of one replica. Reveals that differ only in the set of commitments do
    /// not contradict each other, because the home may have shown the node two sets.
    Reveals { first: ProvenReveal, second: ProvenReveal },
    /// A reveal that does not open its commitment.
    Opening { commit: ProvenCommitment, reveal: ProvenReveal },
    /// Two different rulings of a validator about one task.
    Verdicts { first: Signed<Verdicts>, second: Signed<Verdicts> },
    /// Two votes of a validator in one view of the engine.
    Votes(VotePair),
}

impl Contradiction {
    /// The job id and the task in the statements of an executor; `None` for those of a validator.
    pub fn task(&self) -> Option<(JobId, TaskIndex)> {
        match self {
            Self::Commits { first: commit, .. } | Self::Opening { commit, .. } => {
                Some((commit.job(), commit.leaf.task))
            }
            Self::Reveals { first, .. } => Some((first.job(), first.leaf.task)),
            Self::Verdicts { .. } | Self::Votes(_) => None,
        }
    }

    /// Checks that one key signed both statements and that they contradict each other. Returns the
    /// key and the offence. The caller has to check that votes and rulings come from a validator.
    ///
    /// # Errors
    /// The first check that fails. The statements then prove nothing.
    pub fn check(&self, network: NetworkId) -> Result<(PublicKey, Cause), Error> {
        match self {
            Self::Commits { first, second } => commits(first, second, network),
            Self::Reveals { first, second } => reveals(first, second, network),
            Self::Opening { commit, reveal } => opening(commit, reveal, network),
            Self::Verdicts { first, second } => verdicts(first, second, network),
            Self::Votes(pair) => {
                let by = pair.check(network)?;
                Ok((by, Cause::Votes { epoch: pair.first.epoch, view: pair.first.view }))
            }
        }
    }
}

fn proves_nothing<T>(reason: &str) -> Result<T, Error> {
    Err(Error::invalid("contradiction", reason))
}

/// Checks that two statements are by one key about one replica, and returns both.
fn replica<S: Batched, L: Serialize, T: Batched, M: Serialize>(
    (first, at): (&ProvenLeaf<S, L>, (TaskIndex, Attempt)),
    (second, other): (&ProvenLeaf<T, M>, (TaskIndex, Attempt)),
    network: NetworkId,
) -> Result<(PublicKey, JobId, TaskIndex, Attempt), Error> {
    first.check(network)?;
    second.check(network)?;
    let same = first.by() == second.by() && first.job() == second.job() && at == other;
    if !same {
        return proves_nothing(
            "the statements have different signers, or are about different replicas",
        );
    }
    let (task, attempt) = at;
    Ok((first.by(), first.job(), task, attempt))
}

fn at_commit(proven: &ProvenCommitment) -> (&ProvenCommitment, (TaskIndex, Attempt)) {
    (proven, (proven.leaf.task, proven.leaf.attempt))
}

fn at_reveal(proven: &ProvenReveal) -> (&ProvenReveal, (TaskIndex, Attempt)) {
    (proven, (proven.leaf.task, proven.leaf.attempt))
}

fn commits(
    first: &ProvenCommitment,
    second: &ProvenCommitment,
    network: NetworkId,
) -> Result<(PublicKey, Cause), Error> {
    let (by, job, task, attempt) = replica(at_commit(first), at_commit(second), network)?;
    if first.leaf.hidden == second.leaf.hidden {
        return proves_nothing("these commitments are the same");
    }
    Ok((by, Cause::Commits { job, task, attempt }))
}

fn reveals(
    first: &ProvenReveal,
    second: &ProvenReveal,
    network: NetworkId,
) -> Result<(PublicKey, Cause), Error> {
    let (by, job, task, attempt) = replica(at_reveal(first), at_reveal(second), network)?;
    if (first.leaf.outcome, first.leaf.salt) == (second.leaf.outcome, second.leaf.salt) {
        return proves_nothing("these reveals have the same outcome and salt");
    }
    Ok((by, Cause::Reveals { job, task, attempt }))
}

fn opening(
    commit: &ProvenCommitment,
    reveal: &ProvenReveal,
    network: NetworkId,
) -> Result<(PublicKey, Cause), Error> {
    let (by, job, task, attempt) = replica(at_commit(commit), at_reveal(reveal), network)?;
    if commitment_of(&by, &reveal.leaf.salt, &reveal.leaf.outcome) == commit.leaf.hidden {
        return proves_nothing("the reveal opens this commitment");
    }
    Ok((by, Cause::Opening { job, task, attempt }))
}

fn verdicts(
    first: &Signed<Verdicts>,
    second: &Signed<Verdicts>,
    network: NetworkId,
) -> Result<(PublicKey, Cause), Error> {
    Verdicts::check(first, network)?;
    Verdicts::check(second, network)?;
    if first.by != second.by {
        return proves_nothing("the verdicts have different signers");
    }
    // A validator that could not run the task at first, and ran it later, does not contradict
    // itself.
    let differs = first.payload.rulings.iter().find(|ruling| {
        let other = second.payload.on(&ruling.job, ruling.task).and_then(|other| other.outcome);
        ruling.outcome.is_some() && other.is_some() && ruling.outcome != other
    });
    match differs {
        Some(ruling) => Ok((first.by, Cause::Verdicts { job: ruling.job, task: ruling.task })),
        None => proves_nothing("these verdicts do not contradict each other"),
    }
}

/// The accusation that a node contradicts itself, signed by the node that accuses. The ledger
/// records a false accusation against the owner of the accuser.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Accusation {
    /// The accused node.
    pub against: PublicKey,
    /// The proof.
    pub contradiction: Contradiction,
    /// When it was signed. The ledger accepts it for as long as a job may last.
    pub issued: Time,
    /// Present for the statements of an executor, from [`ACCUSED_JOB_RULES`] on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<Box<AccusedJob>>,
}

/// The job behind the id in an executor's statements. It shows whether the task has only one right
/// outcome. The id is a hash of these values, so they need no signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccusedJob {
    pub order: Job,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addition: Option<Addition>,
}

impl AccusedJob {
    pub fn statement_id(&self) -> JobId {
        let id = self.order.id();
        self.addition.map_or(id, |addition| addition.id(&id))
    }
}

impl Sign for Accusation {
    const DOMAIN: &'static str = "accusation";
}

impl Accusation {
    /// The proven offence of the accused node.
    ///
    /// # Errors
    /// The reason why nothing is proven.
    pub fn check(&self, network: NetworkId) -> Result<Cause, Error> {
        let (by, cause) = self.contradiction.check(network)?;
        if by == self.against { Ok(cause) } else { proves_nothing("it belongs to another key") }
    }
}
