//! Keeps the name of each bucket pointing to its index, and restores buckets from such names.

use crate::{Buckets, bucket_name, tree::Trees};
use api::{ApiError, buckets::BUCKET_FIELD};
use catalog::EntryKey;
use identity::PublicKey;
use node_catalog::PendingWrite;
use node_core::errors::{blob_error, unavailable};
use protocol::{Time, catalog::Entry, port::Blobs};
use serde_json::{Value, json};
use work::buckets::Index;

/// The owner can write any metadata. A version above this could make the table's counter overflow.
const MAX_VERSION: u64 = 1 << 53;

impl Buckets {
    fn entry_key(&self, bucket: &str) -> Result<EntryKey, ApiError> {
        Ok(EntryKey { owner: self.catalog.owner()?, name: bucket_name(bucket)?, version: None })
    }

    /// Whether the catalog has this name, in any version.
    pub(crate) fn is_named(&self, bucket: &str) -> Result<bool, ApiError> {
        let key = self.entry_key(bucket)?;
        Ok(self.catalog.lock().choose(key.owner, &key.name, None).is_some())
    }

    /// The index to which a name points, unless the holder of a grant wrote it.
    pub(crate) fn named_index(&self, bucket: &str) -> Result<Option<Index>, ApiError> {
        Ok(self.index_and_writer(bucket)?.map(|(index, _)| index))
    }

    fn index_and_writer(&self, bucket: &str) -> Result<Option<(Index, PublicKey)>, ApiError> {
        let key = self.entry_key(bucket)?;
        let record = self.catalog.lock().entry(&key).filter(|it| it.holder.is_none()).cloned();
        Ok(record.and_then(|record| {
            let entry = record.decode().entry?;
            let metadata: Value = serde_json::from_str(&entry.metadata).ok()?;
            let field = |name: &str| metadata[BUCKET_FIELD][name].as_u64();
            let version = field("version").filter(|version| *version <= MAX_VERSION)?;
            let index = Index { created: Time(field("created")?), root: entry.cid?, version };
            Some((index, record.writer))
        }))
    }

    /// Updates the name of a bucket, or removes that of a removed one.
    pub(crate) async fn publish(&self, bucket: &str) -> Result<(), ApiError> {
        let _alone = self.publishing.lock().await;
        let named = self.named_index(bucket)?;
        let (current, is_removed) = self.local_table(|table| {
            let is_removed = named.is_some_and(|index| table.was_removed(bucket, &index));
            (table.buckets.get(bucket).map(|bucket| bucket.index), is_removed)
        });
        let age = |index: Index| (index.created, index.version);
        if !is_removed && current.map(age) <= named.map(age) {
            return Ok(());
        }
        let entry = current.map(|Index { created, root, version }| {
            let metadata = json!({ BUCKET_FIELD: { "created": created.0, "version": version } });
            Entry { cid: Some(root), metadata: metadata.to_string(), ..Entry::default() }
        });
        self.catalog.write(PendingWrite::new(self.entry_key(bucket)?, entry)).await.map(drop)
    }

    /// A message for each bucket whose name points to a copy that was created later.
    pub(crate) async fn diverged_names(&self) -> Result<Vec<String>, ApiError> {
        let mut named = Vec::new();
        for bucket in self.indexes().into_keys() {
            named.extend(self.named_index(&bucket)?.map(|index| (bucket, index)));
        }
        // The table is read last, so it is not behind a name that a member has written.
        self.table(|table| {
            named.retain(|(bucket, index)| {
                table.buckets.get(bucket).is_some_and(|it| it.index.created < index.created)
            })
        })
        .await?;
        let message = |(bucket, _)| {
            format!(
                "the name {bucket} points to another copy of the bucket, so a restore would miss \
                 this cluster's writes; take it back with: polity name remove {bucket}"
            )
        };
        Ok(named.into_iter().map(message).collect())
    }

    /// Takes a bucket over from its name, if the name is ahead of the cluster and the store has its
    /// index. That is so after a restore from a tier, or from an older backup of the cluster.
    pub(crate) async fn restore(&self, bucket: &str) -> Result<(), ApiError> {
        let Some((mut index, writer)) = self.index_and_writer(bucket)? else { return Ok(()) };
        if !self.local_table(|table| table.can_open(bucket, &index))
            || self.home().store.has(vec![index.root]).await.map_err(blob_error)? != [true]
            // Every store with a bucket has the empty index, so that is no sign of a restore.
            || (index.root == Trees::empty().cid && writer != self.context.me())
            || self.home().cluster.has_removed(&writer).await.map_err(unavailable)?
        {
            return Ok(());
        }
        let is_new =
            self.table(|it| it.can_open(bucket, &index) && !it.buckets.contains_key(bucket));
        if is_new.await? {
            // Another cluster of this owner may still have the bucket. It must never take this one for a
            // later state of its own.
            index.created = self.home().clock.now().max(index.created.after_ms(1));
        }
        if self.commit_open(bucket, index).await? {
            tracing::info!(bucket, "a bucket was restored from its name");
        }
        Ok(())
    }

    pub(crate) async fn restore_all(&self) -> Result<(), ApiError> {
        let owner = self.catalog.owner()?;
        let names: Vec<_> = (self.catalog.lock().winners(owner, ""))
            .filter(|it| it.cid.is_some_and(|cid| cid.codec() == objects::Codec::DagCbor))
            .filter(|it| it.key.version.is_none() && bucket_name(it.key.name.as_str()).is_ok())
            .map(|record| record.key.name.to_string())
            .collect();
        for name in names {
            self.restore(&name).await?;
        }
        Ok(())
    }
}
