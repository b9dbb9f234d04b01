//! Audits: owners that did not run a final task run it again. The beacon of the next block chooses
//! the tasks and the auditors, so no executor can know them in advance.

use crate::{
    Ledger,
    jobs::task_key,
    trie::{Expires, Trie},
};
use identity::{Digest, PublicKey, canonical};
use protocol::{Height, JobId, OutcomeDigest, Params, Roster, TaskIndex, Time, draw};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A task that became final in the last block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecentTask {
    /// The id in the statements about it.
    pub(crate) job: JobId,
    pub(crate) task: TaskIndex,
    pub(crate) outcome: OutcomeDigest,
    pub(crate) executors: Vec<PublicKey>,
    pub(crate) tx: Digest,
    /// The standing order to which it was added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) standing: Option<JobId>,
}

/// A final task that auditors must run again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PendingAudit {
    /// The id in the statements about it: see [`protocol::StatementIds`].
    pub job: JobId,
    pub task: TaskIndex,
    /// The transaction that settled the task.
    pub tx: Digest,
    /// Height of the block with that transaction.
    pub settled: Height,
    /// The agreed outcome.
    pub outcome: OutcomeDigest,
    /// Nodes that must run the task again.
    pub auditors: Vec<PublicKey>,
    /// Auditors that found the same outcome.
    pub answered: Vec<PublicKey>,
    /// Until when answers count.
    pub expires: Time,
    /// The standing order to which the task was added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standing: Option<JobId>,
}

/// Pending audits, and the tasks that became final in the last block.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Audits {
    pub(crate) recent: Arc<Vec<RecentTask>>,
    #[serde(rename = "duties")]
    pending: Trie<PendingAudit>,
}

impl Expires for PendingAudit {
    fn expires(&self) -> Time {
        self.expires
    }
}

impl Ledger {
    pub fn pending_audit(&self, job: &JobId, task: TaskIndex) -> Option<&PendingAudit> {
        self.audits.pending(job, task)
    }
}

impl Audits {
    pub(crate) fn pending_audits(&self) -> impl Iterator<Item = &PendingAudit> {
        self.pending.iter().map(|(_, audit)| audit)
    }

    pub(crate) fn pending(&self, job: &JobId, task: TaskIndex) -> Option<&PendingAudit> {
        self.pending.get(&task_key(job, task))
    }

    /// Chooses among the tasks of the previous block with the beacon of this one. Returns the job
    /// of each chosen task.
    pub(crate) fn pick(
        &mut self,
        height: Height,
        time: Time,
        beacon: &Digest,
        roster: &Roster,
        params: &Params,
    ) -> Vec<JobId> {
        let mut picked = Vec::new();
        for recent in std::mem::take(&mut self.recent).iter() {
            let RecentTask { job, task, outcome, ref executors, tx, standing } = *recent;
            if !draw::is_audited(beacon, &job, task, params.audit_per_mille) {
                continue;
            }
            let count = usize::from(params.auditors);
            let auditors = draw::auditors(beacon, (&job, task), roster, executors, count);
            if auditors.is_empty() {
                continue;
            }
            let settled = Height(height.0 - 1);
            let expires = time.after_ms(params.verdict_ms);
            let answered = Vec::new();
            let audit = PendingAudit {
                job,
                task,
                tx,
                settled,
                outcome,
                auditors,
                answered,
                expires,
                standing,
            };
            self.pending.insert(task_key(&job, task), audit);
            picked.push(standing.unwrap_or(job));
        }
        picked
    }

    /// Records that an auditor found the same outcome. Returns true for the first answer.
    pub(crate) fn answer(&mut self, job: &JobId, task: TaskIndex, by: PublicKey) -> bool {
        let key = task_key(job, task);
        let answered = self.pending.update(&key, |audit| {
            audit.answered.push(by);
            (audit.answered.len(), audit.auditors.len())
        });
        let Some((answers, auditors)) = answered else { return false };
        if answers == auditors {
            self.pending.remove(&key);
        }
        answers == 1
    }

    /// Drops audits whose time has passed.
    pub(crate) fn prune(&mut self, time: Time) {
        self.pending.prune(time);
    }

    /// A digest of the whole content.
    pub(crate) fn root(&self) -> Digest {
        let recent = canonical::encode(self.recent.as_ref());
        Digest::of("polity audits", &[&recent, self.pending.root().as_bytes()])
    }
}
