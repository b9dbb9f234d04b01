//! Puts writes into the cluster's log. Those that wait at the same time share one entry.

use crate::{Buckets, keys, no_such_bucket, view::View, write::Write};
use api::{ApiError, Code, buckets::BucketError};
use node_core::errors::{internal, unavailable};
use std::{collections::BTreeMap, ops::Range, sync::Arc};
use tokio::sync::{OwnedRwLockReadGuard, mpsc, oneshot};
use work::{
    Input,
    buckets::{Action, BucketInput, BucketTable, Commit, Index, entry_bytes},
};

pub(crate) const QUEUE_WRITES: usize = 256;
/// An entry of the log takes no further write once it has this size.
const ENTRY_BYTES: usize = 1 << 20;
/// Pending changes of all buckets that start a flush at once.
const FLUSH_BYTES: u64 = 1 << 20;
/// Pending changes of all buckets above which writes wait for a flush.
const MAX_PENDING_BYTES: u64 = 4 << 20;
/// How often a commit is decided again because another member changed what it had read.
const MAX_ATTEMPTS: usize = 32;

type Decision = Result<(), ApiError>;

pub(crate) struct QueuedWrite {
    bucket: String,
    write: Write,
    reply: oneshot::Sender<Decision>,
    /// The write goes on if its client leaves, so the guard travels with it.
    _guard: OwnedRwLockReadGuard<()>,
}

impl Buckets {
    /// `guard` has kept collections away since before the write's content was stored.
    pub(crate) async fn commit(
        &self,
        bucket: String,
        write: Write,
        guard: OwnedRwLockReadGuard<()>,
    ) -> Decision {
        let stopping = || ApiError::new(Code::Unavailable, "the node is stopping");
        let (reply, decided) = oneshot::channel();
        let queued = QueuedWrite { bucket, write, reply, _guard: guard };
        self.queue.send(queued).await.map_err(|_| stopping())?;
        decided.await.map_err(|_| stopping())?
    }

    pub(crate) async fn run_commits(
        self: Arc<Self>,
        mut queue: mpsc::Receiver<QueuedWrite>,
    ) -> anyhow::Result<()> {
        let mut waiting = Vec::new();
        while queue.recv_many(&mut waiting, QUEUE_WRITES).await > 0 {
            let mut by_bucket = BTreeMap::<_, Vec<_>>::new();
            for queued in waiting.drain(..) {
                by_bucket.entry(queued.bucket.clone()).or_default().push(queued);
            }
            for (bucket, mut group) in by_bucket {
                while !group.is_empty() {
                    let decided = self.commit_some(&bucket, &group).await;
                    let decided = decided.unwrap_or_else(|error| vec![Err(error); group.len()]);
                    for (queued, decision) in group.drain(..decided.len()).zip(decided) {
                        // The client may be gone.
                        drop(queued.reply.send(decision));
                    }
                }
            }
        }
        Ok(())
    }

