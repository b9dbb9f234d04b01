//! Remembers what this node committed to until the task is final or its job has expired, so that
//! the node notices when another outcome becomes final.

use super::replicas::Revealed;
use identity::PublicKey;
use protocol::{
    Attempt, Claim, CommitBatch, JobId, Member, OutcomeDigest, Reveal, RevealBatch, Salt,
    TaskIndex, Time, set_digest,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

/// Outcomes that the log holds at most. Beyond it, the log drops the record that expires first.
const MAX_RECORDS: usize = 100_000;

type TaskId = (JobId, TaskIndex);

/// The commitment of this node to the outcome of a task, and its reveal if there was one.
#[derive(Clone)]
pub struct CommitmentRecord {
    pub attempt: Attempt,
    pub outcome: OutcomeDigest,
    pub salt: Salt,
    /// When the job expires.
    pub expires: Time,
    pub commit: Arc<CommitBatch>,
    pub revealed: Option<Arc<Revealed>>,
}

impl CommitmentRecord {
    /// This node's claim for a dispute: its commitment and its reveal. If no home asked for a
    /// reveal, this signs one now, for a set that holds only this node's commitment.
    pub fn claim(
        &self,
        (job, task): TaskId,
        network: identity::NetworkId,
        key: &identity::SecretKey,
    ) -> Option<Claim> {
        let commit = self.commit.prove(task, self.attempt)?;
        if let Some(revealed) = &self.revealed {
            let reveal = revealed.batch.prove(task, self.attempt)?;
            return Some(Claim { commit, reveal });
        }
        let node: PublicKey = key.public();
        let own_commitment = Member { node, attempt: self.attempt, hidden: commit.leaf.hidden };
        let (attempt, outcome, salt) = (self.attempt, self.outcome, self.salt);
        let set = set_digest(&job, task, &[own_commitment]);
        let leaf = Reveal { task, attempt, set, outcome, salt };
        let reveal = RevealBatch::sign(job, vec![leaf], network, key).prove(task, attempt)?;
        Some(Claim { commit, reveal })
    }
}

/// The commitments of this node. They are kept in memory only and lost when the node restarts.
#[derive(Default)]
pub struct CommitmentLog {
    records: Mutex<CommitmentRecords>,
}

#[derive(Default)]
struct CommitmentRecords {
    by_task: BTreeMap<TaskId, CommitmentRecord>,
    by_expiry: BTreeMap<(Time, TaskId), ()>,
}

impl CommitmentLog {
    pub fn insert(&self, task_id: TaskId, record: CommitmentRecord) {
        let mut records = self.lock();
        records.remove(&task_id);
        records.by_expiry.insert((record.expires, task_id), ());
        records.by_task.insert(task_id, record);
        if records.by_task.len() > MAX_RECORDS
            && let Some(((_, first), ())) = records.by_expiry.pop_first()
        {
            records.by_task.remove(&first);
        }
    }

    /// Adds the reveal to the record of a task.
    pub(crate) fn set_revealed(&self, task_id: &TaskId, revealed: &Arc<Revealed>) {
        if let Some(record) = self.lock().by_task.get_mut(task_id) {
            record.revealed = Some(revealed.clone());
        }
    }

    /// Removes and returns the record of a task that is final now.
    pub fn take(&self, task_id: &TaskId) -> Option<CommitmentRecord> {
        self.lock().remove(task_id)
    }

    /// Drops the records of jobs that expired before `time`.
    pub fn prune(&self, time: Time) {
        let mut records = self.lock();
        while let Some(((expires, task_id), ())) = records.by_expiry.pop_first() {
            if expires >= time {
                records.by_expiry.insert((expires, task_id), ());
                return;
            }
            records.by_task.remove(&task_id);
        }
    }

    fn lock(&self) -> MutexGuard<'_, CommitmentRecords> {
        self.records.lock().expect("no thread panics while it holds the lock on the records")
    }
}

impl CommitmentRecords {
    fn remove(&mut self, task_id: &TaskId) -> Option<CommitmentRecord> {
        let record = self.by_task.remove(task_id)?;
        self.by_expiry.remove(&(record.expires, *task_id));
        Some(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::{NetworkId, SecretKey};
    use objects::{Cid, Codec};
    use protocol::{Commitment, commitment_of};

    const TASK: TaskIndex = TaskIndex(3);

    fn job(n: u8) -> JobId {
        JobId(Cid::of(Codec::Raw, &[n]))
    }

    fn record(job: JobId, expires: u64) -> CommitmentRecord {
        let (attempt, salt) = (Attempt(1), Salt([7; 16]));
        let outcome = OutcomeDigest(identity::Digest([9; 32]));
        let key = SecretKey::from_seed([1; 32]);
        let hidden = commitment_of(&key.public(), &salt, &outcome);
        let leaf = Commitment { task: TASK, attempt, hidden };
        let batch = CommitBatch::sign(job, vec![leaf], NetworkId::FOUNDING, &key);
        let (commit, expires) = (Arc::new(batch), Time(expires));
        CommitmentRecord { attempt, outcome, salt, expires, commit, revealed: None }
    }

    #[test]
    fn a_node_that_never_revealed_can_still_claim_its_committed_outcome() {
        let key = SecretKey::from_seed([1; 32]);
        let record = record(job(1), 10);
        let claim = record.claim((job(1), TASK), NetworkId::FOUNDING, &key).unwrap();
        assert_eq!(claim.check(&job(1), TASK, NetworkId::FOUNDING), Ok(record.outcome));
        assert_eq!(claim.node(), key.public());
        assert!(record.claim((job(1), TaskIndex(4)), NetworkId::FOUNDING, &key).is_none());
    }

    #[test]
    fn records_are_removed_when_taken_or_expired() {
        let log = CommitmentLog::default();
        for (n, expires) in [(1, 10), (2, 20), (3, 30)] {
            log.insert((job(n), TASK), record(job(n), expires));
        }
        assert!(log.take(&(job(2), TASK)).is_some());
        assert!(log.take(&(job(2), TASK)).is_none());
        log.prune(Time(11));
        assert!(log.take(&(job(1), TASK)).is_none());
        assert!(log.take(&(job(3), TASK)).is_some());
        assert!(log.lock().by_expiry.is_empty());
    }
}
