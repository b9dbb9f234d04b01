//! Disputes: the claims about a task, the rulings of the validators, and the result.

use crate::{Account, Ledger, Quota, hashed::Rooted};
use identity::{Digest, PublicKey, canonical};
use protocol::{Certificate, Height, JobId, OutcomeDigest, TaskIndex, Time, VERDICT_RULES};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

/// The status of a dispute.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum DisputeStatus {
    /// Validators are running the task again.
    Open,
    /// A quorum of validators found the same outcome.
    Decided {
        outcome: OutcomeDigest,
        /// Height of the block with the ruling that completed the quorum.
        height: Height,
    },
    /// The validators could not decide. No owner is sanctioned for its claims.
    Undecided {
        /// Height of the block that ended the dispute.
        height: Height,
    },
}

/// The dispute about one task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DisputeRecord {
    /// The id in the statements about the task: see [`protocol::StatementIds`].
    pub job: JobId,
    pub task: TaskIndex,
    /// The home of the job.
    pub home: PublicKey,
    /// The owner of the node that filed the dispute first.
    pub filer: PublicKey,
    /// The node that filed the dispute first.
    pub filed_by: PublicKey,
    /// Height of the block with the first filing.
    pub opened: Height,
    /// Until when validators can rule.
    pub deadline: Time,
    /// When the job expires. This record stays until the task can no longer be disputed.
    pub expires: Time,
    /// The first claim of each node, in the order in which they arrived.
    pub claims: Vec<(PublicKey, OutcomeDigest)>,
    /// The ruling of each validator.
    pub rulings: Vec<(PublicKey, Option<OutcomeDigest>)>,
    pub status: DisputeStatus,
    /// The transactions that filed the dispute, and the heights of their blocks.
    pub txs: Vec<(Digest, Height)>,
    /// Whether the task was final before the dispute was filed.
    pub after_final: bool,
    /// The standing order to which the task was added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standing: Option<JobId>,
    /// The node and the owner that opened each earlier, undecided dispute about the task.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_filers: Vec<(PublicKey, PublicKey)>,
}

impl DisputeRecord {
    /// Whether the dispute still waits for rulings.
    pub fn is_open(&self) -> bool {
        self.status == DisputeStatus::Open
    }

    /// The outcome that the validators found, if they decided.
    pub fn outcome(&self) -> Option<OutcomeDigest> {
        match self.status {
            DisputeStatus::Decided { outcome, .. } => Some(outcome),
            DisputeStatus::Open | DisputeStatus::Undecided { .. } => None,
        }
    }

    /// Whether validators have judged, or will judge, a claim of this node.
    pub fn covers(&self, node: &PublicKey) -> bool {
        let is_undecided = matches!(self.status, DisputeStatus::Undecided { .. });
        !is_undecided && self.claims.iter().any(|(claimant, _)| claimant == node)
    }

    /// All nodes that claimed or found another outcome than `found`: first claimants, then
    /// validators.
    pub fn refuted_nodes(&self, found: OutcomeDigest) -> Vec<PublicKey> {
        let claims = self.claims.iter().filter(|(_, outcome)| *outcome != found);
        let rulings = self.rulings.iter().filter(|(_, o)| o.is_some_and(|o| o != found));
        let mut others: Vec<_> = claims.map(|(node, _)| *node).collect();
        for (validator, _) in rulings {
            if !others.contains(validator) {
                others.push(*validator);
            }
        }
        others
    }

    /// Whether an honest validator gave the task up. Missing rulings do not count.
    pub(crate) fn is_not_runnable(&self, validators: usize) -> bool {
        let tolerated = Certificate::tolerated_faults(validators);
        self.rulings.iter().filter(|(_, outcome)| outcome.is_none()).count() > tolerated
    }

    /// The outcome that a quorum of `validators` found, if there is one. `Err` if no quorum is
    /// possible any more.
    pub(crate) fn count(&self, validators: usize) -> Result<Option<OutcomeDigest>, NoQuorum> {
        let mut found: BTreeMap<OutcomeDigest, usize> = BTreeMap::new();
        for outcome in self.rulings.iter().filter_map(|(_, outcome)| *outcome) {
            *found.entry(outcome).or_default() += 1;
        }
        let quorum = Certificate::quorum(validators);
        let most = found.into_iter().max_by_key(|(_, signers)| *signers);
        match most {
            Some((outcome, signers)) if signers >= quorum => Ok(Some(outcome)),
            most => {
                let silent = validators.saturating_sub(self.rulings.len());
                let can = most.map_or(0, |(_, signers)| signers) + silent >= quorum;
                if can { Ok(None) } else { Err(NoQuorum) }
            }
        }
    }
}

