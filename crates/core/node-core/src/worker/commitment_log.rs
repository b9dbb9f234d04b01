//! Remembers what this node committed to until the task is final or its job has expired, so that
//! the node notices when another outcome becomes final.
//!
//! No job waits for the disk: the log is saved from time to time, and when the node stops.

use anyhow::{Context, ensure};
use concurrency::block_in_place;
use disk::{Disk, RealDisk, if_present};
use identity::{Digest, PublicKey, canonical};
use protocol::{
    Attempt, Claim, CommitBatch, Commitment, Height, JobId, Member, OutcomeDigest, Reveal,
    RevealBatch, Salt, TaskIndex, Time, commitment_of, set_digest,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, Instant},
};

/// Outcomes that the log holds at most. Beyond it, the log drops the record that expires first.
const MAX_RECORDS: usize = 100_000;
const MIN_SAVE_PAUSE: Duration = Duration::from_secs(10);
/// The pause after a save is at least this many times as long as the save.
const SAVE_PAUSE_FACTOR: u32 = 200;
/// Unchanged records are saved again after this many blocks, which a restart then need not read.
const SAVE_BLOCKS: u64 = 1_000;
/// Names the format, too. A damaged record would make the node contradict its own commitment.
const CHECKSUM_TAG: &str = "polity commitments 1";

type TaskId = (JobId, TaskIndex);
/// The content of the file after its checksum: the checked height, and the records.
type Saved = (Height, Vec<(TaskId, CommitmentRecord)>);

/// The commitment of this node to the outcome of a task.
#[derive(Clone, Serialize, Deserialize)]
pub struct CommitmentRecord {
    pub attempt: Attempt,
    pub outcome: OutcomeDigest,
    pub salt: Salt,
    /// When the job expires.
    pub expires: Time,
}

impl CommitmentRecord {
    /// This node's claim for a dispute. It signs the same commitment again, and a reveal for a set
    /// that holds only that commitment. Neither contradicts the node's earlier statements.
    pub fn claim(
        &self,
        (job, task): TaskId,
        network: identity::NetworkId,
        key: &identity::SecretKey,
    ) -> Option<Claim> {
        let Self { attempt, outcome, salt, .. } = *self;
        let node = key.public();
        let hidden = commitment_of(&node, &salt, &outcome);
        let leaf = Commitment { task, attempt, hidden };
        let commit = CommitBatch::sign(job, vec![leaf], network, key).prove(task, attempt)?;
        let set = set_digest(&job, task, &[Member { node, attempt, hidden }]);
        let leaf = Reveal { task, attempt, set, outcome, salt };
        let reveal = RevealBatch::sign(job, vec![leaf], network, key).prove(task, attempt)?;
        Some(Claim { commit, reveal })
    }
}

/// The commitments of this node.
#[derive(Default)]
pub struct CommitmentLog {
    records: Mutex<CommitmentRecords>,
}

#[derive(Default)]
struct CommitmentRecords {
    by_task: BTreeMap<TaskId, CommitmentRecord>,
    by_expiry: BTreeMap<(Time, TaskId), ()>,
    checked_height: Height,
    is_changed: bool,
}

/// Saves a log, for the last time when it is dropped.
struct LogFile {
    log: Arc<CommitmentLog>,
    dir: PathBuf,
    name: String,
}

impl CommitmentLog {
    /// Reads the log of `node`, whose ledger ends at `head`. Also returns the task that saves it.
    pub fn open(
        dir: PathBuf,
        node: PublicKey,
        head: Height,
    ) -> (Arc<Self>, impl Future<Output = anyhow::Result<()>> + Send) {
        let name = format!("commitments-{node}");
        let saved = read(&dir.join(&name)).unwrap_or_else(|error| {
            tracing::warn!(file = %name, %error, "the node starts without its earlier commitments");
            None
        });
        let (checked_height, records) = saved.unwrap_or((head, Vec::new()));
        let log = Arc::new(Self::default());
        // A recovery of the ledger can drop blocks.
        log.lock().checked_height = checked_height.min(head);
        for (task_id, record) in records {
            log.insert(task_id, record);
        }
        (log.clone(), LogFile { log, dir, name }.save_periodically())
    }

    /// The last block that was compared with the records.
    pub fn checked_height(&self) -> Height {
        self.lock().checked_height
    }

    pub fn insert(&self, task_id: TaskId, record: CommitmentRecord) {
        let mut records = self.lock();
        records.remove(&task_id);
        records.is_changed = true;
        records.by_expiry.insert((record.expires, task_id), ());
        records.by_task.insert(task_id, record);
        if records.by_task.len() > MAX_RECORDS
            && let Some(((_, first), ())) = records.by_expiry.pop_first()
        {
            records.by_task.remove(&first);
        }
    }

    /// Removes and returns the record of a task that is final now.
    pub fn take(&self, task_id: &TaskId) -> Option<CommitmentRecord> {
        self.lock().remove(task_id)
    }

