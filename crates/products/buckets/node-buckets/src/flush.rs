//! The leader's upkeep: moves pending changes into the trees, and ends abandoned uploads.

use crate::{Buckets, keys, view::View, write::Write};
use api::{ApiError, Code};
use futures::future::join_all;
use objects::Block;
use protocol::{DAY_MS, Time};
use std::{ops::Range, sync::Arc};
use work::buckets::{BucketInput, Change, Index};

/// How long changes gather before a flush.
pub(crate) const FLUSH_PAUSE_MS: u64 = 2_000;
pub(crate) const RETRY_MS: u64 = 30_000;
/// Bounds the new nodes that are in memory.
const CHANGES_PER_UPDATE: usize = 1_024;
const EXPIRY_PAUSE_MS: u64 = 3_600_000;
pub(crate) const UPLOAD_LIFETIME_MS: u64 = 7 * DAY_MS;

impl Buckets {
    fn leads(&self) -> bool {
        self.home().cluster.leader() == Some(self.context.me())
    }

    pub(crate) async fn flush_regularly(self: Arc<Self>) -> anyhow::Result<()> {
        let (clock, mut flushed) = (&self.home().clock, 0);
        loop {
            let version = self.next_version(flushed, || self.leads()).await;
            tokio::select! {
                () = clock.pause(FLUSH_PAUSE_MS) => {}
                () = self.wants_flush.notified() => {}
            }
            let guard = self.home().collection_lock.read().await;
            let result = self.flush_and_publish().await;
            drop(guard);
            match result {
                Ok(()) => flushed = version,
                Err(error) => {
                    tracing::warn!(%error, "the latest changes of buckets stay in the cluster's log");
                    clock.pause(RETRY_MS).await;
                }
            }
        }
    }

    pub(crate) async fn flush_and_publish(&self) -> Result<(), ApiError> {
        self.restore_once().await?;
        let mut result = self.flush_all().await;
        let names: Vec<_> =
            self.local_table(|it| it.buckets.keys().chain(it.removed.keys()).cloned().collect());
        for name in names {
            result = result.and(self.publish(&name).await);
        }
        result
    }

    /// Any member may flush: of two flushes from the same index, only the first has an effect.
    pub(crate) async fn flush_all(&self) -> Result<(), ApiError> {
        let _alone = self.flushing.lock().await;
        let mut result = Ok(());
        for (name, _) in self.indexes() {
            result = result.and(self.flush(name).await);
        }
        result
    }

    async fn flush(&self, name: String) -> Result<(), ApiError> {
        let bucket = self.local_table(|table| table.buckets.get(&name).cloned());
        let Some(bucket) = bucket.filter(|it| !it.pending.is_empty()) else { return Ok(()) };
        let changes: Vec<Change> =
            bucket.pending.into_iter().map(|(key, it)| (key, it.1)).collect();
        let mut index = Index { version: bucket.version, ..bucket.index };
        for some in changes.chunks(CHANGES_PER_UPDATE) {
            let (root, blocks) = self.trees.update(index.root, some).await?;
            self.store_nodes(blocks).await?;
            index.root = root;
        }
        self.submit(BucketInput::Flush { bucket: name, from: bucket.index.version, index }).await
    }

    /// Stores nodes of a tree on a majority.
    pub(crate) async fn store_nodes(&self, blocks: Vec<Block>) -> Result<(), ApiError> {
        let cids: Vec<_> = blocks.iter().map(|block| block.cid).collect();
        self.store_blocks(blocks).await?;
        self.home().copy_blocks_to_majority(&cids).await
    }

    pub(crate) async fn expire_regularly(self: Arc<Self>) -> anyhow::Result<()> {
        loop {
            self.next_version(0, || self.leads()).await;
            for (bucket, _) in self.indexes() {
                if let Err(error) = self.expire_uploads(&bucket).await {
                    tracing::warn!(%error, bucket, "abandoned uploads stay for another hour");
                }
            }
            self.home().clock.pause(EXPIRY_PAUSE_MS).await;
        }
    }

    async fn expire_uploads(&self, bucket: &str) -> Result<(), ApiError> {
        let mut uploads = keys::with_prefix(keys::UPLOADS.into());
        loop {
            let view = self.view(bucket, &[keys::all()]).await?;
            let mut ends = Vec::new();
            for write in abandoned(&view, &mut uploads, self.home().clock.now()).await? {
                ends.push(async move {
                    let guard = self.home().collection_lock.clone().read_owned().await;
                    match self.commit(bucket.into(), write, guard).await {
                        // Its client has ended it meanwhile.
                        Err(error) if error.code == Code::NotFound => Ok(()),
                        ended => ended,
                    }
                });
            }
            if ends.is_empty() {
                return Ok(());
            }
            join_all(ends).await.into_iter().collect::<Result<(), _>>()?;
        }
    }
}

/// The writes that end the next uploads without a recent part.
pub(crate) async fn abandoned(
    view: &View,
    uploads: &mut Range<String>,
    now: Time,
) -> Result<Vec<Write>, ApiError> {
    let is_old = |time: Time| time.after_ms(UPLOAD_LIFETIME_MS) <= now;
    let mut writes = Vec::new();
    while writes.len() < crate::commit::QUEUE_WRITES
        && let Some((stored, record)) = view.next(uploads).await?
    {
        let upload = keys::describe(&stored, record);
        let id = upload.upload.unwrap_or_default();
        let (mut parts, mut used) = (keys::parts(&id), upload.modified);
        while is_old(used)
            && let Some((_, part)) = view.next(&mut parts).await?
        {
            used = part.modified;
        }
        if is_old(used) {
            writes.push(Write::ending_upload(&upload.key, &id)?);
        }
    }
    Ok(writes)
}
