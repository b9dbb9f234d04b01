//! Gives up the protection of objects.
//!
//! A release is the deletion of the name `.released/CID`. It reaches the holders of shards as any
//! record does, also those that are away for weeks, and leaves the catalog after 90 days.

use crate::{CatalogReplica, PendingWrite};
use api::{ApiError, USER_LABEL};
use catalog::{CheckedRecord, EntryKey};
use identity::PublicKey;
use objects::Cid;
use storage::{Store, erasure::ShardManager};

const PREFIX: &str = ".released/";
/// A node can learn of a manifest after its release.
const CHECK_MS: u64 = 3_600_000;

pub(crate) fn is_release(record: &CheckedRecord) -> bool {
    record.key.name.as_str().starts_with(PREFIX)
}

fn key_of(owner: PublicKey, object: Cid) -> EntryKey {
    let name = format!("{PREFIX}{object}").parse().expect("a CID has only letters and digits");
    EntryKey { owner, name, version: None }
}

impl CatalogReplica {
    pub async fn release(&self, objects: Vec<Cid>) -> Result<(), ApiError> {
        let owner = self.owner()?;
        let deletions =
            objects.into_iter().map(|object| PendingWrite::new(key_of(owner, object), None));
        self.write_all(deletions.collect()).await.map(drop)
    }

    pub(crate) async fn drop_released_shards(
        self,
        store: Store,
        shard_manager: ShardManager,
    ) -> anyhow::Result<()> {
        loop {
            if let Err(error) = self.drop_all_released(&store, &shard_manager).await {
                tracing::warn!(%error, "released shards could not be dropped");
            }
            tokio::select! {
                () = self.released.notified() => {}
                () = self.home().clock.pause(CHECK_MS) => {}
            }
        }
    }

    async fn drop_all_released(
        &self,
        store: &Store,
        shard_manager: &ShardManager,
    ) -> anyhow::Result<()> {
        for (cid, manifest) in shard_manager.manifests() {
            let Some((owner, _)) = self.home().chain.ledger().ownership(&manifest.by) else {
                continue;
            };
            let root = manifest.payload.root;
            let created = manifest.payload.created;
            let release = self.lock().records_of(&key_of(owner, root)).last().map(|it| it.number);
            // An object can be protected again after its release.
            if release.is_some_and(|number| number.time() > created) {
                if manifest.by == self.home().key.public() {
                    store.unpin(USER_LABEL.to_string().try_into()?, root).await?;
                }
                shard_manager.forget(cid).await?;
            }
        }
        Ok(())
    }
}
