//! Disputes about the outcome of a task, and the verdicts of the validators, which run the task
//! again.
//!
//! A dispute alone proves no node guilty, even if most replicas agree. Validators run the task
//! again, outside the consensus path and within the job's fuel limit, and sign the outcome that
//! they find. Equal findings of a quorum are the verdict, which refutes every node that claimed
//! another outcome. So a verdict deserves the same trust as the ledger.

use crate::{
    Addition, Agreements, Certificate, Error, Height, Job, JobId, OutcomeDigest, ProvenCommitment,
    ProvenReveal, ProvenValidators, StatementIds, TaskIndex, commitment_of, limits,
};
use identity::{Digest, Immediate, NetworkId, PublicKey, Sign, Signed};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The first rules under which only its home disputes a task that is not final, any member disputes
/// a final one whatever its limits, and an undecided dispute leads to no sanction.
pub const VERDICT_RULES: u32 = 9;

/// The id of the dispute about a task. A task has one dispute at most.
pub fn dispute_id(job: &JobId, task: TaskIndex) -> Digest {
    Digest::of("polity dispute", &[&job.0.to_bytes(), &task.0.to_be_bytes()])
}

/// The earlier name of [`dispute_id`].
#[deprecated(note = "use `dispute_id`")]
pub fn dispute_name(job: &JobId, task: TaskIndex) -> Digest {
    dispute_id(job, task)
}

/// The outcome that a node claims for a replica: its commitment, and the reveal that opens it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Claim {
    pub commit: ProvenCommitment,
    pub reveal: ProvenReveal,
}

impl Claim {
    /// The node that makes the claim.
    pub fn node(&self) -> PublicKey {
        self.commit.by()
    }

    /// Checks both statements, that one key signed them about one replica of this task, and that
    /// the reveal opens the commitment. Returns the claimed outcome.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(
        &self,
        job: &JobId,
        task: TaskIndex,
        network: NetworkId,
    ) -> Result<OutcomeDigest, Error> {
        let Self { commit, reveal } = self;
        commit.check(network)?;
        reveal.check(network)?;
        let same = commit.by() == reveal.by()
            && commit.job() == *job
            && reveal.job() == *job
            && commit.leaf.task == task
            && reveal.leaf.task == task
            && commit.leaf.attempt == reveal.leaf.attempt;
        if !same {
            return Err(Error::invalid("claim", "its statements are about different replicas"));
        }
        if commitment_of(&commit.by(), &reveal.leaf.salt, &reveal.leaf.outcome)
            != commit.leaf.hidden
        {
            return Err(Error::invalid("claim", "the reveal does not open the commitment"));
        }
        Ok(reveal.leaf.outcome)
    }
}

/// The outcome that an auditor found when it ran a final task again. The audit draw chose the
/// auditor, or the auditor files a dispute with this outcome itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Audit {
    pub job: JobId,
    pub task: TaskIndex,
    pub outcome: OutcomeDigest,
}

impl Sign for Audit {
    const DOMAIN: &'static str = "audit";
}

/// Different outcomes of one task by different keys. Signed by the node that files it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Dispute {
    /// The job, signed by its submitter.
    pub order: Signed<Job>,
    /// The addition to a standing order that the task belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addition: Option<Addition>,
    /// Height of the block whose beacon drew the executors.
    pub drawn: Height,
    pub task: TaskIndex,
    /// Claims of executors, sorted by node, one for each node.
    pub claims: Vec<Claim>,
    /// Outcomes that auditors found, sorted by node, one for each node.
    pub audits: Vec<Signed<Audit>>,
}

impl Sign for Dispute {
    const DOMAIN: &'static str = "dispute";
}

/// What the nodes of a dispute claim.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claimed {
    /// Executors and their outcomes.
    pub executors: BTreeMap<PublicKey, OutcomeDigest>,
    /// Auditors and their outcomes.
    pub auditors: BTreeMap<PublicKey, OutcomeDigest>,
}

impl Claimed {
    /// All nodes with their claims. A node that is both executor and auditor comes twice.
    pub fn all(&self) -> impl Iterator<Item = (PublicKey, OutcomeDigest)> + '_ {
        self.executors.iter().chain(&self.auditors).map(|(node, outcome)| (*node, *outcome))
    }
}

impl Dispute {
    /// The claims of an agreed task's executors. The filer adds a claim or an audit that differs.
    pub fn of(agreements: &Agreements, task: TaskIndex) -> Self {
        let order = agreements.order.clone();
        let addition = agreements.addition_of(task);
        let claims = agreements.claims(task);
        Self { order, addition, drawn: agreements.drawn, task, claims, audits: Vec::new() }
    }

    /// The id that the claims and the rulings name: that of the job, or of the addition to it.
    pub fn statement_id(&self) -> JobId {
        let order = self.order.payload.id();
        self.addition.map_or(order, |addition| addition.id(&order))
    }