    /// Commits the first writes of a group, at least one, and returns the decision about each.
    async fn commit_some(
        &self,
        bucket: &str,
        group: &[QueuedWrite],
    ) -> Result<Vec<Decision>, ApiError> {
        match self.local_table(|table| table.pending_bytes()) {
            MAX_PENDING_BYTES.. => {
                let flushed = self.flush_all().await;
                // One damaged bucket must not stop the others. The leader's flushes report it.
                let has_failed = |it: &BucketTable| {
                    it.buckets.get(bucket).is_some_and(|it| !it.pending.is_empty())
                };
                if self.local_table(has_failed) {
                    flushed?;
                }
            }
            FLUSH_BYTES.. => self.wants_flush.notify_one(),
            _ => {}
        }
        let ranges: Vec<_> = group.iter().flat_map(|queued| queued.write.reads()).collect();
        for attempt in 0..MAX_ATTEMPTS {
            // Writes without conditions need no current state, which saves a round trip.
            let local = (ranges.is_empty() && attempt == 0).then(|| {
                self.local_table(|it| {
                    Some((View::of(&self.trees, it.buckets.get(bucket)?, &[]), 0))
                })
            });
            let (mut view, seen) = match local.flatten() {
                Some(local) => local,
                None => self.view_with_version(bucket, &ranges).await?,
            };
            let (mut decided, mut reads, mut all) = (Vec::new(), Vec::new(), Vec::new());
            let mut bytes = 0;
            for QueuedWrite { write, .. } in group {
                let own_reads = write.reads();
                bytes += own_reads.iter().map(|it| it.start.len() + it.end.len()).sum::<usize>();
                reads.extend(own_reads);
                decided.push(write.decide(&view).await.map(|changes| {
                    bytes +=
                        changes.iter().map(|it| entry_bytes(&it.0, it.1.as_ref())).sum::<usize>();
                    view.changes.extend(changes.iter().cloned());
                    all.extend(changes);
                }));
                if bytes >= ENTRY_BYTES {
                    break;
                }
            }
            if all.is_empty() || self.propose(bucket, seen, reads, Action::Write(all)).await? {
                return Ok(decided);
            }
        }
        Err(contended())
    }

    /// The current state of some keys of a bucket, and the version of the table.
    pub(crate) async fn view_with_version(
        &self,
        name: &str,
        ranges: &[Range<String>],
    ) -> Result<(View, u64), ApiError> {
        let view = self
            .table(|it| Some((View::of(&self.trees, it.buckets.get(name)?, ranges), it.version)));
        view.await?.ok_or_else(|| no_such_bucket(name))
    }

    /// Creates or restores a bucket. False if the cluster has it already, or has removed it.
    pub(crate) async fn commit_open(&self, bucket: &str, index: Index) -> Result<bool, ApiError> {
        self.home().require_rules(crate::BUCKET_RULES).await?;
        for _ in 0..MAX_ATTEMPTS {
            if !self.table(|table| table.can_open(bucket, &index)).await? {
                return Ok(false);
            }
            if self.propose(bucket, 0, Vec::new(), Action::Open(index)).await? {
                return Ok(true);
            }
        }
        Err(contended())
    }

    pub(crate) async fn commit_removal(&self, bucket: &str) -> Decision {
        for _ in 0..MAX_ATTEMPTS {
            let reads = vec![keys::with_prefix(keys::OBJECTS.into())];
            let (view, seen) = self.view_with_version(bucket, &reads).await?;
            if view.next(&mut reads[0].clone()).await?.is_some() {
                let error = BucketError::BucketNotEmpty.because(format!("{bucket} has objects"));
                return Err(error.next("delete them first"));
            }
            if self.propose(bucket, seen, reads, Action::Remove).await? {
                return Ok(());
            }
        }
        Err(contended())
    }

    /// Whether the commit was applied. After an error it may or may not be.
    async fn propose(
        &self,
        bucket: &str,
        seen: u64,
        reads: Vec<Range<String>>,
        action: Action,
    ) -> Result<bool, ApiError> {
        let _alone = self.proposing.lock().await;
        let _following = self.home().cluster.follow();
        let (by, id) = (self.context.me(), getrandom::u64().map_err(internal)?);
        let previous = self.local_table(|table| table.last_commit(&by));
        let commit = Commit { by, previous, id, bucket: bucket.into(), seen, reads, action };
        self.submit(BucketInput::Commit(Box::new(commit))).await?;
        Ok(self.local_table(|table| table.last_commit(&by)) == id)
    }

    pub(crate) async fn submit(&self, input: BucketInput) -> Decision {
        self.home().submit_input_with_timeout(Input::Bucket(input)).await.map_err(unavailable)
    }
}

fn contended() -> ApiError {
    ApiError::new(Code::Busy, "other machines keep changing the same keys").next("try again")
}