    /// Notes that a block was compared, and drops the records of jobs that expired before its time.
    pub fn mark_checked(&self, height: Height, time: Time) {
        let mut records = self.lock();
        records.checked_height = height;
        records.is_changed |= height.0.is_multiple_of(SAVE_BLOCKS);
        while let Some(((expires, task_id), ())) = records.by_expiry.pop_first() {
            if expires >= time {
                records.by_expiry.insert((expires, task_id), ());
                return;
            }
            records.remove(&task_id);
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
        self.is_changed = true;
        Some(record)
    }
}

impl LogFile {
    async fn save_periodically(self) -> anyhow::Result<()> {
        let mut pause = MIN_SAVE_PAUSE;
        loop {
            tokio::time::sleep(pause).await;
            let began = Instant::now();
            if self.log.lock().is_changed {
                block_in_place(|| self.save());
            }
            pause = MIN_SAVE_PAUSE.max(began.elapsed() * SAVE_PAUSE_FACTOR);
        }
    }

    fn save(&self) {
        let mut records = self.log.lock();
        records.is_changed = false;
        let saved: Saved = (records.checked_height, records.by_task.clone().into_iter().collect());
        drop(records);
        let written = if saved.1.is_empty() {
            if_present(RealDisk.remove(&self.dir.join(&self.name))).map(drop)
        } else {
            let content = canonical::encode(&saved);
            let checksum = Digest::of(CHECKSUM_TAG, &[&content]);
            RealDisk.replace(&self.dir, &self.name, &[&checksum.0[..], &content[..]].concat())
        };
        if let Err(error) = written {
            tracing::warn!(file = %self.name, %error, "commitments could not be saved");
            self.log.lock().is_changed = true;
        }
    }
}

impl Drop for LogFile {
    fn drop(&mut self) {
        self.save();
    }
}

fn read(path: &Path) -> anyhow::Result<Option<Saved>> {
    let Some(bytes) = if_present(RealDisk.read(path))? else { return Ok(None) };
    let (checksum, content) = bytes.split_first_chunk::<32>().context("the file is cut off")?;
    ensure!(Digest::of(CHECKSUM_TAG, &[content]).0 == *checksum, "the file is damaged");
    Ok(Some(canonical::parse(content, content.len())?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::{NetworkId, SecretKey};
    use objects::{Cid, Codec};
    use protocol::Contradiction;

    const TASK: TaskIndex = TaskIndex(3);

    fn job(n: u8) -> JobId {
        JobId(Cid::of(Codec::Raw, &[n]))
    }

    fn record(expires: u64) -> CommitmentRecord {
        let outcome = OutcomeDigest(Digest([9; 32]));
        CommitmentRecord {
            attempt: Attempt(1),
            outcome,
            salt: Salt([7; 16]),
            expires: Time(expires),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn saved_records_survive_a_crash_unless_their_file_is_damaged() {
        let dir = tempfile::tempdir().unwrap();
        let node = SecretKey::from_seed([1; 32]).public();
        let open = || CommitmentLog::open(dir.path().into(), node, Height(9));
        let (log, saving) = open();
        log.insert((job(1), TASK), record(10));
        log.mark_checked(Height(5), Time(1));
        let mut saving = std::pin::pin!(saving);
        assert!(tokio::time::timeout(MIN_SAVE_PAUSE * 2, &mut saving).await.is_err());
        let restarted = open().0;
        assert_eq!(restarted.checked_height(), Height(5));
        assert_eq!(restarted.take(&(job(1), TASK)).unwrap().outcome, record(10).outcome);

        let path = dir.path().join(format!("commitments-{node}"));
        let mut bytes = std::fs::read(&path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        std::fs::write(&path, bytes).unwrap();
        assert!(open().0.take(&(job(1), TASK)).is_none());
        assert!(!path.exists(), "an empty log has no file");
    }

    #[test]
    fn a_node_that_never_revealed_can_still_claim_its_committed_outcome() {
        let key = SecretKey::from_seed([1; 32]);
        let record = record(10);
        let claim = record.claim((job(1), TASK), NetworkId::FOUNDING, &key).unwrap();
        assert_eq!(claim.check(&job(1), TASK, NetworkId::FOUNDING), Ok(record.outcome));
        assert_eq!(claim.node(), key.public());
        let hidden = commitment_of(&key.public(), &record.salt, &record.outcome);
        let leaves =
            [TASK, TaskIndex(4)].map(|task| Commitment { task, attempt: record.attempt, hidden });
        let earlier = CommitBatch::sign(job(1), leaves.to_vec(), NetworkId::FOUNDING, &key);
        let first = earlier.prove(TASK, record.attempt).unwrap();
        let both = Contradiction::Commits { first, second: claim.commit };
        assert!(both.check(NetworkId::FOUNDING).is_err(), "the claim contradicts nothing");
    }

    #[test]
    fn records_are_removed_when_taken_or_expired() {
        let log = CommitmentLog::default();
        for (n, expires) in [(1, 10), (2, 20), (3, 30)] {
            log.insert((job(n), TASK), record(expires));
        }
        assert!(log.take(&(job(2), TASK)).is_some());
        assert!(log.take(&(job(2), TASK)).is_none());
        log.mark_checked(Height(1), Time(11));
        assert!(log.take(&(job(1), TASK)).is_none());
        assert!(log.take(&(job(3), TASK)).is_some());
        assert!(log.lock().by_expiry.is_empty());
    }
}