    /// Checks everything that does not need the ledger's state: signatures, openings, that the
    /// claims are about this task, and that they differ.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(dispute: &Signed<Self>, network: NetworkId) -> Result<Claimed, Error> {
        dispute.check(network)?;
        dispute.payload.check_claims(network)
    }

    /// As [`Self::check`], without the signature of the node that files the dispute.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check_claims(&self, network: NetworkId) -> Result<Claimed, Error> {
        let wrong = |reason: &str| Err(Error::invalid("dispute", reason));
        Job::check(&self.order, network)?;
        let is_addition = self.addition.is_some();
        let comes_before = self.addition.is_some_and(|addition| {
            addition.first > self.task || !self.order.payload.is_added(addition.first)
        });
        if !self.order.payload.may_have(self.task)
            || is_addition != self.order.payload.is_added(self.task)
            || comes_before
        {
            return wrong("the job has no such task");
        }
        if let Some(addition) = &self.addition {
            addition.check_by(self.order.payload.id(), network, &mut Immediate)?;
        }
        let many = usize::from(limits::REPLICAS);
        if self.claims.len() > many || self.audits.len() > many {
            return wrong("more claims than a task can have");
        }
        let nodes: Vec<_> = self.claims.iter().map(Claim::node).collect();
        let auditors: Vec<_> = self.audits.iter().map(|audit| audit.by).collect();
        if !is_sorted(&nodes) || !is_sorted(&auditors) {
            return wrong("claims repeat, or are out of order");
        }
        let id = self.statement_id();
        let mut claimed = Claimed::default();
        for claim in &self.claims {
            let outcome = claim.check(&id, self.task, network)?;
            claimed.executors.insert(claim.node(), outcome);
        }
        for audit in &self.audits {
            audit.check(network)?;
            if audit.payload.job != id || audit.payload.task != self.task {
                return wrong("an audit is about another task");
            }
            claimed.auditors.insert(audit.by, audit.payload.outcome);
        }
        let different: BTreeSet<_> = claimed.all().map(|(_, outcome)| outcome).collect();
        if different.len() < 2 { wrong("nobody disagrees") } else { Ok(claimed) }
    }
}

fn is_sorted(nodes: &[PublicKey]) -> bool {
    nodes.windows(2).all(|pair| pair[0] < pair[1])
}

/// The outcome that a validator found when it ran a disputed task again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "RulingTuple", into = "RulingTuple")]
pub struct Ruling {
    pub job: JobId,
    pub task: TaskIndex,
    /// None if the validator could not run the task, for instance because inputs were missing.
    pub outcome: Option<OutcomeDigest>,
}

type RulingTuple = (JobId, TaskIndex, Option<OutcomeDigest>);

impl From<RulingTuple> for Ruling {
    fn from((job, task, outcome): RulingTuple) -> Self {
        Self { job, task, outcome }
    }
}

impl From<Ruling> for RulingTuple {
    fn from(r: Ruling) -> Self {
        (r.job, r.task, r.outcome)
    }
}

/// Rulings of one validator under one signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Verdicts {
    /// The rulings, sorted by job and task, all different.
    pub rulings: Vec<Ruling>,
}

impl Sign for Verdicts {
    const DOMAIN: &'static str = "verdicts";
}

impl Verdicts {
    /// Sorts and signs rulings.
    pub fn sign(
        mut rulings: Vec<Ruling>,
        network: NetworkId,
        key: &identity::SecretKey,
    ) -> Signed<Self> {
        rulings.sort_by_key(|ruling| (ruling.job, ruling.task));
        Signed::new(Self { rulings }, network, key)
    }

    /// Checks signature, bounds and order.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn check(verdicts: &Signed<Self>, network: NetworkId) -> Result<(), Error> {
        verdicts.check(network)?;
        let rulings = &verdicts.payload.rulings;
        let key = |ruling: &Ruling| (ruling.job, ruling.task);
        let sorted = rulings.windows(2).all(|pair| key(&pair[0]) < key(&pair[1]));
        if sorted && (1..=limits::RULINGS).contains(&rulings.len()) {
            Ok(())
        } else {
            Err(Error::invalid("verdicts", "none, too many, repeated or out of order"))
        }
    }

    /// The ruling about a task, if there is one.
    pub fn on(&self, job: &JobId, task: TaskIndex) -> Option<&Ruling> {
        let key = |ruling: &Ruling| (ruling.job, ruling.task);
        let found = self.rulings.binary_search_by_key(&(*job, task), key).ok()?;
        self.rulings.get(found)
    }
}

/// The outcome that a quorum of validators found for each task of a job. The caller gives the epoch
/// whose validators decided about a task: those of another one may have found another outcome
/// before they handed over.
///
/// # Errors
/// If a verdict is invalid, or not signed by a validator.
pub(crate) fn verdicts_of<'a>(
    verdicts: impl IntoIterator<Item = &'a Signed<Verdicts>>,
    ids: &StatementIds,
    network: NetworkId,
    validators: &ProvenValidators,
    epoch_of: &dyn Fn(TaskIndex) -> u64,
) -> Result<BTreeMap<TaskIndex, OutcomeDigest>, Error> {
    let mut found: BTreeMap<(TaskIndex, OutcomeDigest), BTreeSet<PublicKey>> = BTreeMap::new();
    for verdict in verdicts {
        Verdicts::check(verdict, network)?;
        if !validators.contains(&verdict.by) {
            return Err(Error::invalid("verdicts", "not signed by a validator"));
        }
        let of_job = |ruling: &&Ruling| ids.get(ruling.task) == Some(ruling.job);
        for ruling in verdict.payload.rulings.iter().filter(of_job) {
            if let Some(outcome) = ruling.outcome {
                found.entry((ruling.task, outcome)).or_default().insert(verdict.by);
            }
        }
    }
    let is_quorum = |((task, _), signers): &((TaskIndex, OutcomeDigest), BTreeSet<PublicKey>)| {
        let epoch = usize::try_from(epoch_of(*task)).ok();
        epoch.and_then(|epoch| validators.epochs().get(epoch)).is_some_and(|validators| {
            let signed = validators.iter().filter(|validator| signers.contains(validator)).count();
            signed >= Certificate::quorum(validators.len())
        })
    };
    Ok(found.into_iter().filter(is_quorum).map(|(key, _)| key).collect())
}