impl Ledger {
    /// The earliest expiry of a job whose final tasks can be disputed at `time`. A task that became
    /// final just before the expiry still leaves its auditors their time.
    pub(crate) fn oldest_disputable(&self, time: Time) -> Time {
        let grace_ms = if self.rules() < VERDICT_RULES { 0 } else { self.params.verdict_ms };
        Time(time.0.saturating_sub(grace_ms))
    }

    /// Each account has its own limit of open disputes, and its own share of the validators' time.
    pub fn account_of_filer(&self, record: &DisputeRecord) -> Account {
        self.account_of_node(&record.filed_by, &record.filer)
    }

    pub(crate) fn is_filed_by_home(&self, record: &DisputeRecord) -> bool {
        !self.roster.is_temporary(&record.filed_by)
            && self.owner_ever(&record.home).is_ok_and(|owner| owner == record.filer)
    }

    /// Charges a filer for a task of its own that validators gave up. This is not a sanction,
    /// because one liar makes an honest home file such a task. Once the quota is used up, the
    /// filer's other tasks stop waiting for their verdicts.
    pub(crate) fn charge_unfinished(&mut self, job: &JobId, task: TaskIndex, time: Time) {
        let own = self.disputes.get(job, task).filter(|record| self.is_filed_by_home(record));
        let Some(filer) = own.map(|record| record.filer) else { return };
        let is_paid = self.charge(self.account(&filer), &[(Quota::Unfinished, 1)], time).is_ok();
        if is_paid && self.quota_left(&filer, &filer, Quota::Unfinished) > 0 {
            return;
        }
        for record in self.disputes.records.values_mut() {
            if record.is_open() && !record.after_final && record.filer == filer {
                Arc::make_mut(record).deadline = time;
            }
        }
    }
}

/// No quorum is possible any more.
#[derive(Debug)]
pub(crate) struct NoQuorum;

/// All disputes about jobs that have not expired. About 500 bytes each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Disputes {
    records: BTreeMap<String, Arc<DisputeRecord>>,
}

/// The keys are text because this map is part of a snapshot, and DAG-CBOR maps have text keys.
fn key(job: &JobId, task: TaskIndex) -> String {
    format!("{job}/{:08x}", task.0)
}

impl Disputes {
    pub(crate) fn get(&self, job: &JobId, task: TaskIndex) -> Option<&DisputeRecord> {
        // Every agreed task is looked up, and its key costs more than the search.
        if self.records.is_empty() {
            return None;
        }
        self.records.get(&key(job, task)).map(Arc::as_ref)
    }

    pub(crate) fn get_mut(&mut self, job: &JobId, task: TaskIndex) -> Option<&mut DisputeRecord> {
        self.records.get_mut(&key(job, task)).map(Arc::make_mut)
    }

    pub(crate) fn insert(&mut self, record: DisputeRecord) {
        self.records.insert(key(&record.job, record.task), Arc::new(record));
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &DisputeRecord> {
        self.records.values().map(Arc::as_ref)
    }

    pub(crate) fn open(&self) -> impl Iterator<Item = &DisputeRecord> {
        self.iter().filter(|record| record.is_open())
    }

    /// Open disputes whose deadline has passed.
    pub(crate) fn overdue(&self, time: Time) -> Vec<(JobId, TaskIndex)> {
        let overdue = |record: &&DisputeRecord| record.is_open() && record.deadline < time;
        self.iter().filter(overdue).map(|record| (record.job, record.task)).collect()
    }

    /// Moves the deadlines back with the block time, so that validators keep the same remaining
    /// time.
    pub(crate) fn go_back(&mut self, back_ms: u64) {
        for record in self.records.values_mut().filter(|record| record.is_open()) {
            let deadline = Time(record.deadline.0.saturating_sub(back_ms));
            Arc::make_mut(record).deadline = deadline;
        }
    }

    /// Drops disputes about jobs that expired before `time`, except for open ones.
    pub(crate) fn prune(&mut self, time: Time) {
        self.records.retain(|_, record| record.is_open() || record.expires >= time);
    }

    /// Whether [`Self::prune`] would drop anything.
    pub(crate) fn is_stale(&self, time: Time) -> bool {
        self.iter().any(|record| !record.is_open() && record.expires < time)
    }
}

impl Rooted for Disputes {
    fn root(&self) -> Digest {
        Digest::of("polity disputes", &[&canonical::encode(&self.records)])
    }
}
